// Tests "apiary agent run" with acp-agent.mjs.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { apiary, keyFile, until } from './apiary.mjs'
import { User, query, within } from './client.mjs'
import { readURL, writeURL } from './relays.mjs'

const agent = fileURLToPath(new URL('acp-agent.mjs', import.meta.url))
const answers = (reply, message) => reply.tags.some((tag) => tag[1] === message.id && tag[3] !== 'root')
const [progressKind, approvalKind] = [24201, 46010]

// workspace creates an owner, a private channel and an agent in it.
async function workspace(t) {
  const [owner, channel] = [new User(), randomUUID()]
  const relay = await owner.connect(writeURL)
  t.after(() => owner.close())
  const w = { relay, channel, events: [], key: keyFile(owner) }
  w.run = async (...args) => (await promisify(execFile)(apiary, [...args, '--relay', writeURL, '--key', w.key])).stdout
  w.json = async (...args) => JSON.parse(await w.run('--json', ...args))
  w.publish = async (...args) => {
    const event = owner.sign(...args)
    return { ...event, ok: await relay.publish(event) }
  }
  w.watch = (id) =>
    new Promise((oneose) => relay.subscribe([{ '#h': [id] }], { oneose, onevent: (e) => w.events.push(e) }))
  w.mention = (text, tags = []) => w.publish(9, text, [['h', channel], ['p', w.bot.pubkey], ...tags])
  w.find = (kind, message, matches = () => true) =>
    until(`kind ${kind} for "${message.content}"`, () => w.events.find((e) => e.kind === kind && answers(e, message) && matches(e)))
  w.inThread = (kind, root, matches = () => true) =>
    until(`kind ${kind} in "${root.content}"`, () =>
      w.events.find((e) => e.kind === kind && e.tags.some((tag) => tag[1] === root.id) && matches(e)))
  w.replyTo = async (message) => (await w.find(9, message, (e) => e.pubkey === w.bot.pubkey)).content
  w.ask = async (...args) => w.replyTo(await w.mention(...args))
  const model = createServer((_, response) => response.end('{"usage":{"input_tokens":7,"output_tokens":3}}'))
  await once(model.listen(0, '127.0.0.1'), 'listening')
  t.after(() => model.close())
  const keys = { ANTHROPIC_API_KEY: 'key', ANTHROPIC_BASE_URL: `http://127.0.0.1:${model.address().port}` }
  w.start = (...flags) => {
    const sandbox = ['--data', `${w.key}.threads`, '--sandbox', 'none', '--max-thread-size', '1MiB']
    const args = ['agent', 'run', '--relay', readURL, ...sandbox, ...flags, '--', process.execPath, agent]
    const child = spawn(apiary, args, { env: { PATH: process.env.PATH, APIARY_TOKEN: w.bot.token, ...keys } })
    let log = ''
    child.stderr.on('data', (data) => (log += data))
    child.exited = once(child, 'exit')
    t.after(() => {
      child.kill()
      if (!t.passed) t.diagnostic(log)
      return child.exited
    })
    return child
  }
  await w.publish(9007, '', [['h', channel], ['name', 'agents'], ['private']])
  w.bot = await w.json('agent', 'add', `Bot${channel.slice(0, 8)}`, '--channel', channel)
  await w.watch(channel)
  return w
}

test('ACP: an agent answers through the harness', async (t) => {
  const w = await workspace(t)
  const early = await w.mention('early')
  const harness = w.start('--ask', 'always')
  const replyTag = (root) => [['e', root.id, '', 'reply']]

  await t.test('a prompt waits for the harness, and its tokens are counted', async () => {
    assert.equal(await w.replyTo(early), 'echo: early')
    await until('the token count', async () => (await w.json('agent', 'list')).tokens_today === 10)
  })
  await t.test('many small updates', async () => assert.equal(await w.ask('flood'), 'x'.repeat(3000)))
  await t.test('a session per thread', async () => {
    const first = await w.mention('turns first')
    assert.equal(await w.replyTo(first), '1')
    assert.equal(await w.ask('turns elsewhere'), '1')
    assert.equal(await w.ask('turns again', replyTag(first)), '2')
  })
  await t.test('files that are too large are discarded, and the next turn says so', async () => {
    const root = await w.mention('fill')
    assert.match(await w.replyTo(root), /exceeded 1.0 MiB/)
    assert.match(await w.ask('turns', replyTag(root)), /^1\s+\(My earlier session is not available/)
  })
  await t.test('thread context', async () => {
    const root = await w.publish(9, 'the topic is wax', [['h', w.channel]])
    const context = await w.ask('context', replyTag(root))
    assert.match(context, /the topic is wax/)
    assert.doesNotMatch(context, /flood/)
  })
  await t.test('direct messages need no mention', async () => {
    const { ok } = await w.publish(41010, '', [['p', w.bot.pubkey]])
    const dm = JSON.parse(ok.replace('response:', '')).channel_id
    await w.watch(dm)
    assert.equal(await w.replyTo(await w.publish(9, 'psst', [['h', dm]])), 'echo: psst')
  })
  await t.test('the agent gets no token', async () => assert.equal(await w.ask('env'), '[]'))
  await t.test('MCP server', async () => assert.match(await w.ask('channels'), /agents/))
  await t.test('files in and out', async () => {
    writeFileSync(`${w.key}.txt`, `wax ${w.channel}`)
    const blob = await w.json('client', 'upload', `${w.key}.txt`)
    const text = await w.ask('files', [['imeta', `url ${blob.url}`, `m ${blob.type}`, `x ${blob.sha256}`, `size ${blob.size}`, 'filename in.txt']])
    const [name, ...urls] = text.split(/\s+/)
    assert.deepEqual([name, urls.length], ['in.txt', 1], text)
    assert.equal(await w.run('client', 'download', urls[0], '--output', '-'), `wax ${w.channel}`.toUpperCase())
  })
  await t.test('permission requests', async () => {
    for (const [decision, option] of [['deny', 'reject_once'], ['approve', 'allow_once']]) {
      const message = await w.mention(`permission other ${decision}`)
      const card = JSON.parse((await w.inThread(approvalKind, message)).content)
      assert.deepEqual([card.tool, card.arguments, Boolean(card.verified)], ['apiary_tool', '{"run":"ls"}', false])
      await w.run('workflow', decision, card.token)
      assert.equal(await w.replyTo(message), option)
    }
  })
  await t.test('failures are reported and the agent restarts', async () => {
    const crash = await w.mention('crash')
    assert.equal(await w.replyTo(crash), 'I could not finish: the agent exited (exit status 7)')
    assert.equal(await w.ask('fail', replyTag(crash)), 'I could not finish: the agent failed (Internal error)')
    assert.equal(await w.ask('again', replyTag(crash)), 'echo: again')
  })
  await t.test('a turn that loses its container starts again, but not forever', async () => {
    assert.match(await w.ask('lose once'), /^resumed/)
    assert.match(await w.ask('lose always'), /gave up after 3 attempts/)
  })
  await t.test('progress and Stop', async () => {
    const slow = await w.mention('wait')
    const progress = await w.inThread(progressKind, slow, (e) => e.content.includes('so far'))
    const { plan, tools } = JSON.parse(progress.content)
    assert.deepEqual([plan, tools], [[{ title: 'Think', status: 'in_progress' }], [{ title: 'sleep', status: 'in_progress' }]])
    assert.equal(await w.ask('another thread'), 'echo: another thread')
    assert.equal((await w.json('agent', 'steps', slow.id)).state, 'working')
    await w.json('agent', 'stop', slow.id)
    assert.match(await w.replyTo(slow), /stopped/i)
  })
  await t.test('a correction', async () => {
    const slow = await w.mention('work')
    await w.inThread(progressKind, slow, (e) => e.content.includes('so far'))
    assert.equal(await w.ask('instead', replyTag(slow)), 'echo: instead')
    assert.match(await w.replyTo(slow), /to read your next message/)
    assert.equal(await w.ask('turns', replyTag(slow)), '3', 'the session must go on')
  })
  await t.test('replacing the token ends the harness', async () => {
    await w.json('agent', 'token', w.bot.name)
    await w.mention('wake up')
    assert.deepEqual(await within(harness.exited, 'exit', 90000), [4, null])
  })
})

test('ACP: a turn that waits for an approval gives up its slot, and survives a restart', async (t) => {
  const w = await workspace(t)
  const harness = w.start('--ask', 'always', '--max-turns', '1')
  const blocked = await w.mention('permission execute')
  await w.inThread(approvalKind, blocked)
  assert.equal(await w.ask('meanwhile'), 'echo: meanwhile')
  harness.kill()
  await harness.exited
  w.start('--ask', 'never')
  assert.match(await w.replyTo(blocked), /^allow_once\s+\(My owner has changed .*asking mode/)
})

test('ACP: a paused turn resumes with the decision about its card', async (t) => {
  const w = await workspace(t)
  w.start('--ask', 'always', '--max-turns', '1')
  const paused = await w.mention('permission execute')
  const card = JSON.parse((await w.inThread(approvalKind, paused)).content)
  assert.equal(await w.ask('meanwhile'), 'echo: meanwhile')
  await w.run('workflow', 'approve', card.token)
  assert.equal(await w.replyTo(paused), 'allow_once')
  assert.equal(w.events.filter((e) => e.kind === approvalKind).length, 1)
})

test('ACP: a correction during an approval names the commands that it stops', async (t) => {
  const w = await workspace(t)
  w.start('--ask', 'always')
  const waiting = await w.mention('serve execute')
  await w.inThread(approvalKind, waiting)
  assert.equal(await w.ask('instead', [['e', waiting.id, '', 'reply']]), 'echo: instead')
  assert.match(await w.replyTo(waiting), /serving.*still running.*`tail`.*to read your next message/s)
})

test('ACP: a correction reaches a paused turn', async (t) => {
  const w = await workspace(t)
  w.start('--ask', 'always', '--max-turns', '1')
  const paused = await w.mention('serve execute')
  await w.inThread(approvalKind, paused)
  assert.equal(await w.ask('meanwhile'), 'echo: meanwhile')
  assert.equal(await w.ask('instead', [['e', paused.id, '', 'reply']]), 'echo: instead')
  assert.match(await w.replyTo(paused), /serving.*still running.*`tail`.*to read your next message/s)
})

test('ACP: a program cannot call the model beyond the budget', async (t) => {
  const w = await workspace(t)
  await w.json('agent', 'set', w.bot.name, '--daily-tokens', '25')
  w.start()
  assert.match(await w.ask('spend'), /budget/)
  assert.equal((await w.json('agent', 'list')).tokens_today, 30)
})

test('ACP: two harnesses give each prompt one reply', async (t) => {
  const w = await workspace(t)
  const sent = []
  for (const thread of ['a', 'b']) {
    const root = await w.publish(9, thread, [['h', w.channel]])
    for (let i = 0; i < 5; i++) sent.push(await w.mention(`number ${sent.length}`, [['e', root.id, '', 'reply']]))
  }
  // A prompt that arrives during a turn would correct it.
  await until('the queue', async () => (await w.json('agent', 'list')).waiting === sent.length)
  w.start()
  w.start()
  for (const message of sent) await w.replyTo(message)
  const replies = await query(w.relay, [{ kinds: [9], '#h': [w.channel], authors: [w.bot.pubkey] }])
  for (const message of sent) {
    assert.deepEqual(replies.filter((r) => answers(r, message)).map((r) => r.content), ['echo: ' + message.content])
  }
})
