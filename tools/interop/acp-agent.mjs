// A scripted agent on the official TypeScript ACP SDK. The first word of a message selects its behavior.
import { execSync } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { appendFileSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { Readable, Writable } from 'node:stream'
import * as acp from '@agentclientprotocol/sdk'

const { agent, client } = acp.methods
let mcpServer, onCancel, busy

async function callModel() {
  const headers = { 'x-api-key': process.env.ANTHROPIC_API_KEY }
  await (await fetch(`${process.env.ANTHROPIC_BASE_URL}/v1/messages`, { method: 'POST', headers, body: '{}' })).text()
}

async function turn({ params: { sessionId, prompt }, client: peer }) {
  const update = (update) => peer.notify(client.session.update, { sessionId, update })
  const say = (text) => update({ sessionUpdate: 'agent_message_chunk', content: { type: 'text', text } })
  const [background, message] = prompt.map((block) => block.text)
  const [verb, argument] = message.split(' ')
  appendFileSync(sessionId, 'x')
  if (verb === 'wait') {
    await update({ sessionUpdate: 'plan', entries: [{ content: 'Think', priority: 'high', status: 'in_progress' }] })
    await update({ sessionUpdate: 'tool_call', toolCallId: '1', title: 'sleep', status: 'in_progress' })
    await say('so far')
    await new Promise((resolve) => (onCancel = resolve))
    return { stopReason: 'cancelled' }
  }
  if (verb === 'work') {
    let isCanceled = false
    onCancel = () => (isCanceled = true)
    await say('so far')
    for (let i = 0; !isCanceled; i++) {
      await update({ sessionUpdate: 'tool_call', toolCallId: `${i}`, title: 'test', status: 'in_progress' })
      await new Promise((resolve) => setTimeout(resolve, 200))
      await update({ sessionUpdate: 'tool_call_update', toolCallId: `${i}`, status: 'completed' })
    }
    return { stopReason: 'cancelled' }
  }
  switch (verb) {
    case 'crash':
      process.exit(7)
    case 'lose':
      // The parent is the helper, which stands for the container.
      if (argument === 'always' || !background.includes('earlier attempt')) process.exit(+process.kill(process.ppid, 'SIGKILL'))
      await say('resumed')
      break
    case 'fail':
      throw new Error('secret details')
    case 'context':
      await say(background)
      break
    case 'turns':
      await say(String(readFileSync(sessionId).length))
      break
    case 'env':
      await say(JSON.stringify(Object.keys(process.env).filter((name) => name.startsWith('APIARY_'))))
      break
    case 'files': {
      const link = prompt.find((block) => block.type === 'resource_link')
      writeFileSync('outbox/upper.txt', readFileSync(new URL(link.uri), 'utf8').toUpperCase())
      symlinkSync('/proc/self/environ', 'outbox/environ')
      await say(link.name)
      break
    }
    case 'fill':
      writeFileSync('large', randomBytes(2 << 20))
      break
    case 'spend':
      for (let i = 0; i < 20; i++) await callModel()
      break
    case 'flood':
      await Promise.all(Array.from({ length: 3000 }, () => say('x')))
      break
    case 'serve':
      execSync('tail -f /dev/null &', { stdio: 'ignore' })
      await say('serving')
    // falls through
    case 'permission': {
      await update({ sessionUpdate: 'tool_call', toolCallId: '1', title: 'apiary_tool', kind: argument, rawInput: { run: 'ls' } })
      const options = ['allow_always', 'allow_once', 'reject_once'].map((kind) => ({ kind, name: kind, optionId: kind }))
      const request = { sessionId, options, toolCall: { toolCallId: '1' } }
      const { outcome } = await peer.request(client.session.requestPermission, request)
      if (outcome.outcome === 'cancelled') return { stopReason: 'cancelled' }
      await say(outcome.optionId)
      break
    }
    case 'channels': {
      const { Client } = await import('@modelcontextprotocol/sdk/client/index.js')
      const { StdioClientTransport } = await import('@modelcontextprotocol/sdk/client/stdio.js')
      const mcp = new Client({ name: 'agent', version: '1' })
      const env = Object.fromEntries(mcpServer.env.map(({ name, value }) => [name, value]))
      await mcp.connect(new StdioClientTransport({ command: mcpServer.command, args: mcpServer.args, env }))
      await say((await mcp.callTool({ name: 'list_channels' })).content[0].text)
      await mcp.close()
      break
    }
    default:
      await callModel()
      await say('echo: ')
      await say(message)
  }
  // The harness must ignore this report.
  return { stopReason: 'end_turn', usage: { inputTokens: 700, outputTokens: 300, totalTokens: 1000 } }
}

acp
  .agent({ name: 'scripted' })
  .onRequest(agent.initialize, () => ({ protocolVersion: acp.PROTOCOL_VERSION, agentCapabilities: { loadSession: true } }))
  .onRequest(agent.session.new, ({ params }) => {
    mcpServer = params.mcpServers[0]
    return { sessionId: randomUUID() }
  })
  .onRequest(agent.session.load, ({ params }) => {
    mcpServer = params.mcpServers[0]
    return {}
  })
  .onRequest(agent.session.prompt, (request) => {
    if (busy) throw new Error('overlapping turns')
    busy = true
    return turn(request).finally(() => (busy = false))
  })
  .onNotification(agent.session.cancel, () => onCancel?.())
  .connect(acp.ndJsonStream(Writable.toWeb(process.stdout), Readable.toWeb(process.stdin)))
