#!/usr/bin/env node
// Runs a chat in a new NIP-29 channel between Alice (nostr-tools) and Bob (NDK).
//
// usage: node chat.mjs ws://HOST[:PORT] [--connect HOST:PORT] [--messages N]
//
// The URL must name an open community. --connect overrides the address to dial. The users alternate,
// sending N messages each (default 20). The script exits 0 if both receive every message exactly once
// and in order, and a third user can query all of them afterward.
import net from 'node:net'
import { parseArgs } from 'node:util'
import NDK, { NDKEvent, NDKPrivateKeySigner, NDKRelayAuthPolicies, NDKSubscriptionCacheUsage } from '@nostr-dev-kit/ndk'
import { useWebSocketImplementation } from 'nostr-tools/relay'
import WebSocket from 'ws'
import { User, listen, now, query, within } from './client.mjs'

const chat = 9

function options() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { connect: { type: 'string' }, messages: { type: 'string', default: '20' } },
  })
  const [url] = positionals
  const messages = Number(values.messages)
  const connect = values.connect && new URL(`tcp://${values.connect}`)
  if (positionals.length !== 1 || !/^wss?:\/\//.test(url) || !(messages > 0) || (connect && !connect.port)) {
    throw new Error('usage: node chat.mjs ws://HOST[:PORT] [--connect HOST:PORT] [--messages N]')
  }
  if (connect && url.startsWith('wss:')) throw new Error('--connect requires a ws:// URL')
  return { url, connect, messages }
}

// dialTo returns a WebSocket class that dials address but sends the URL's Host header.
function dialTo(address) {
  class FixedAddressWebSocket extends WebSocket {
    constructor(url, protocols) {
      super(url, protocols, { createConnection: () => net.connect(Number(address.port), address.hostname) })
    }
  }
  return address ? FixedAddressWebSocket : WebSocket
}

// connectNDK authenticates and subscribes to channel h. next() resolves to the next message.
async function connectNDK(url, h) {
  const signer = NDKPrivateKeySigner.generate()
  const ndk = new NDK({ explicitRelayUrls: [url], signer, enableOutboxModel: false })
  ndk.relayAuthDefaultPolicy = NDKRelayAuthPolicies.signIn({ ndk, signer })
  const authenticated = new Promise((resolve) => ndk.pool.on('relay:authed', resolve))
  await ndk.connect(10000)
  await within(authenticated, 'NDK authentication')
  const queue = []
  const waiting = []
  await within(
    new Promise((resolve) => {
      const sub = ndk.subscribe({ kinds: [chat], '#h': [h] }, {
        closeOnEose: false, groupable: false, cacheUsage: NDKSubscriptionCacheUsage.ONLY_RELAY,
      })
      sub.on('event', (event) => (waiting.length > 0 ? waiting.shift()(event) : queue.push(event)))
      sub.on('eose', resolve)
    }),
    'EOSE for NDK',
  )
  return {
    pubkey: (await signer.user()).pubkey,
    next: () => within(queue.length > 0 ? Promise.resolve(queue.shift()) : new Promise((r) => waiting.push(r)), 'live event for NDK'),
    publish: async (content) => {
      const event = new NDKEvent(ndk, { kind: chat, content, tags: [['h', h]], created_at: now() })
      await event.publish()
      return event.id
    },
    pending: () => queue.length,
    close: () => { for (const relay of ndk.pool.relays.values()) relay.disconnect() },
  }
}

async function main() {
  const { url, connect, messages } = options()
  const implementation = dialTo(connect)
  useWebSocketImplementation(implementation)
  globalThis.WebSocket = implementation

  const h = `chat-${Date.now()}`
  const alice = new User()
  const carol = new User()
  const relay = await alice.connect(url)
  await relay.publish(alice.sign(9007, '', [['h', h], ['name', 'Chat'], ['public'], ['open']]))
  const aliceSub = await listen(relay, [{ kinds: [chat], '#h': [h] }])
  const bob = await connectNDK(url, h)

  const ids = []
  const latencies = []
  // expectDelivery checks that id is the next message for both users, including its author.
  async function expectDelivery(id, sent) {
    ids.push(id)
    const [a, b] = await Promise.all([aliceSub.next(), bob.next()])
    latencies.push(performance.now() - sent)
    if (a.id !== id || b.id !== id) throw new Error(`message ${ids.length}: sent ${id}, Alice got ${a.id}, Bob got ${b.id}`)
  }
  for (let i = 1; i <= messages; i++) {
    let sent = performance.now()
    const event = alice.sign(chat, `Alice ${i}`, [['h', h]])
    await relay.publish(event)
    await expectDelivery(event.id, sent)
    sent = performance.now()
    await expectDelivery(await bob.publish(`Bob ${i}`), sent)
  }
  if (aliceSub.pending() + bob.pending() > 0) throw new Error('received a duplicate event')

  const carolRelay = await carol.connect(url)
  const stored = (await query(carolRelay, [{ kinds: [chat], '#h': [h] }])).map((event) => event.id)
  if (stored.length !== ids.length || !ids.every((id) => stored.includes(id))) {
    throw new Error(`${ids.length} messages were sent, but ${stored.length} are stored`)
  }
  latencies.sort((a, b) => a - b)
  console.log(`${ids.length} messages between nostr-tools and NDK: all stored and delivered once, in order; ` +
    `median ${Math.round(latencies[latencies.length >> 1])} ms, max ${Math.round(latencies[latencies.length - 1])} ms`)
  alice.close()
  carol.close()
  bob.close()
}

main().then(
  () => process.exit(0), // NDK's timers would keep the process alive
  (error) => {
    console.error(`chat: ${error.message ?? error}`)
    process.exit(1)
  },
)
