// Promise-based helpers for nostr-tools, shared by the test suites and chat.mjs.
import { useWebSocketImplementation, Relay } from 'nostr-tools/relay'
import { finalizeEvent, generateSecretKey, getPublicKey } from 'nostr-tools/pure'
import WebSocket from 'ws'

useWebSocketImplementation(WebSocket)

export const now = () => Math.floor(Date.now() / 1000)

// User owns a key pair and opens authenticated connections.
export class User {
  constructor() {
    this.secret = generateSecretKey()
    this.pubkey = getPublicKey(this.secret)
    this.open = []
  }

  sign(kind, content, tags = [], created_at = now()) {
    return finalizeEvent({ kind, content, tags, created_at }, this.secret)
  }

  async connect(url, signer = async (template) => finalizeEvent(template, this.secret)) {
    const relay = new Relay(url)
    // nostr-tools verifies signatures on the main thread, which can delay reading an OK.
    relay.publishTimeout = 60000
    this.open.push(relay)
    await relay.connect()
    await authenticate(relay, signer)
    return relay
  }

  close() {
    for (const relay of this.open) relay.close()
  }
}

// authenticate waits for the NIP-42 challenge and responds to it.
export async function authenticate(relay, signer) {
  if (!relay.challenge) {
    const challenged = new Promise((resolve) => {
      relay.onauth = (template) => {
        resolve()
        return signer(template)
      }
    })
    await within(challenged, 'AUTH challenge')
  }
  await within(relay.auth(signer), 'OK to AUTH')
}

// within rejects if promise does not settle in ms milliseconds. what names the awaited result.
export function within(promise, what, ms = 15000) {
  let timer
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no ${what} within ${ms} ms`)), ms)
  })
  return Promise.race([promise, late]).finally(() => clearTimeout(timer))
}

// query returns the stored events and closes the subscription.
export function query(relay, filters) {
  return within(
    new Promise((resolve, reject) => {
      const events = []
      let done = false
      const sub = relay.subscribe(filters, {
        onevent: (event) => events.push(event),
        oneose: () => {
          done = true
          sub.close()
          resolve(events)
        },
        onclose: (reason) => {
          if (!done) reject(new Error(`CLOSED ${reason}`))
        },
      })
    }),
    'EOSE',
  )
}

// listen subscribes and resolves after EOSE. The result's next() returns events in arrival order.
export function listen(relay, filters) {
  const queue = []
  const waiting = []
  return within(
    new Promise((resolve, reject) => {
      let live = false
      const sub = relay.subscribe(filters, {
        onevent: (event) => {
          if (waiting.length > 0) waiting.shift()(event)
          else queue.push(event)
        },
        oneose: () => {
          live = true
          resolve({
            next: (ms) =>
              within(
                queue.length > 0 ? Promise.resolve(queue.shift()) : new Promise((r) => waiting.push(r)),
                'live event',
                ms,
              ),
            pending: () => queue.length,
            close: () => sub.close(),
          })
        },
        onclose: (reason) => {
          if (!live) reject(new Error(`CLOSED ${reason}`))
        },
      })
    }),
    'EOSE',
  )
}
