// The offline client against real locations. OFFLINE_SEEDS=50 runs more schedules of faults.

import assert from 'node:assert/strict'
import { mkdtempSync, openAsBlob, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { build } from 'esbuild'
import { start, test as browserTest, until as eventually } from '../../../apptest/console/harness.mjs'
import { connect, FunctionError } from '../dist/index.js'
import { memoryStorage, offline } from '../dist/offline.js'
import { client, guide, site } from './surroundings.mjs'

const { planet } = await start({ locations: 'fra,lon' })
const office = connect(planet.url(), { apiKey: planet.key })
const setLink = (state) => Promise.all(['fra/lon', 'lon/fra'].map((way) => planet.api('PUT', `/mesh/links/${way}`, { state })))
const until = (ask) => eventually(ask, String(ask), 20_000)

// A device's requests pass through `network`. Its deadline tells them from those of the office.
const realFetch = fetch
const noNetwork = () => Promise.reject(new TypeError('no network'))
const entriesOf = (url, { body }) => (url.includes('/queue/') ? JSON.parse(body).entries : undefined)
let network = realFetch
globalThis.fetch = (url, request) => (request?.headers?.['Selvedge-Deadline'] ? network : realFetch)(url, request)

const devices = []
function device({ urls = planet.url(), token, deadline = 20_000, ...options } = {}) {
  const db = connect(urls, { ...(token ? { token } : { apiKey: planet.key }), deadline, retries: 1, offline: offline({ user: 'kim', storage: memoryStorage(), ...options }) })
  devices.push(db)
  return db
}
afterEach(() => {
  for (const db of devices.splice(0)) db.queue.close()
  network = realFetch
})

async function collection(name, documents = []) {
  await office.collection(name).create({ crdt: { n: { type: 'counter' }, bid: { type: 'max', by: 'sum' } } })
  if (documents.length > 0) await office.collection(name).insertMany(documents)
  return office.collection(name)
}

/** watch collects the distinct states that a query shows. */
async function watch(live, show) {
  const states = []
  live.subscribe((result) => { if (show(result) !== states.at(-1)) states.push(show(result)) })
  await until(() => states.length)
  return states
}
const keys = (rows) => rows.map(({ _key }) => _key).join('')
await office.request('PUT', '/functions/add', { body: { code: `export default ({ to, key, n }, db) => {
  if (n < 0) throw new FunctionError('negative', { status: 422, code: 'negative', data: n })
  db.increment(to, { _key: key, n })
}` } })

const stream = (state) => (n) => ((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) >>> 8) % n

/** faultyRun queues an increment for each of some keys, and returns the keys whose count is wrong. */
async function faultyRun(seed, steps, plantDoubleSend = false) {
  const [plan, wire] = [stream(seed), stream(~seed)]
  const { collectionName: name } = await collection(`counts${seed}`)
  await office.at(planet.url(1)).collection(name).count()
  const disk = memoryStorage()
  const [expected, duplicates] = [new Map(), []]
  const replay = ([url, request], at) => realFetch(planet.url(at) + new URL(url).pathname, { ...request, signal: null }).then((reply) => reply.text())
  const lossy = async (url, request) => {
    if (!entriesOf(url, request)) return realFetch(url, request)
    duplicates.push([url, request])
    const fault = wire(5)
    if (fault === 0) return noNetwork() // it arrives later, as a duplicate
    const reply = await realFetch(url, request)
    if (plantDoubleSend) await replay([`${url}x`, request], 0) // as from a client that has lost its identity
    return fault === 1 ? reply.text().then(noNetwork) : reply
  }
  // A client crashes before or after some step of its storage. A write counts if it has reached the disk.
  let db, crashed, writing
  const boot = (life, at) => {
    const step = () => { if (life-- <= 0 || own !== db) { own.queue.close(); crashed ||= own === db; throw new Error('crash') } }
    const storage = {
      async get(names) { step(); return disk.get(names) },
      async set(changes) {
        step()
        if (JSON.stringify(changes).includes(`"${writing}"`)) expected.set(writing, 1)
        await disk.set(changes)
        step()
      },
    }
    db?.queue.close()
    crashed = false
    const own = db = device({ storage, urls: planet.url(at), deadline: life === Infinity ? 20_000 : 300 })
  }
  const late = []
  for (let i = 0; i < steps; i++) {
    const [life, at, event, kind] = [plan(60), plan(2), plan(10), plan(3)]
    network = event === 0 ? noNetwork : lossy
    if (!db || crashed || event < 3) boot(life, at)
    if (event >= 7) await setLink(event === 7 ? 'cut' : 'up')
    if (event % 2 && duplicates.length > 0) late.push(replay(duplicates[wire(duplicates.length)], at))
    expected.set(writing = `k${i}`, 0)
    await (kind ? db.collection(name).increment({ _key: writing, n: 1 }) : db.call('add', { to: name, key: writing, n: 1 }))
      .then(() => expected.set(writing, 1), (error) => assert.ok(crashed, error))
    await db.queue.flush({ signal: AbortSignal.timeout(40) }).catch(() => undefined)
  }
  await setLink('up')
  network = lossy
  boot(Infinity, 0)
  await db.queue.flush({ signal: AbortSignal.timeout(30_000) }).catch((error) => { throw db.queue.status.paused ?? error })
  assert.deepEqual(db.queue.status.refused, [])
  await Promise.all([...late, ...duplicates.flatMap((sent) => [replay(sent, 0), replay(sent, 1)])])
  const wrong = []
  for (const at of [0, 1]) {
    const counts = new Map(await connect(planet.url(at), { apiKey: planet.key, session: db.session }).query(`FOR d IN ${name} RETURN [d._key, d.n]`))
    for (const [key, n] of expected) if ((counts.get(key) ?? 0) !== n) wrong.push(`${key}: ${counts.get(key)}`)
  }
  return wrong
}

test('each increment counts once, despite lost replies, late duplicates, crashes and cuts', async () => {
  for (let seed = 1; seed <= Number(process.env.OFFLINE_SEEDS ?? 1); seed++) assert.deepEqual(await faultyRun(seed, 50), [], `seed ${seed}`)
})

test('that count catches a planted double send', async () => {
  assert.match(String(await faultyRun(0, 6, true)), /: 2/)
})

test('pending writes show after a reload, and neither twice nor with a gap while their replies are lost', async () => {
  const tasks = await collection('tasks', [{ _key: 'a', open: true, n: 1 }, { _key: 'b', open: false }, { _key: 'c', open: true }])
  const options = { storage: memoryStorage(), predict: { add: ({ to, key, n }) => [{ op: 'insert', collection: to, document: { _key: key, n }, options: { overwriteMode: 'increment' } }] } }
  const load = async () => {
    const db = device(options)
    const count = db.live`RETURN LENGTH(tasks)`
    const states = await Promise.all([watch(db.live`FOR t IN tasks FILTER t.open SORT t._key RETURN t`, keys), watch(db.collection('tasks').live('a'), ({ n }) => n), watch(count, String)])
    return { db, count, states }
  }
  const first = await load()
  await first.db.collection('tasks').get('b')
  network = noNetwork
  await first.db.collection('tasks').updateMany([{ _key: 'b', open: true }, { _key: 'c', open: false }])
  await first.db.collection('tasks').increment({ _key: 'a', n: 2 })
  await first.db.call('add', { to: 'tasks', key: 'a', n: 4 })
  await first.count.optimistic(([n]) => [n + 1], () => first.db.collection('tasks').insert({ _key: 'd', open: true }))
  first.db.queue.close()

  const { db, states } = await load()
  assert.equal((await db.collection('tasks').get('a')).n, 7)
  let opened = 0
  network = async (url, request) => {
    const reply = await realFetch(url, request)
    if (url.includes('/live')) opened++
    return entriesOf(url, request) ? noNetwork() : reply
  }
  await until(async () => opened >= 3 && tasks.get('d'))
  await sleep(100) // results with the writes arrive
  network = realFetch
  await db.queue.flush()
  await office.batch([{ op: 'update', collection: 'tasks', key: 'a', document: { n: 100 } }, ...['y', 'z'].map((key) => ({ op: 'insert', collection: 'tasks', key, document: { open: true } }))])
  await until(() => states.every(({ length }) => length > 1))
  assert.deepEqual(states, [['abd', 'abdyz'], [7, 100], ['4', '6']])
})

test('the device evaluates simple lists as the server does', async () => {
  await collection('mixed')
  const db = device()
  const clauses = ['SORT d.v DESC, d._key', 'SORT d.v, d._key LIMIT 5', ...['d.v', '!d.v', 'd.v == null', 'd.v > 1 AND d.v <= "b"', 'd.v IN [1, "a", false] || d.v.x == -1.5', '1 IN d.v',
    '1 NOT IN d.v', 'NOT d.v == false', "d.`v` != 'a' /* or */ && (d.constructor == NULL)", 'd.v >= [1]'].map((filter) => `FILTER ${filter} SORT d._key`)]
  const queries = clauses.map((clause) => `FOR d IN mixed ${clause} RETURN d`)
  const states = await Promise.all(queries.map((query) => watch(db.live(query), keys)))
  network = noNetwork
  const values = [undefined, null, false, true, 0, 1, 2.5, '', 'a', 'B', '\uffee', '😀', [], [1], [1, null], [0, 2], {}, { x: -1.5 }, { a: 1 }]
  await db.collection('mixed').insertMany(values.map((v, i) => ({ _key: `k${i}`, v })))
  await until(() => states.every(({ length }) => length > 1))
  network = realFetch
  await db.queue.flush() // a read does not wait for a queue that has paused meanwhile
  for (const [i, query] of queries.entries()) assert.equal(states[i][1], keys(await db.query(query)), query)
})

test('random lists that the device accepts have the results of the server', async () => {
  const { outputFiles: [{ text }] } = await build({ absWorkingDir: client, entryPoints: ['src/listplan.ts'], bundle: true, write: false, format: 'esm' })
  const { planOf, evaluate } = await import(`data:text/javascript,${encodeURIComponent(text)}`)
  const random = stream(1)
  const pick = (...choices) => choices[random(choices.length)]
  const value = () => pick(null, false, true, 0, 1, -1.5, '', 'a', 'B', '1', [], [1], [null, 'a'])
  const field = () => pick('d.a', 'd.b', 'd.b.x', 'd.missing')
  const expression = (depth) => pick('', '', '', '', '!', 'NOT ') + (depth === 0 ? pick(field(), field(), JSON.stringify(value()))
    : pick('_', '(_)').replace('_', [expression(depth - 1), pick('==', '!=', '<', '<=', '>', '>=', 'IN', 'NOT IN', 'AND', 'OR', '&&', '||'), expression(random(depth))].join(' ')))
  await collection('random', Array.from({ length: 40 }, (_, i) => ({ _key: `k${i}`, a: value(), b: pick(value(), { x: value() }, undefined) })))
  const rows = await office.query`FOR d IN random RETURN d`
  let accepted = 0
  for (let i = 0; i < 150 * Number(process.env.OFFLINE_SEEDS ?? 1); i++) {
    const query = `FOR d IN random FILTER ${expression(random(4))} SORT ${field()} ${pick('', 'ASC', 'DESC')}, d._key ${pick('', 'LIMIT 7')} RETURN d`
    const plan = planOf({ query })
    if (!plan) continue
    accepted++
    assert.equal(keys(evaluate(plan, rows)), keys(await office.query(query)), query)
  }
  assert.ok(accepted > 50)
})

test('updates and replacements change only what the device has changed', async () => {
  const start = { n: 5, note: 'x', to: { floor: 1, bell: 'A' }, bid: { sum: 1, by: 'kim' } }
  const stored = await collection('merged', [{ _key: 'update', ...start }, { _key: 'replace', ...start }])
  const db = device()
  for (const method of ['update', 'replace']) {
    const document = await db.collection('merged').get(method)
    await stored.update(method, { n: 15, note: 'office', to: { floor: 2 }, bid: { sum: 2, by: 'lee' } })
    document.to.bell = 'B'
    document.bid.sum = 3
    await Promise.all([6, 7].map((n) => db.collection('merged')[method](method, { ...document, n })))
    const { n, note, to, bid } = await db.collection('merged').get(method)
    assert.deepEqual({ n, note, to, bid }, { n: 17, note: 'office', to: { floor: 2, bell: 'B' }, bid: { sum: 3, by: 'kim' } }, method)
  }
})

test('a form is compared with the revision that it copied, and a value of a refused write is sent again', async () => {
  const stored = await collection('forms', [{ _key: 'a', n: 5 }])
  const db = device()
  const forms = db.collection('forms')
  const form = await forms.get('a')
  await stored.update('a', { n: 8 })
  await forms.get('a')
  await db.call('add', { to: 'forms', key: 'a', n: 10 })
  await Promise.all([{ ...form, n: 6 }, { ...form, n: 6 }].map((patch) => forms.update('a', patch)))
  await Promise.all([{ state: 'done', n: 'no number' }, { state: 'done' }].map((patch) => forms.update('a', patch)))
  await db.queue.flush()
  const { n, state } = await stored.get('a')
  assert.deepEqual([n, state, db.queue.status.refused.length], [19, 'done', 1])
})

await planet.api('POST', '/regions', { name: 'eu', locations: ['fra'], outside: 'forward' })
for (const [name, placement] of Object.entries({ plain: undefined, sharded: { shardBy: 'owner', shards: 2 }, regional: { by: 'owner' } })) {
  test(`after a restart, an unseen edit in a ${name} collection stays or becomes a conflict`, async () => {
    const stored = office.collection(name)
    await stored.create({ placement, crdt: { n: { type: 'counter' } } })
    const key = {}
    for (const title of ['cached', 'removed', 'untouched', 'unknown', 'copied', 'retaken']) {
      key[title] = (await stored.insert({ title, owner: name === 'regional' ? 'eu:kim' : 'kim', n: 5, s: 'open' }))._key
    }
    const copy = await stored.get(key.copied)
    await stored.update(key.copied, { n: 15, s: 'office' })
    const storage = memoryStorage()
    let db = device({ storage })
    await watch(db.live(`FOR r IN ${name} FILTER r.title != 'unknown' RETURN r`), keys)
    await db.queue.flush()
    db.queue.close()
    for (const title of ['cached', 'removed', 'unknown']) await stored.update(key[title], { n: 15, s: 'office' })
    await stored.file(key.removed, 'photo').put('pixels')

    network = noNetwork
    for (const n of [6, 7]) {
      db.queue.close()
      db = device({ storage })
      await db.collection(name).update(key.cached, { n })
    }
    const reports = db.collection(name)
    assert.equal((await reports.get(key.removed)).n, 5)
    for (const text of ['first', 'later']) await reports.file(key.retaken, 'photo').put(text)
    await reports.removeMany([key.removed, key.untouched])
    await reports.update(key.unknown, { n: 6, notes: 'x' })
    await reports.update(key.copied, copy)
    network = realFetch
    await db.queue.flush()
    assert.deepEqual([db.queue.status.refused, (await stored.get(key.cached)).n], [[], 17])
    const { result } = await (placement ? office.inRegion(key.cached.split(':')[0]) : office).request('GET', '/conflicts', { query: { collection: name } })
    const lost = result.map(({ key, path, lost: { value } }) => [key, path, value._files ? [value.s, value._files.photo.size] : value.size ?? value])
    assert.deepEqual(lost.sort(), [[key.removed, '', ['office', 6]], [key.unknown, 'n', 15], [key.copied, 'n', 15], [key.copied, 's', 'office'],
      [key.retaken, '_files.photo', 5]].sort())
  })
}

test('a search hit counts as seen', async () => {
  const stored = await collection('hits', [{ _key: 'a', title: 'boiler', n: 5, s: 'open' }])
  await office.request('POST', '/index', { query: { collection: 'hits' }, body: { type: 'inverted', analyzer: 'text', fields: ['title'] } })
  const hits = device().collection('hits')
  const [hit] = await hits.search('boiler')
  await stored.update('a', { n: 15, s: 'office' })
  await hits.update('a', { ...hit, notes: 'x' })
  const { n, s, notes } = await hits.get('a')
  assert.deepEqual([n, s, notes], [15, 'office', 'x'])
})

test('a nested value of a refused write is sent again, without its neighbours', async () => {
  const stored = await collection('nested')
  const nested = device().collection('nested')
  for (const method of ['update', 'replace']) {
    await stored.insert({ _key: method, n: 1, to: { floor: 1, bell: 'A' } })
    await nested.get(method)
    await stored.update(method, { to: { floor: 2 } })
    const to = { floor: 1, bell: 'B' }
    await Promise.all([nested.update(method, { to }, { ifRev: (await stored.insert({}))._rev }), nested[method](method, { n: 1, to })])
    assert.deepEqual((await nested.get(method)).to, { floor: 2, bell: 'B' }, method)
  }
})

test('later writes follow a key that the server changes, and a cancelled write has no effect', async () => {
  const stored = office.collection('numbered')
  await stored.create({ keyOptions: { allowUserKeys: false } })
  const storage = memoryStorage()
  const db = device({ storage })
  const numbered = db.collection('numbered')
  const lengths = await watch(db.live`FOR d IN numbered RETURN d`, ({ length }) => length)
  network = noNetwork
  const { _key, _id } = await numbered.insert({})
  await Promise.all([numbered.update(_key, { self: _id }), numbered.file(_key, 'photo').put('pixels'), numbered.update(_key, { self: null })])
  await db.queue.cancel(4)
  network = realFetch
  await db.queue.flush()
  await device({ storage }).collection('numbered').update(_key, { late: true })
  await db.queue.flush()
  const [row] = await office.query`FOR d IN numbered RETURN d`
  assert.notEqual(row._key, _key)
  assert.deepEqual([row.self, row._files.photo.size, row.late, lengths, db.queue.status.refused.map(({ seq }) => seq)], [row._id, 6, true, [0, 1], [4]])
})

test('a list shows the changes of others while the device keeps writing', async () => {
  const stored = await collection('busy')
  const db = device()
  const states = await watch(db.live`FOR d IN busy SORT d._key RETURN d`, keys)
  network = async (url, request) => {
    if (entriesOf(url, request)) await db.collection('busy').increment({ _key: 'a', n: 1 })
    return realFetch(url, request)
  }
  await db.collection('busy').increment({ _key: 'a', n: 1 })
  await until(() => stored.get('a'))
  await stored.insert({ _key: 'b' })
  await until(() => states.at(-1) === 'ab')
})

test('refusals are undone, and kept with their content until the application takes them', async () => {
  const stored = await collection('refused', [{ _key: 'a', n: 1 }])
  const storage = memoryStorage()
  const db = device({ storage })
  const live = db.collection('refused').live('a')
  const states = await watch(live, ({ n }) => n)
  await live.optimistic((a) => ({ ...a, n: 0 }), () => db.call('add', { to: 'refused', key: 'a', n: -1 }))
  await db.collection('refused').file('missing', 'photo').put('pixels')
  await db.collection('refused').insert({ deep: JSON.parse('['.repeat(1200) + ']'.repeat(1200)) })
  const { _key } = await db.collection('refused').insert({})
  await db.collection('refused').file(_key, 'photo').put('first')
  await db.collection('refused').file(_key, 'photo').put('later')
  await db.queue.flush()
  assert.equal(await (await stored.file(_key, 'photo').get()).text(), 'later')
  await db.collection('refused').file(_key, 'photo').remove()
  assert.equal(await db.collection('refused').file(_key, 'photo').info(), undefined)
  assert.deepEqual(states, [1, 0, 1])
  const taken = []
  device({ storage, onRefused: (write) => taken.push(write) })
  await until(() => db.queue.status.refused.length === 0)
  assert.deepEqual(taken.map(({ error }) => error.status), [422, 404, 400])
  assert.ok(taken[0].error instanceof FunctionError)
  assert.deepEqual([taken[0].event.n, await taken[1].file.data.text()], [-1, 'pixels'])
})

test('an upload whose content the server no longer has is repeated in its place', async () => {
  await collection('photos', [{ _key: 'a' }])
  await office.request('PUT', '/functions/unfile', { body: { code: `export default (event, db) => { db.update('photos', 'a', { _files: { photo: null } }) }` } })
  const storage = memoryStorage()
  let db = device({ storage })
  // The server gets the id of content that it does not have, until the device uploads again.
  let uploads = 0
  const expiring = (url, request) => {
    if (request.method === 'PUT') uploads++
    return realFetch(url, entriesOf(url, request) && uploads < 2 ? { ...request, body: request.body.replace(/file-\w{8}/, 'file-00000000') } : request)
  }
  network = (url, request) => (entriesOf(url, request) ? noNetwork() : expiring(url, request))
  await db.collection('photos').file('a', 'photo').put('pixels')
  await until(() => db.queue.status.paused)
  await db.call('unfile')
  db.queue.close()
  network = expiring
  db = device({ storage, urls: planet.url(1) })
  await db.queue.flush()
  assert.deepEqual([uploads, await db.collection('photos').file('a', 'photo').info(), db.queue.status.refused], [2, undefined, []])
})

test('an upload whose source changes is sent from its stored copy, or refused alone', async (t) => {
  const stored = await collection('sources', [{ _key: 'copied' }, { _key: 'shared' }])
  const folder = mkdtempSync(join(tmpdir(), 'selvedge-source-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const copy = async ([key, value]) => [key, value instanceof Blob ? new Blob([await value.arrayBuffer()]) : value]
  const disk = memoryStorage()
  const storages = { copied: { get: disk.get, set: async (changes) => disk.set(await Promise.all(changes.map(copy))) }, shared: memoryStorage() }
  for (const [key, storage] of Object.entries(storages)) {
    const [db, source] = [device({ storage }), join(folder, key)]
    network = noNetwork
    writeFileSync(source, 'first')
    await db.collection('sources').file(key, 'photo').put(await openAsBlob(source))
    await db.collection('sources').file(key, 'bill').put('30 €', { type: 'text/plain' })
    writeFileSync(source, 'another one')
    network = realFetch
    await db.queue.flush()
    const { _files: { photo, bill } } = await stored.get(key)
    assert.deepEqual([photo?.size, db.queue.status.refused.map(({ error }) => error.code)], key === 'copied' ? [5, []] : [undefined, ['file-changed']])
    assert.equal(bill.type, 'text/plain; charset=utf-8')
  }
})

test('the repeat of a refused change of a counter or set counts, and that of an accepted one does not', async () => {
  const stored = office.collection('repeats')
  await stored.create({ crdt: { n: { type: 'counter' }, 'in.n': { type: 'counter' }, tags: { type: 'set' } } })
  const db = device()
  const repeats = db.collection('repeats')
  const change = { n: 6, in: { n: 2 }, tags: ['x'] }
  const { _rev: ifRev } = await stored.insert({})
  for (const first of ['refused', 'cancelled', 'accepted']) {
    await stored.insert({ _key: first, n: 5, in: { n: 1 }, tags: [] })
    await repeats.get(first)
    await stored.increment({ _key: first, n: 10 })
    network = noNetwork
    await repeats.update(first, change, first === 'refused' ? { ifRev } : {})
    if (first === 'cancelled') await db.queue.cancel(db.queue.status.pending[0].seq)
    await repeats.update(first, change)
    await repeats.update(first, change)
    network = realFetch
    await db.queue.flush()
    const { n, in: nested, tags } = await stored.get(first)
    assert.deepEqual({ n, in: nested, tags }, { ...change, n: 16 }, first)
  }
})

test("a bad token or another user's pauses the queue, and users share nothing", async () => {
  const stored = await collection('notes')
  await office.request('PUT', '/role/writer', { body: { collections: { notes: ['read', 'write'] } } })
  const [kim, lee] = await Promise.all(['kim', 'lee'].map((user) => office.ticket({ roles: ['writer'], attributes: { user } })))
  const storage = memoryStorage()
  let token = 'expired'
  const db = device({ storage, token: () => token })
  await db.collection('notes').insert({ _key: 'a' })
  await until(() => db.queue.status.paused?.status === 401)
  token = lee
  await until(() => db.queue.status.paused.code === 'wrong-user')
  await assert.rejects(db.live`RETURN LENGTH(notes)`[Symbol.asyncIterator]().next(), { code: 'wrong-user' })
  const other = device({ storage, user: 'lee', token: lee })
  assert.deepEqual([await watch(other.live`FOR n IN notes RETURN n`, keys), other.queue.status.pending], [[''], []])
  token = kim
  await db.queue.flush()
  assert.equal(await stored.count(), 1)
  await assert.rejects(device({ storage }).collection('notes').count(), { code: 'wrong-user' })
})

const contents = `${guide('live/offline.md').find(({ kind }) => kind === 'jsx').text}
  import { createRoot } from 'react-dom/client'
  import { connect } from '@selvedge-db/client'
  import { offline } from '@selvedge-db/client/offline'
  window.db = connect('${planet.url()}', { apiKey: '${planet.key}', offline: offline({ user: 'kim' }) })
  window.db.collection('tabs').live('a').subscribe(({ n }) => { document.title = n })
  createRoot(document.querySelector('div')).render(<Outbox db={window.db} />)`
const { outputFiles: [app] } = await build({ stdin: { contents, loader: 'jsx', resolveDir: client }, bundle: true, write: false, format: 'esm', jsx: 'automatic' })
const pages = await site({ 'app.js': app.text, 'app.html': '<!doctype html><title>app</title><div></div><script type="module" src="app.js"></script>' })
after(() => pages.close())

browserTest('tabs share one queue in IndexedDB', async ({ page, context, expect }) => {
  expect.errors(/ERR_|WebSocket/) // while it is offline
  const stored = await collection('tabs', [{ _key: 'a', n: 1 }])
  const tabs = [page, await context.newPage()]
  const show = (n, pending) => Promise.all(tabs.map((tab) => until(async () => await tab.title() === String(n) && tab.getByText(`${pending} to send`).count())))
  await Promise.all(tabs.map((tab) => tab.goto(`${pages.url}app.html`)))
  await show(1, 0)
  await context.route(`${planet.url()}/**`, (route) => route.abort())
  await Promise.all(tabs.map((tab) => tab.evaluate(() => window.db.collection('tabs').increment({ _key: 'a', n: 1 }))))
  await page.evaluate(() => Promise.all([window.db.collection('tabs').file('a', 'photo').put('pixels'), window.db.call('add', { n: -1 })]))
  await page.reload()
  await show(3, 4)
  await context.unroute(`${planet.url()}/**`)
  await page.evaluate(() => window.db.queue.flush())
  await show(3, 0)
  assert.deepEqual([(await stored.get('a')).n, await (await stored.file('a', 'photo').get()).text()], [3, 'pixels'])
  await tabs[1].getByRole('button', { name: 'negative' }).click()
  await page.getByRole('button').waitFor({ state: 'detached' })
})

test('a copy of a document leaves the later writes of its own device alone', async () => {
  const reports = await collection('reports', [...'abcd'].map((_key) => ({ _key, floor: 1, note: 'old' })))
  const db = device()
  const own = db.collection('reports')
  let rows
  db.live`FOR r IN reports SORT r._key RETURN r`.subscribe((result) => { rows = result })
  await until(() => rows)
  for (const [i, save] of ['update', 'replace', 'update', 'replace'].entries()) {
    const { _key: key } = rows[i]
    let form = rows[i]
    network = noNetwork
    await own.update(key, { note: 'new' })
    await own.file(key, 'photo').put('bytes')
    await until(() => rows[i]._files)
    if (i >= 2) form = rows[i] // it shows the pending upload
    if (i > 0) {
      network = realFetch
      await db.queue.flush()
      await until(() => rows[i]._files.photo.id)
    }
    await own[save](key, { ...form, floor: 2 })
    network = realFetch
    await db.queue.flush()
    const { floor, note, _files } = await reports.get(key)
    assert.deepEqual([key, floor, note, _files?.photo?.size, db.queue.status.refused], [key, 2, 'new', 5, []])
  }
})

/** withLateResults opens a live query whose connection delivers nothing after the first result. */
async function withLateResults(live) {
  const shown = {}
  network = async (url, request) => {
    const reply = await realFetch(url, request)
    if (!url.includes('/live')) return reply
    return new Response(reply.body.pipeThrough(new TransformStream({ transform(chunk, out) { if (!shown.row) out.enqueue(chunk) } })), reply)
  }
  live.subscribe((row) => { shown.row = row })
  await until(() => shown.row)
  return shown
}

/** withoutResults lets a device send its queue, but not reopen its live queries. */
const withoutResults = (url, request) => (url.includes('/live') ? noNetwork() : realFetch(url, request))

for (const save of ['update', 'replace']) {
  test(`a copy with a pending upload is saved by ${save} if the upload was confirmed before any result showed it`, async () => {
    const stored = await collection(`late_${save}`, [{ _key: 'a', floor: 1 }])
    const db = device()
    const own = db.collection(stored.collectionName)
    const shown = await withLateResults(own.live('a'))
    network = noNetwork
    await own.file('a', 'photo').put('bytes')
    const form = await until(() => shown.row._files && shown.row)
    network = withoutResults
    await db.queue.flush()
    await until(() => shown.row._files.photo.id)
    await own[save]('a', { ...form, floor: 2 })
    await db.queue.flush()
    const { floor, _files } = await stored.get('a')
    assert.deepEqual([floor, _files.photo.size, db.queue.status.refused.map(({ error }) => error.message)], [2, 5, []])
  })

  test(`a copy that was taken between a write and its reply is saved by ${save} without undoing the next write`, async () => {
    const stored = await collection(`between_${save}`, [{ _key: 'a', floor: 1, room: 1, note: 'old' }])
    const db = device()
    const own = db.collection(stored.collectionName)
    let row
    own.live('a').subscribe((result) => { row = result })
    const { _rev: first } = await until(() => row)
    network = (url, request) => (entriesOf(url, request) ? realFetch(url, request).then(noNetwork) : realFetch(url, request))
    await own.update('a', { note: 'sent' })
    const form = await until(() => !row._rev.startsWith(first) && row) // the result has the write, and the view applies it once more
    network = realFetch
    await db.queue.flush()
    await until(() => !row._rev.includes('~'))
    network = noNetwork
    await own.update('a', { note: 'later', room: 2 })
    await own[save]('a', { ...form, floor: 2 })
    network = realFetch
    await db.queue.flush()
    const { floor, note, room } = await stored.get('a')
    assert.deepEqual([floor, note, room, db.queue.status.refused], [2, 'later', 2, []])
  })
}

test('a copy from a list that lags behind a read leaves the edits of others alone', async () => {
  const stored = await collection('lagging', [{ _key: 'a', floor: 1, note: 'old' }])
  const db = device()
  const own = db.collection('lagging')
  const shown = await withLateResults(own.live('a'))
  await stored.update('a', { note: 'office' })
  await own.get('a')
  network = noNetwork
  await own.update('a', { floor: 2 })
  const form = await until(() => shown.row.floor === 2 && shown.row)
  await own.update('a', { ...form, floor: 3 })
  network = withoutResults
  await db.queue.flush()
  const { floor, note } = await stored.get('a')
  assert.deepEqual([floor, note], [3, 'office'])
})
