// Tests "apiary mcp" with the official TypeScript client, which also checks results against their schemas.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { connectMCP, keyFile, until } from './apiary.mjs'
import { User } from './client.mjs'
import { readURL, writeURL } from './relays.mjs'

test('MCP: lists and calls every tool', async (t) => {
  const [alice, bot, channel] = [new User(), new User(), randomUUID()]
  const name = 'alice' + alice.pubkey.slice(0, 8)
  const relay = await alice.connect(writeURL)
  const question = alice.sign(9, 'Who brings honey?', [['h', channel], ['p', bot.pubkey]])
  await relay.publish(alice.sign(0, JSON.stringify({ name })))
  await relay.publish(alice.sign(9007, '', [['h', channel], ['name', 'den']]))
  await relay.publish(question)
  const mcp = await connectMCP('--relay', readURL, '--key', keyFile(bot))
  t.after(() => Promise.all([mcp.close(), alice.close()]))

  const uncalled = new Set((await mcp.listTools()).tools.map((tool) => tool.name))
  const call = async (name, args) => {
    const result = await mcp.callTool({ name, arguments: args })
    assert.ok(!result.isError, `${name}: ${JSON.stringify(result.content)}`)
    uncalled.delete(name)
    return result.structuredContent
  }
  const texts = (page) => page.messages.map((m) => m.text)

  assert.ok((await call('list_channels')).channels.some((c) => c.id === channel))
  await call('set_canvas', { channel, text: 'draft' })
  await call('set_canvas', { channel, text: '# Plan' })
  const details = await call('get_channel', { channel })
  assert.equal(details.canvas, '# Plan')
  assert.deepEqual(details.members, [{ pubkey: alice.pubkey, name, role: 'owner' }])
  assert.deepEqual(texts(await call('read_feed')), [question.content])

  const reply = await call('reply', { message_id: question.id, text: 'I do' })
  await call('edit_message', { message_id: reply.id, text: 'Two jars' })
  await call('react', { message_id: question.id, emoji: '🍯' })
  assert.deepEqual(texts(await call('read_thread', { message_id: reply.id })), [question.content, 'Two jars'])
  const [root] = (await call('read_channel', { channel })).messages
  assert.deepEqual([root.author_name, root.replies, root.reactions], [name, 1, { '🍯': 1 }])

  await call('send_message', { channel, text: 'Wax too', mention: [alice.pubkey] })
  const newer = await call('read_channel', { channel, limit: 1 })
  const older = await call('read_channel', { channel, before: newer.older })
  assert.deepEqual([...texts(newer), ...texts(older)].sort(), ['Wax too', question.content])
  assert.equal(older.older, undefined)

  const user = await until('the profile', async () => (await call('find_users', { name })).users[0])
  const dm = await call('send_dm', { users: [user.pubkey], text: 'psst' })
  assert.deepEqual(texts(await call('read_channel', { channel: dm.channel })), ['psst'])
  const hit = await until('a hit', async () => (await call('search_messages', { query: `honey in:${channel}` })).messages[0])
  assert.equal(hit.id, question.id)
  assert.deepEqual([...uncalled], [])

  for (const [args, reason] of [[{ channel: 'missing' }, /does not exist/], [{ channel, limit: 1000 }, /limit/]]) {
    const failed = await mcp.callTool({ name: 'read_channel', arguments: args })
    assert.ok(failed.isError)
    assert.match(failed.content[0].text, reason)
  }
})

test('MCP: read-only mode has no tool that writes', async (t) => {
  const mcp = await connectMCP('--relay', readURL, '--key', keyFile(new User()), '--read-only')
  t.after(() => mcp.close())
  assert.deepEqual((await mcp.listTools()).tools.map((tool) => tool.name).sort(), [
    'find_users', 'get_channel', 'list_channels', 'read_channel', 'read_feed', 'read_thread', 'search_messages',
  ])
  await assert.rejects(mcp.callTool({ name: 'send_message', arguments: { channel: 'a', text: 'b' } }), /unknown tool/)
})
