// Tests Welshman, the protocol libraries of the NIP-29 app Flotilla, with the requests that the app makes.
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { sha256 } from '@welshman/lib'
import { AuthStatus, Pool, SocketAdapter, diff, publishOne, requestOne } from '@welshman/net'
import * as util from '@welshman/util'
import { finalizeEvent } from 'nostr-tools/pure'
import { until } from './apiary.mjs'
import { User, within } from './client.mjs'
import { readURL, writeURL } from './relays.mjs'

const relay = util.normalizeRelayUrl(writeURL)

// App is one person's instance of Flotilla.
class App extends User {
  pool = new Pool()
  context = { getAdapter: (url) => new SocketAdapter(this.pool.get(url)) }
  finalize = (template) => finalizeEvent(template, this.secret)

  logIn() {
    const { auth } = this.pool.get(relay)
    return until('the login', async () => {
      await auth.attemptAuth(this.finalize)
      return auth.status === AuthStatus.Ok
    })
  }

  async send(template) {
    const event = this.finalize(template)
    const { status, detail } = await publishOne({ event, relay, context: this.context })
    assert.equal(status, 'success', detail)
    return event
  }

  load(filter) {
    return within(requestOne({ relay, filters: [filter], context: this.context, autoClose: true }), 'EOSE')
  }

  async createRoom(settings) {
    const room = util.makeRoomMeta({ name: 'Room', ...settings })
    await this.send(util.makeRoomCreateEvent(room))
    await this.send(util.makeRoomEditEvent(room))
    return room
  }

  async loadRoom({ h }) {
    const [event] = await this.load({ kinds: [util.ROOM_META], '#d': [h] })
    return event && util.readRoomMeta(event)
  }
}

describe('Welshman', () => {
  const ann = new App()
  const bob = new App()
  before(() => Promise.all([ann.logIn(), bob.logIn()]))
  after(() => {
    ann.close()
    ann.pool.clear()
    bob.pool.clear()
  })

  it('joins an open community and a channel', async () => {
    const room = await ann.createRoom({ isRestricted: true })
    await bob.send(util.makeEvent(util.RELAY_JOIN, { tags: [['claim', '']] }))
    await bob.send(util.makeRoomJoinEvent(room))
    await bob.send(util.makeEvent(util.MESSAGE, { content: 'hello', tags: [['h', room.h]] }))
  })

  it('syncs 14 filters at once', async () => {
    const ids = []
    for (let i = 0; i < 14; i++) ids.push((await ann.send(util.makeEvent(util.NOTE, { content: `note ${i}` }))).id)
    const filters = ids.map((id) => ({ ids: [id] }))
    const [{ need }] = await within(diff({ relays: [relay], filters, events: [], context: bob.context }), 'sync')
    assert.deepEqual(need.sort(), ids.sort())
  })

  it('finds that the relay stores files, and uploads one', async () => {
    const server = writeURL.replace('ws', 'http')
    const token = (hashes) => ann.finalize(util.makeBlossomAuthEvent({ action: 'upload', server, hashes }))
    const file = new TextEncoder().encode(`text from ${ann.pubkey}`)
    const hash = await sha256(file)
    const headers = { 'X-Content-Type': 'text/plain', 'X-Content-Length': '1', 'X-SHA-256': hash }
    assert.equal((await util.canUploadBlob(server, { authEvent: token(), headers })).status, 200)
    const blob = await (await util.uploadBlob(server, file, { authEvent: token([hash]) })).json()
    const imeta = ['imeta', `url ${blob.url}`, `m ${blob.type}`, `x ${hash}`, `size ${blob.size}`]
    const { h } = await ann.createRoom()
    await ann.send(util.makeEvent(util.MESSAGE, { content: blob.url, tags: [['h', h], imeta] }))
  })

  it('edits a channel, but never makes it public', async () => {
    const room = await ann.createRoom({ isRestricted: true })
    const edit = async (change) => ann.send(util.makeRoomEditEvent({ ...(await ann.loadRoom(room)), ...change }))
    await edit({ isRestricted: false })
    assert.equal((await bob.loadRoom(room)).isRestricted, false)
    await edit({ isPrivate: true })
    await edit({ name: 'Renamed' })
    assert.equal((await ann.loadRoom(room)).name, 'Renamed')
    await assert.rejects(edit({ isPrivate: false }), /the channel is private/)
    assert.equal(await bob.loadRoom(room), undefined)
  })

  it('keeps a reply to a private thread private', async () => {
    const { h } = await ann.createRoom({ isPrivate: true })
    const thread = await ann.send(util.makeEvent(util.THREAD, { tags: [['h', h]] }))
    // nostr-tools does not pass an event without the h tag to onevent.
    const live = []
    const receivedEvent = (_, id) => live.push(id)
    const reader = await ann.connect(readURL)
    await new Promise((oneose) => reader.subscribe([{ kinds: [util.COMMENT], '#h': [h] }], { receivedEvent, oneose }))
    const reply = await ann.send(util.makeEvent(util.COMMENT, { content: 'secret', tags: [['E', thread.id]] }))
    const replies = { kinds: [util.COMMENT], '#E': [thread.id] }
    assert.deepEqual(await bob.load(replies), [])
    assert.equal((await ann.load(replies)).length, 1)
    await until('the live reply', () => live.includes(reply.id))
  })
})
