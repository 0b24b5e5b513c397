// Tests the media service with blossom-client-sdk.
import assert from 'node:assert/strict'
import { createHash, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { Actions, createDeleteAuth, createListAuth, createMirrorAuth, createUploadAuth } from 'blossom-client-sdk'
import { finalizeEvent, generateSecretKey, getPublicKey } from 'nostr-tools/pure'
import { readURL, writeURL } from './relays.mjs'

const [writer, reader] = [writeURL, readURL].map((url) => url.replace(/^ws/, 'http'))

function newUser() {
  const key = generateSecretKey()
  const signer = async (draft) => finalizeEvent(draft, key)
  const onAuth = (servers, sha256, type) => createUploadAuth(signer, sha256, { type, servers })
  return { pubkey: getPublicKey(key), signer, onAuth }
}

test('upload, head, get, list and delete', async () => {
  const { pubkey, signer, onAuth } = newUser()
  const text = randomUUID()
  const first = await Actions.uploadBlob(writer, new Blob([text]), { onAuth })
  const second = await Actions.uploadBlob(writer, new Blob([randomUUID()]), { onAuth })
  assert.equal(await Actions.hasBlob(reader, first.sha256), true)
  const response = await Actions.downloadBlob(reader, first.sha256)
  assert.equal(response.headers.get('access-control-allow-origin'), '*')
  assert.equal(await response.text(), text)
  assert.equal(await (await fetch(first.url)).text(), text)

  const pages = []
  for await (const page of Actions.iterateBlobs(reader, pubkey, { limit: 1, onAuth: () => createListAuth(signer) })) {
    pages.push(page.map((blob) => blob.sha256))
  }
  assert.deepEqual(pages, [[second.sha256], [first.sha256]])

  const deleteAs = (by) => Actions.deleteBlob(writer, first.sha256, { onAuth: (_, hash) => createDeleteAuth(by, hash) })
  await assert.rejects(deleteAs(newUser().signer), { status: 404 })
  assert.equal(await deleteAs(signer), true)
  assert.equal(await Actions.hasBlob(reader, first.sha256), false)
})

test('mirror', async (t) => {
  const text = randomUUID()
  const origin = createServer((_, response) => response.end(text)).listen(0, '127.0.0.1')
  t.after(() => origin.close())
  await once(origin, 'listening')
  const sha256 = createHash('sha256').update(text).digest('hex')
  const source = { url: `http://127.0.0.1:${origin.address().port}/${sha256}`, sha256, size: text.length }
  await Actions.mirrorBlob(writer, source, { onAuth: (_, hash) => createMirrorAuth(newUser().signer, hash) })
  assert.equal(await (await Actions.downloadBlob(reader, sha256)).text(), text)
})

test('media upload strips metadata', async () => {
  const photo = readFileSync(new URL('../../services/media/internal/inspect/testdata/orientation6.jpg', import.meta.url))
  assert.ok(photo.includes('SECRET'))
  const blob = await Actions.uploadMedia(writer, new Blob([photo], { type: 'image/jpeg' }), { onAuth: newUser().onAuth })
  assert.equal(blob.dim, '64x32')
  assert.doesNotMatch(await (await Actions.downloadBlob(reader, blob.sha256)).text(), /SECRET/)
  assert.equal((await fetch(blob.thumb)).headers.get('content-type'), 'image/jpeg')
})
