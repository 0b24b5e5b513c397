// Tests "apiary agent run" with acp-agent.mjs.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { apiary, keyFile, until } from './apiary.mjs'
import { User, now, query, within } from './client.mjs'
import { readURL, writeURL } from './relays.mjs'

const agent = fileURLToPath(new URL('acp-agent.mjs', import.meta.url))
const answers = (reply, message) => reply.tags.some((tag) => tag[1] === message.id && tag[3] !== 'root')

// workspace creates an owner, their agent and a private channel that the agent has not joined yet.
async function workspace(t) {
  const [owner, bot, channel] = [new User(), new User(), randomUUID()]
  const relay = await owner.connect(writeURL)
  t.after(() => owner.close())
  const attestation = execFileSync(apiary, ['client', 'attest', '--key', keyFile(owner), bot.pubkey]).toString()
  const w = { relay, bot, channel, events: [] }
  w.publish = async (...args) => {
    const event = owner.sign(...args)
    return { ...event, ok: await relay.publish(event) }
  }
  w.watch = (id) =>
    new Promise((oneose) => relay.subscribe([{ '#h': [id], authors: [bot.pubkey] }], { oneose, onevent: (e) => w.events.push(e) }))
  w.add = (user) => w.publish(9000, '', [['h', channel], ['p', user.pubkey]])
  w.mention = (text, tags = [], at = now()) => w.publish(9, text, [['h', channel], ['p', bot.pubkey], ...tags], at)
  w.replyTo = async (message, kind = 9) =>
    (await until(`a reply to "${message.content}"`, () => w.events.find((e) => e.kind === kind && answers(e, message)))).content
  w.ask = async (...args) => w.replyTo(await w.mention(...args))
  w.start = async (env) => {
    const flags = ['--relay', readURL, '--key', keyFile(bot), '--attestation', attestation, '--allow', 'read']
    const child = spawn(apiary, ['agent', 'run', ...flags, '--', process.execPath, agent], { env: { ...process.env, ...env } })
    let log = ''
    child.stderr.on('data', (data) => (log += data))
    t.after(() => child.kill('SIGKILL'))
    child.exited = once(child, 'exit')
    child.logs = (text) => until(text, () => log.includes(text) || assert.equal(child.exitCode, null, log))
    await child.logs('agent started')
    return child
  }
  await w.publish(9007, '', [['h', channel], ['name', 'agents'], ['private']])
  await w.watch(channel)
  return w
}

test('ACP: an agent answers through the harness', async (t) => {
  const w = await workspace(t)
  const harness = await w.start()
  await w.add(w.bot)

  await t.test('mentions', async () => {
    assert.equal(await w.ask('hello'), 'echo: hello')
    assert.equal(await w.ask('flood'), 'x'.repeat(3000))
  })
  await t.test('thread context', async () => {
    const root = await w.publish(9, 'the topic is wax', [['h', w.channel]])
    const context = await w.ask('context', [['e', root.id, '', 'reply']])
    assert.match(context, /the topic is wax/)
    assert.doesNotMatch(context, /hello/)
  })
  await t.test('direct messages need no mention', async () => {
    const { ok } = await w.publish(41010, '', [['p', w.bot.pubkey]])
    const dm = JSON.parse(ok.replace('response:', '')).channel_id
    await w.watch(dm)
    assert.equal(await w.replyTo(await w.publish(9, 'psst', [['h', dm]])), 'echo: psst')
  })
  await t.test('MCP server', async () => assert.ok((await w.ask('channels')).includes(w.channel)))
  await t.test('permission policy', async () => {
    assert.equal(await w.ask('permission read'), 'allow_once')
    for (const [answer, option] of [['!deny', 'reject_once'], ['!approve', 'allow_once']]) {
      const message = await w.mention(`permission execute ${answer}`)
      const [, code] = (await w.replyTo(message)).match(/!approve (\w+)/)
      await w.publish(9, `${answer} ${code}`, [['h', w.channel]])
      await until(option, () => w.events.some((e) => answers(e, message) && e.content === option))
    }
  })
  await t.test('other users and other harnesses are ignored', async () => {
    const other = new User()
    await w.add(other)
    const relay = await other.connect(writeURL)
    const ignored = ['hi', '!shutdown'].map((text) => other.sign(9, text, [['h', w.channel], ['p', w.bot.pubkey]]))
    for (const event of ignored) await relay.publish(event)
    other.close()
    ignored.push(await w.mention('loop', [['agent-reply', '']]))
    assert.equal(await w.ask('still there?'), 'echo: still there?')
    assert.ok(!w.events.some((e) => ignored.some((message) => answers(e, message))))
  })
  await t.test('removal and return', async () => {
    await w.publish(9001, '', [['h', w.channel], ['p', w.bot.pubkey]])
    await w.publish(9000, 'again', [['h', w.channel], ['p', w.bot.pubkey]])
    assert.equal(await w.ask('welcome back'), 'echo: welcome back')
  })
  await t.test('failures are reported and the agent restarts', async () => {
    assert.equal(await w.ask('crash'), 'I could not finish: the agent exited (exit status 7)')
    assert.equal(await w.ask('fail'), 'I could not finish: the agent failed (Internal error)')
    assert.equal(await w.ask('again'), 'echo: again')
  })
  await t.test('typing and !cancel', async () => {
    const [slow, queued] = [await w.mention('wait'), await w.mention('queued')]
    await harness.logs('waiting: wait')
    await w.replyTo(slow, 20002)
    assert.ok(!w.events.some((e) => answers(e, queued)))
    await w.mention('@bot !cancel')
    assert.equal(await w.replyTo(slow), 'I could not finish: canceled by the owner')
    assert.equal(await w.replyTo(queued), 'echo: queued')
  })
  await t.test('!shutdown is obeyed once', async () => {
    await w.mention('!shutdown')
    assert.deepEqual(await within(harness.exited, 'exit'), [0, null])
    await w.start()
    assert.equal(await w.ask('back'), 'echo: back')
  })
})

test('ACP: 100 mentions get one reply each although the harness is killed', async (t) => {
  const w = await workspace(t)
  await w.add(w.bot)
  const sent = []
  const sendUpTo = async (n, at) => {
    while (sent.length < n) sent.push(await w.mention(`number ${sent.length}`, [], at))
  }
  const kill = (harness) => harness.kill('SIGKILL') && harness.exited

  let harness = await w.start({ STALL_ON: 'number 20' })
  await sendUpTo(1)
  await w.replyTo(sent[0])
  await sendUpTo(40)
  await harness.logs('waiting: number 20')
  await kill(harness) // in the middle of a turn
  await sendUpTo(70, now() - 300) // only the cursor can find these
  harness = await w.start()
  await Promise.all([sendUpTo(100), w.replyTo(sent[45]).then(() => kill(harness))]) // at an arbitrary point
  await w.start()
  for (const message of sent) await w.replyTo(message)
  await w.ask('done') // any duplicate would be ahead of this in the queue

  const replies = await query(w.relay, [{ kinds: [9], '#h': [w.channel], authors: [w.bot.pubkey] }])
  for (const message of sent) {
    assert.deepEqual(replies.filter((r) => answers(r, message)).map((r) => r.content), ['echo: ' + message.content])
  }
})
