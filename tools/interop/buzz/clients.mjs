// Tests two third-party Buzz clients in a channel whose ID the relay has generated. BUZZ_CLIENTS is the
// directory that setup.sh prints.
import assert from 'node:assert/strict'
import { execFile, execFileSync, spawn } from 'node:child_process'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { apiary, keyFile, until } from '../apiary.mjs'
import { User, query } from '../client.mjs'
import { readURL, writeURL } from '../relays.mjs'

const clients = process.env.BUZZ_CLIENTS

// workspace creates a channel as the quickstart does, and returns the arguments of a bot.
async function workspace(t, name) {
  const [owner, bot] = [new User(), new User()]
  const create = ['client', 'channel', 'create', name, '--relay', writeURL, '--key', keyFile(owner)]
  const channel = execFileSync(apiary, create).toString().trim()
  const relay = await owner.connect(writeURL)
  t.after(() => owner.close())
  return {
    bot,
    channel,
    args: [readURL, Buffer.from(bot.secret).toString('hex'), channel],
    stateDir: dirname(keyFile(bot)),
    fromBot: (kind) => query(relay, [{ kinds: [kind], authors: [bot.pubkey] }]),
    async publish(kind, content, ...tags) {
      const event = owner.sign(kind, content, [['h', channel], ...tags])
      await relay.publish(event)
      return event
    },
  }
}

const parent = (event) => event.tags.findLast(([name]) => name === 'e')[1]

test("OpenClaw's plugin answers a mention in its thread", async (t) => {
  const w = await workspace(t, 'claws')
  await w.publish(9000, '', ['p', w.bot.pubkey], ['role', 'bot'])
  const child = spawn(join(clients, 'node'), [join(clients, 'openclaw-bot.mjs'), ...w.args], {
    env: { ...process.env, OPENCLAW_STATE_DIR: w.stateDir },
  })
  t.after(() => child.kill('SIGKILL'))
  let log = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (log += data))
  const eventually = (what, check) => until(what, async () => (await check()) || assert.equal(child.exitCode, null, log))

  await eventually('the connection', () => log.includes('Buzz connected'))
  assert.ok(log.includes(JSON.stringify([{ id: w.channel, name: 'claws' }])), log)
  const question = await w.publish(9, 'hello', ['p', w.bot.pubkey])
  const answer = await eventually('the answer', async () => (await w.fromBot(9))[0])
  assert.equal(answer.content, 'echo: hello')
  assert.equal(parent(answer), question.id)
  await eventually('the profile', () => log.includes('profile published'))
  assert.doesNotMatch(log, /failed|incomplete/)
})

test('buzzkit joins, answers, edits, deletes and leaves', async (t) => {
  const w = await workspace(t, 'kits')
  const question = await w.publish(9, 'hello')
  const script = fileURLToPath(new URL('buzzkit_bot.py', import.meta.url))
  await promisify(execFile)(join(clients, 'python/bin/python'), [script, ...w.args])

  const [answer, ...others] = await w.fromBot(9)
  assert.deepEqual(others, [])
  assert.equal(parent(answer), question.id)
  const [edit] = await w.fromBot(40003)
  assert.equal(edit.content, 'echo: hello')
  assert.equal(parent(edit), answer.id)
})
