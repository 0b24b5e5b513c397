// Tests nostr-tools' NIP-17 and NIP-29 modules, and a slow signer, against default relay settings.
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import * as nip17 from 'nostr-tools/nip17'
import * as nip29 from 'nostr-tools/nip29'
import { SimplePool, useWebSocketImplementation } from 'nostr-tools/pool'
import { finalizeEvent } from 'nostr-tools/pure'
import WebSocket from 'ws'
import { User, authenticate, listen, now, query } from './client.mjs'
import { readURL, writeURL } from './relays.mjs'

useWebSocketImplementation(WebSocket)

describe('nostr-tools in a workspace', () => {
  const alice = new User()
  const bob = new User()
  let writer, reader

  before(async () => {
    writer = await alice.connect(writeURL)
    reader = await bob.connect(readURL)
  })
  after(() => {
    alice.close()
    bob.close()
  })

  it('delivers backdated direct messages (NIP-17)', async () => {
    await reader.publish(bob.sign(10050, '', [['relay', readURL]], now() - 30 * 86400))
    const inbox = [{ kinds: [1059], '#p': [bob.pubkey] }]
    const live = await listen(reader, inbox)
    for (let i = 0; i < 20; i++) {
      await writer.publish(nip17.wrapEvent(alice.secret, { publicKey: bob.pubkey }, `message ${i}`))
      assert.equal(nip17.unwrapEvent(await live.next(), bob.secret).content, `message ${i}`)
    }
    assert.equal((await query(reader, inbox)).length, 20)
  })

  it('manages a restricted, closed group (NIP-29)', async (t) => {
    const id = `group-${alice.pubkey.slice(0, 8)}`
    const asAlice = (template) => writer.publish(finalizeEvent(template, alice.secret))
    const asBob = (template) => reader.publish(finalizeEvent(template, bob.secret))
    const metadata = { id, name: 'News', isRestricted: true, isClosed: true }
    await asAlice(nip29.generateCreateGroupEventTemplate(id))
    await asAlice(nip29.generateEditGroupMetadataEventTemplate({ metadata }))

    const message = bob.sign(9, 'hello', [['h', id]])
    await assert.rejects(reader.publish(message), /restricted:/)
    await assert.rejects(asBob(nip29.generateGroupJoinRequestEventTemplate(id)), /restricted:/)
    await asAlice(nip29.generateCreateInviteEventTemplate(id, 'let-me-in'))
    await asBob(nip29.generateGroupJoinRequestEventTemplate(id, 'let-me-in'))
    await reader.publish(message)
    await asAlice(nip29.generatePutUserEventTemplate(id, bob.pubkey, ['admin']))

    const pool = new SimplePool()
    t.after(() => pool.destroy())
    const relay = await pool.ensureRelay(readURL)
    await authenticate(relay, async (template) => finalizeEvent(template, bob.secret))
    // nostr-tools expects the relay's key in the pubkey field. NIP-29 specifies self.
    const groupReference = { id, host: readURL }
    const { self } = await nip29.fetchRelayInformationByGroupReference(groupReference)
    const group = await nip29.loadGroup({ pool, groupReference, relayInformation: { pubkey: self } })
    for (const [field, value] of Object.entries(metadata)) assert.equal(group.metadata[field], value)
    assert.deepEqual(group.admins.map((a) => a.label), ['owner', 'admin'])
    assert.deepEqual(group.members.map((m) => m.pubkey), [alice.pubkey, bob.pubkey])

    await asAlice(nip29.generateDeleteEventEventTemplate(id, message.id))
    assert.deepEqual(await query(reader, [{ ids: [message.id] }]), [])
    await asBob(nip29.generateGroupLeaveRequestEventTemplate(id))
    await assert.rejects(reader.publish(bob.sign(9, 'again', [['h', id]])), /restricted:/)
    await asAlice(nip29.generateDeleteGroupEventTemplate(id))
  })

  it('authenticates a slow signer with a wrong clock (NIP-42)', async () => {
    const relay = await alice.connect(writeURL, async (template) => {
      await delay(7000) // a person reads the prompt
      return finalizeEvent({ ...template, created_at: now() - 300 }, alice.secret)
    })
    await relay.publish(alice.sign(1, 'approved'))
  })
})
