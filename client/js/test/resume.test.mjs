// The live queries of an offline client fetch only what has changed since its cached results.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import net from 'node:net'
import { after, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { transform } from 'esbuild'
import { launch, until } from '../../../apptest/console/harness.mjs'
import { connect } from '../dist/index.js'
import { memoryStorage, offline } from '../dist/offline.js'

const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8')
const { code } = await transform(read('../src/resume.ts'), { loader: 'ts' })
const { digester } = await import(`data:text/javascript,${encodeURIComponent(code)}`)

const planet = await launch({ locations: 'fra,ams' })
after(() => planet.close())
const [fra, ams] = [0, 1]
const office = connect(planet.url(fra), { apiKey: planet.key })

/** meter is a proxy to a location that records both directions. `rewrite` changes the requests. */
async function meter(at, rewrite = (text) => text) {
  const sockets = []
  const traffic = { sent: '', received: '' }
  const server = net.createServer((near) => {
    const far = net.connect(planet.port + at, '127.0.0.1')
    sockets.push(near, far)
    for (const [from, to, direction] of [[near, far, 'sent'], [far, near, 'received']]) {
      from.setEncoding('latin1').on('error', () => to.destroy()).on('close', () => to.end()).on('data', (text) => {
        traffic[direction] += text
        to.write(from === near ? rewrite(text) : text, 'latin1')
      })
    }
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const cut = () => { for (const socket of sockets) socket.destroy() }
  return { url: `http://127.0.0.1:${server.address().port}`, traffic, cut, close: () => { server.close(); cut() } }
}

/** visit opens a page with the storage of a device, and returns the traffic until the page shows `want` and `andThen` has run. */
async function visit({ storage, at = fra, rewrite, andThen, ...options }, follow, want) {
  const line = await meter(at, rewrite)
  const db = connect(line.url, { apiKey: planet.key, session: office.session, offline: storage && offline({ user: 'kim', storage }), ...options })
  let shown, failure, connected
  const stop = follow(db).subscribe((result) => { shown = result }, (error) => { failure = error }, (yes) => { connected = yes })
  const shows = (result) => until(() => {
    assert.ifError(failure)
    return connected && isDeepStrictEqual(shown, result)
  }, 'the current result')
  try {
    await shows(want)
    await andThen?.(line, shows)
    return line.traffic
  } finally {
    stop()
    if (storage) await db.queue.close()
    line.close()
  }
}

async function fill(name, count, { placement, prefix = '' } = {}) {
  const collection = office.collection(name)
  await collection.create({ placement })
  await collection.insertMany(Array.from({ length: count }, (_, n) => ({ owner: `${prefix}u${n % 7}`, n, note: `parcel ${n}` })))
  const query = `FOR d IN ${name} SORT d.n RETURN d`
  const rows = await office.query(query, {}, { batchSize: count })
  const edit = async (n) => {
    rows[n] = (await collection.update(rows[n]._key, { note: `${rows[n].note}!` }, { returnNew: true })).new
    return rows
  }
  return { query, rows, edit, follow: (db) => db.live(query) }
}

test('the digests are those of the stored sample', () => {
  const { rows, bases, digests } = JSON.parse(read('../../../compute/live/testdata/digests-v1.json'))
  assert.equal(digester(...bases.map(BigInt))(rows.map((row) => JSON.parse(row))), digests)
})

test('after a reload at another location, one changed row of 10,000 costs under 1% each way', async (t) => {
  const { rows, edit, follow } = await fill('parcels', 10_000)
  const storage = memoryStorage()
  const whole = (await visit({ storage }, follow, rows)).received.length
  for (const webSocket of [false, true]) {
    const { sent, received } = await visit({ storage, at: ams, webSocket }, follow, await edit(4321))
    t.diagnostic(`webSocket ${webSocket}: sent ${sent.length} bytes, received ${received.length} of ${whole}`)
    assert.ok(Math.max(sent.length, received.length) < whole / 100)
    assert.equal(received.includes('101 Switching'), webSocket)
  }
})

test('shards and regions resume, and a broken connection resumes from its last change', async () => {
  await planet.api('POST', '/regions', { name: 'eu', locations: ['fra'], outside: 'forward' })
  const layouts = { sharded: { placement: { shardBy: 'owner', shards: 2 } }, placed: { placement: { by: 'owner' }, prefix: 'eu:' } }
  for (const [name, layout] of Object.entries(layouts)) {
    const { rows, edit, follow } = await fill(name, 500, layout)
    const storage = memoryStorage()
    await visit({ storage }, follow, rows)
    const andThen = async (line, shows) => {
      await shows(await edit(100))
      line.cut()
      await shows(await edit(499))
    }
    const { received } = await visit({ storage, at: ams, andThen }, follow, await edit(0))
    // A run has two rows. The last edit comes with its run, or alone if the client has reconnected before it.
    assert.match(String(received.match(/(?<=parcel )\d+!?/g)), /^0!,1,100!,(498,)?499!$/, received)
  }
})

test('an unchanged live document is not sent again', async () => {
  await office.collection('notes').create()
  const { new: note } = await office.collection('notes').insert({ _key: 'a', text: 'ring twice '.repeat(50) }, { returnNew: true })
  const [storage, follow] = [memoryStorage(), (db) => db.collection('notes').live('a')]
  await visit({ storage }, follow, note)
  for (const webSocket of [false, true]) assert.match((await visit({ storage, webSocket }, follow, note)).received, /\{"changes":\[\]\}/)
  await office.collection('notes').remove('a')
  assert.match((await visit({ storage }, follow, undefined)).received, /\{"result":\[\]\}/)
})

test('cached rows and fields disappear with the right to see them', async () => {
  const { query, rows, follow } = await fill('guarded', 50)
  const allow = (rules) => planet.api('PUT', '/role/courier', { collections: { guarded: ['read'] }, ...rules })
  await allow({})
  const device = { storage: memoryStorage(), apiKey: (await planet.api('POST', '/_api/key', { keyid: 'courier', roles: ['courier'] })).key }
  await visit(device, follow, rows)
  await allow({ rows: { guarded: 'd.n < 20' } })
  assert.match((await visit(device, follow, rows.slice(0, 20))).received, /"at":20,"remove":30,"insert":\[\]/)
  await allow({ fields: { guarded: { hide: ['note'] } } })
  const redacted = await connect(planet.url(fra), { apiKey: device.apiKey }).query(query)
  assert.ok(redacted.every((row) => !('note' in row)))
  await visit(device, follow, redacted)
})

test('a location that ignores the digests sends the whole result, and other clients send none', async () => {
  const { rows, edit, follow } = await fill('older', 50)
  const storage = memoryStorage()
  await visit({ storage }, follow, rows)
  const { received } = await visit({ storage, rewrite: (text) => text.replace('resume=', 'unknown=') }, follow, await edit(7))
  assert.match(received, /data: \{"result"/)
  const andThen = async (line, shows) => {
    line.cut()
    await shows(await edit(8))
  }
  assert.doesNotMatch((await visit({ andThen }, follow, rows)).sent, /resume=/)
})

/** firstMessage resumes a query that returns the rows of a JSON text. */
async function firstMessage(json, resume) {
  const body = `{"query": "FOR r IN @rows RETURN r", "bindVars": {"rows": ${json}}}`
  const response = await fetch(`${planet.url(fra)}/_fabric/_system/_api/live?resume=${resume}`, { method: 'POST', body, headers: { Authorization: `apikey ${planet.key}` } })
  if (!response.ok) return response.json()
  let text = ''
  for await (const part of response.body.pipeThrough(new TextDecoderStream())) if ((text += part).endsWith('\n\n')) break
  return JSON.parse(text.slice('data: '.length))
}

test('client and location agree on the text of random values, and repair an edited cache', async () => {
  let seed = 1
  const pick = (n) => (seed = seed * 48271 % 2147483647) % n
  const several = (make) => Array.from({ length: pick(5) }, make)
  const names = ['', '0', '01', '9', '10', '-1', '1.5', '4294967294', '4294967295', '__proto__', 'toJSON', 'a', '\uffff', '😀']
  const random = (depth) => [
    () => ['null', 'true', '1.0', '0.000001', '1e21', '5e-324', '9007199254740993', '999999999999999999999'][pick(8)],
    () => `${1 + pick(1e9)}.${pick(1e9)}0E${pick(60) - 35}`,
    () => `-${1 + pick(1e9)}${pick(1e9)}${pick(1e4)}`,
    () => JSON.stringify(String.fromCodePoint(...several(() => [pick(256), 0x2028, 0xfeff, 0x1f600][pick(4)]))),
    () => `[${several(() => random(depth + 1))}]`,
    () => `{${[...new Set(several(() => names[pick(names.length)]))].map((name) => `"${name}":${random(depth + 1)}`)}}`,
  ][pick(depth < 3 ? 6 : 4)]()
  const json = `[${Array.from({ length: 5000 }, () => random(0))}]`
  const digestsOf = digester()
  const { result } = await firstMessage(json, '')
  assert.deepEqual(await firstMessage(json, digestsOf(result)), { changes: [] })

  const cache = [...result]
  for (let i = 0; i < 30; i++) cache.splice(pick(cache.length), pick(3), ...several(() => [result[pick(5000)], 1n, undefined][pick(3)]))
  for (const { at, remove, insert } of (await firstMessage(json, digestsOf(cache))).changes) cache.splice(at, remove, ...insert)
  assert.deepEqual(cache, result)
  assert.match((await firstMessage('[]', 'A'.repeat(3000))).errorMessage, /resume is invalid: .* the limit is 2759/)
})
