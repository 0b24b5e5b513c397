// Posts to an incoming webhook with Slack's official client.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { IncomingWebhook } from '@slack/webhook'
import { apiary, keyFile } from './apiary.mjs'
import { User, listen } from './client.mjs'
import { readURL, writeURL } from './relays.mjs'

describe("Slack's webhook client", () => {
  const admin = new User()
  const channel = `slack-${admin.pubkey.slice(0, 8)}`
  let created, slack, live

  async function webhook(...args) {
    const flags = ['--json', '--relay', writeURL, '--key', keyFile(admin)]
    return JSON.parse((await promisify(execFile)(apiary, ['webhook', ...args, ...flags])).stdout)
  }

  before(async () => {
    const relay = await admin.connect(readURL)
    await relay.publish(admin.sign(9007, '', [['h', channel], ['name', 'Builds']]))
    live = await listen(relay, [{ kinds: [9], '#h': [channel] }])
    created = await webhook('create', 'CI', '--channel', channel)
    slack = new IncomingWebhook(created.url, { username: 'Someone else', channel: '#other', icon_emoji: ':ghost:' })
  })
  after(() => admin.close())

  it('posts text as a bot', async () => {
    assert.deepEqual(await slack.send('Build <https://ci.example/7|#7> *passed* :tada:'), { text: 'ok' })
    const message = await live.next()
    assert.equal(message.content, '`Someone else`\n\nBuild [#7](https://ci.example/7) **passed** 🎉')
    assert.equal(message.tags.find(([name]) => name === 'apiary:webhook')[1], 'CI')
  })

  it('posts blocks and attachments', async () => {
    await slack.send({
      text: 'Only a fallback',
      blocks: [{ type: 'header', text: { type: 'plain_text', text: 'Release' } }],
      attachments: [{ color: 'good', fields: [{ title: 'Version', value: '2.4', short: true }] }],
    })
    assert.equal((await live.next()).content, '`Someone else`\n\n**Release**\n\n> 🟢 **Version**: 2.4')
  })

  it('reports an empty message and a revoked URL', async () => {
    await assert.rejects(slack.send({ blocks: [] }), /400/)
    await webhook('revoke', created.id)
    await assert.rejects(slack.send('Too late'), /404/)
  })
})
