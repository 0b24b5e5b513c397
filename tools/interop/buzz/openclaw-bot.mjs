// Runs OpenClaw's Buzz plugin with an agent that echoes. Its arguments are the relay's URL, the bot's
// secret key and a channel ID. It prints the rooms that it discovers, and then the plugin's log.
import { buzzPlugin, resolveBuzzAccount, setBuzzRuntime } from './node_modules/@openclaw/buzz/dist/api.js'

const [relayUrl, privateKey, channel] = process.argv.slice(2)
const buzz = { name: 'Claw', relayUrl, privateKey, groupPolicy: 'open', groups: { [channel]: {} } }
const checked = buzzPlugin.configSchema.runtime.safeParse(buzz)
if (!checked.success) throw new Error(`OpenClaw refuses the configuration: ${JSON.stringify(checked.issues)}`)

// This replaces OpenClaw's agent loop and its database. The plugin alone talks to the relay.
const state = new Map()
setBuzzRuntime({
  state: {
    openKeyedStore: () => ({
      entries: () => [],
      lookup: (key) => state.get(key),
      register: (key, value) => state.set(key, value),
    }),
  },
  channel: {
    mentions: { buildMentionRegexes: () => [], matchesMentionPatterns: () => false },
    commands: { shouldComputeCommandAuthorized: () => false },
    inbound: {
      async dispatch({ ctxPayload, delivery, replyPipeline }) {
        await replyPipeline.typing.start()
        await delivery.deliver({ text: `echo: ${ctxPayload.RawBody}` })
        return { dispatched: true }
      },
    },
  },
})

const cfg = { channels: { buzz } }
const account = resolveBuzzAccount({ cfg })
const { rooms } = await buzzPlugin.status.probeAccount({ account, timeoutMs: 60000 })
console.log(JSON.stringify(rooms))
await buzzPlugin.gateway.startAccount({
  cfg,
  account,
  abortSignal: new AbortController().signal,
  log: console,
  setStatus: () => {},
})
