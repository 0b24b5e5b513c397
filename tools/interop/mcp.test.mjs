// Tests "apiary mcp" with the official TypeScript client.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { connectMCP, keyFile, until } from './apiary.mjs'
import { User } from './client.mjs'
import { readURL, writeURL } from './relays.mjs'

test('MCP: lists and calls every tool', async (t) => {
  const [alice, bot, channel] = [new User(), new User(), randomUUID()]
  const name = 'alice' + alice.pubkey.slice(0, 8)
  const den = 'den' + channel.slice(0, 8)
  const relay = await alice.connect(writeURL)
  const question = alice.sign(9, 'Who brings honey?', [['h', channel], ['p', bot.pubkey]])
  await relay.publish(alice.sign(0, JSON.stringify({ name })))
  await relay.publish(alice.sign(9007, '', [['h', channel], ['name', den]]))
  await relay.publish(question)
  const mcp = await connectMCP('--relay', readURL, '--key', keyFile(bot))
  t.after(() => Promise.all([mcp.close(), alice.close()]))

  const uncalled = new Set((await mcp.listTools()).tools.map((tool) => tool.name))
  const call = async (name, args) => {
    const result = await mcp.callTool({ name, arguments: args })
    assert.ok(!result.isError, `${name}: ${JSON.stringify(result.content)}`)
    uncalled.delete(name)
    return result.content[0].text
  }
  const idOf = (text) => text.match(/[0-9a-f]{8}/)[0]

  assert.match(await call('list_channels', { name: den }), new RegExp(`#${den}`))
  assert.equal(await call('read_canvas', { channel }), 'revision: none\n')
  const revision = idOf(await call('set_canvas', { channel, text: 'draft', base_revision: 'none' }))
  await call('set_canvas', { channel, text: '# Plan', base_revision: revision })
  assert.match(await call('read_canvas', { channel: den }), /\n# Plan$/)
  assert.match(await call('get_channel', { channel }), new RegExp(`${name} \\(owner\\)`))
  assert.match(await call('read_feed'), /Who brings honey/)
  assert.match(await call('catch_up'), /with unread messages: \d/)

  const reply = idOf(await call('reply', { message_id: question.id, text: 'I do' }))
  await call('edit_message', { message_id: reply, text: 'Two jars' })
  await call('react', { message_id: question.id, emoji: '🍯' })
  assert.match(await call('read_thread', { message_id: reply }), /honey.*\n.*Two jars \[edited\]$/s)
  assert.match(await call('read_message', { message_id: reply }), /\nTwo jars$/)
  assert.match(await call('read_channel', { channel }), new RegExp(`${name}: Who brings honey\\? \\[replies: 1, 🍯 1\\]`))

  await call('send_message', { channel: den, text: 'Wax too' })
  const posted = idOf(await call('send_file', { channel, name: 'list.txt', content: channel }))
  const [file] = (await call('read_message', { message_id: posted })).match(/http\S+/)
  assert.equal(await call('read_file', { file }), channel)

  await until('the profile', async () => (await call('find_users', { name })).includes(alice.pubkey))
  const dm = idOf(await call('send_dm', { users: [name], text: 'psst' }))
  assert.match(await call('read_message', { message_id: dm }), /psst/)
  await until('a hit', async () => (await call('search_messages', { query: `honey in:${channel}` })).includes(question.id.slice(0, 8)))
  assert.deepEqual([...uncalled], [])

  assert.match(await call('read_channel', { channel, limit: 1000 }), /Wax too/, 'a large limit is lowered')
  for (const [args, reason] of [[{ channel: 'missing' }, /no channel/], [{ channel, limit: 'many' }, /limit/]]) {
    const failed = await mcp.callTool({ name: 'read_channel', arguments: args })
    assert.ok(failed.isError)
    assert.match(failed.content[0].text, reason)
  }
})

test('MCP: read-only mode has no tool that writes', async (t) => {
  const mcp = await connectMCP('--relay', readURL, '--key', keyFile(new User()), '--read-only')
  t.after(() => mcp.close())
  assert.deepEqual((await mcp.listTools()).tools.map((tool) => tool.name).sort(), [
    'catch_up', 'find_users', 'get_channel', 'list_channels', 'read_canvas', 'read_channel', 'read_feed', 'read_file',
    'read_message', 'read_thread', 'search_messages',
  ])
  await assert.rejects(mcp.callTool({ name: 'send_message', arguments: { channel: 'a', text: 'b' } }), /unknown tool/)
})
