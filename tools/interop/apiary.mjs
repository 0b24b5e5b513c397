// Helpers for the tests that run the apiary program.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Client } from '@modelcontextprotocol/sdk/client/index.js'
import { StdioClientTransport } from '@modelcontextprotocol/sdk/client/stdio.js'

export const apiary = fileURLToPath(new URL('../../bin/apiary', import.meta.url))

const keys = mkdtempSync(join(tmpdir(), 'apiary-interop-'))
process.on('exit', () => rmSync(keys, { recursive: true }))

// keyFile saves a user's secret key and returns the path.
export function keyFile(user) {
  const file = join(keys, user.pubkey)
  writeFileSync(file, Buffer.from(user.secret).toString('hex'), { mode: 0o600 })
  return file
}

export async function connectMCP(...args) {
  const client = new Client({ name: 'interop', version: '1' })
  await client.connect(new StdioClientTransport({ command: apiary, args: ['mcp', ...args] }))
  return client
}

// until polls check and returns its first truthy result.
export async function until(what, check) {
  for (const deadline = Date.now() + 90000; Date.now() < deadline; await setTimeout(25)) {
    const result = await check()
    if (result) return result
  }
  throw new Error(`timed out waiting for ${what}`)
}
