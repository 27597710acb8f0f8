// Files of documents in Node.js, also over connections that break.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { after, test } from 'node:test'
import { launch } from '../../../apptest/console/harness.mjs'
import { connect } from '../dist/index.js'
import { line } from './surroundings.mjs'

const planet = await launch({ locations: 'fra,nyc', args: ['--wan', 'none'] })
after(() => planet.close())
const db = connect(planet.url(), { apiKey: planet.key })
const parcels = db.collection('parcels')
await parcels.create()
await parcels.insert({ _key: 'p' })

const piece = 3 << 20
const content = createHash('shake256', { outputLength: piece + 500_000 }).digest()
const hash = (bytes) => createHash('sha256').update(bytes).digest('hex')
const realFetch = fetch

test('a public file has an address that needs no credential', async () => {
  const lots = db.collection('lots')
  await lots.create({ files: { public: { originals: true, sizes: { thumb: { width: 8 } } } } })
  await lots.insert({ _key: 'a:1' })
  const file = lots.file('a:1', 'Zoë/1?.txt')
  const { id } = await file.put('hello')
  assert.equal(await (await fetch(file.publicUrl())).text(), 'hello')
  for (const mistake of ['thumb', { sise: 'thumb' }]) assert.throws(() => file.publicUrl(mistake), /size and version/)
  assert.match((await fetch(file.publicUrl({ version: id }))).headers.get('Cache-Control'), /^public, max-age=3600/)
  assert.match(await (await fetch(file.publicUrl({ size: 'thumb' }))).text(), /is not a JPEG/)
})

test('a file is stored, read, linked and removed', async () => {
  const file = parcels.file('p', 'Zoë "1" 50%?.txt')
  const { id } = await file.put('hello world')
  assert.deepEqual(await file.info(), { id, size: 11, type: 'text/plain; charset=utf-8', sha256: hash('hello world') })
  for (const [range, text] of [[undefined, 'hello world'], [{ start: 6 }, 'world'], [{ start: 0, end: 1 }, 'h'], [{ start: 9, end: 99 }, 'ld']]) {
    assert.equal(await (await file.get({ range })).text(), text)
  }
  assert.equal(await (await fetch((await file.link({ seconds: 600 })).url)).text(), 'hello world')
  await assert.rejects(file.get({ range: { start: 11 } }), { status: 416 })
  await assert.rejects(file.get({ range: { start: 3, end: 3 } }), RangeError)
  await assert.rejects(file.put({ text: 'hello' }), TypeError)
  await file.put(new Uint8Array())
  assert.equal((await file.get()).size, 0)
  await file.remove()
  await assert.rejects(file.get(), { code: 'file-not-found' })
  await assert.rejects(parcels.file('none', 'a').put('a'), { code: 'document-not-found' })
  for (const missing of [file, parcels.file('none', 'a'), parcels.file('p', 'constructor')]) assert.equal(await missing.info(), undefined)
})

test('a Blob has no type that could run scripts', async () => {
  const file = parcels.file('p', 'typed')
  for (const type of ['image/png', 'image/svg+xml', 'text/html', 'text/xml']) {
    assert.equal((await file.put(new Blob(['x'], { type }))).type, type)
    assert.equal((await file.get()).type, type === 'image/png' ? type : 'application/octet-stream')
  }
})

test('a named upload continues where it was aborted', async () => {
  const file = parcels.file('p', 'named')
  const control = new AbortController()
  await assert.rejects(file.put(content, { upload: 'u1', signal: control.signal, onProgress: (done) => done > 0 && control.abort() }), { name: 'AbortError' })
  assert.equal(await file.info(), undefined)
  const progress = []
  const { sha256 } = await file.put(content, { upload: 'u1', onProgress: (done) => progress.push(done) })
  assert.deepEqual([sha256, progress], [hash(content), [piece, content.length]])
})

test('an upload whose reply is lost does not overwrite a later one', async (t) => {
  const file = parcels.file('p', 'lost')
  t.mock.method(globalThis, 'fetch').mock.mockImplementationOnce(async (...args) => {
    await (await realFetch(...args)).text()
    await file.put('second')
    throw new TypeError('fetch failed')
  })
  assert.equal((await file.put('first')).sha256, hash('first'))
  assert.equal(await (await file.get()).text(), 'second')
})

test('an upload starts again at the next location', async () => {
  const toFra = await line(planet.url())
  const client = connect([toFra.url, planet.url(1)], { apiKey: planet.key })
  const long = Buffer.concat([content, content])
  const { sha256 } = await client.collection('parcels').file('p', 'moved').put(long, { onProgress: (done) => done > 0 && toFra.close() }).finally(toFra.close)
  assert.deepEqual([sha256, client.url], [hash(long), planet.url(1)])
})

// breakDownloads ends each body after 1,000 bytes.
function breakDownloads(t, atBreak = () => {}) {
  t.mock.method(globalThis, 'fetch', async (url, request) => {
    const response = await realFetch(url, request)
    if (request.method !== 'GET') return response
    const bytes = new Uint8Array(await response.arrayBuffer())
    return new Response(new ReadableStream({
      start: (controller) => controller.enqueue(bytes.subarray(0, 1000)),
      async pull() {
        await atBreak()
        throw new TypeError('terminated')
      },
    }), response)
  })
}

test('a download continues after each break', async (t) => {
  const file = parcels.file('p', 'broken')
  await file.put(content.subarray(0, 5000))
  breakDownloads(t)
  const progress = []
  const stream = await file.stream({ range: { start: 100, end: 2600 }, onProgress: (...both) => progress.push(both.join('/')) })
  assert.deepEqual(await buffer(stream), content.subarray(100, 2600))
  assert.deepEqual(progress, ['1000/2500', '2000/2500', '2500/2500'])
})

test('a download never mixes two versions', async (t) => {
  const file = parcels.file('p', 'replaced')
  await file.put('a'.repeat(3000))
  breakDownloads(t, () => file.put('b'.repeat(3000)))
  await assert.rejects(file.get(), { code: 'file-changed' })
})
