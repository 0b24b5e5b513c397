// Tests nostr-tools' NIP-77 client against a running relay.
import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import { nip77 } from 'nostr-tools'
import { User, now, query, within } from './client.mjs'
import { readURL, writeURL } from './relays.mjs'

// compare returns the sorted IDs that only the client has and that only the relay has.
async function compare(relay, filter, events) {
  const storage = new nip77.NegentropyStorageVector()
  for (const event of events) storage.insert(event.created_at, event.id)
  storage.seal()
  const have = []
  const need = []
  const closed = new Promise((onclose) =>
    new nip77.NegentropySync(relay, storage, filter, { onhave: (id) => have.push(id), onneed: (id) => need.push(id), onclose }).start(),
  )
  assert.equal(await within(closed, 'end of sync'), undefined)
  return { have: have.sort(), need: need.sort() }
}

const ids = (events) => events.map((event) => event.id).sort()

describe('nostr-tools NIP-77', () => {
  const alice = new User()
  after(() => alice.close())

  it('syncs in both directions', async () => {
    const writer = await alice.connect(writeURL)
    const relay = await alice.connect(readURL)
    const filter = { kinds: [1], authors: [alice.pubkey] }
    // Enough events that both sides split ranges.
    const all = Array.from({ length: 640 }, (_, i) => alice.sign(1, `note ${i}`, [], now() - (i % 50)))
    const local = all.slice(0, -15)
    await Promise.all(all.slice(10).map((event) => writer.publish(event)))

    const { have, need } = await compare(relay, filter, local)
    assert.deepEqual({ have, need }, { have: ids(all.slice(0, 10)), need: ids(all.slice(-15)) })
    for (const id of have) await relay.publish(local.find((event) => event.id === id))
    local.push(...(await query(relay, [{ ids: need }])))

    assert.deepEqual(await compare(relay, filter, local), { have: [], need: [] })
    assert.deepEqual(await compare(relay, filter, []), { have: [], need: ids(all) })
  })
})
