// The offline queue and cache against a stub of the server.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { connect, SelvedgeError } from '../dist/index.js'
import { memoryStorage, offline } from '../dist/offline.js'

/** setup returns a server that confirms all entries, a storage that counts its traffic, and a way to open clients. */
function setup(t, stored = []) {
  const server = { online: false, pin: 'first', caller: 'kim', urls: [], requests: [], others: [], rows: [], prefix: Infinity }
  t.mock.method(globalThis, 'fetch', async (url, { body }) => {
    if (!server.online) throw new TypeError('no network')
    if (url.includes('/live')) return new Response(`data: ${JSON.stringify({ result: server.rows })}\n\n`)
    if (!url.includes('/queue/')) return Response.json({ result: [server.others.push(server.requests.length)] })
    const { pin, entries = [] } = JSON.parse(body)
    if (pin) server.requests.push({ pin, entries })
    return Response.json({ pin: server.pin, caller: server.caller, fabric: url.includes(':2/') ? 'other' : server.fabric ?? 'own', urls: server.urls, results: entries.slice(0, server.prefix).map(({ seq }) => ({ seq })) })
  })
  const storage = {
    values: new Map(stored), traffic: 0, capacity: Infinity,
    get size() { return JSON.stringify([...this.values]).length },
    async get(keys) {
      const values = keys.map((key) => this.values.get(key))
      this.traffic += JSON.stringify(values).length
      return values
    },
    async set(changes) {
      this.traffic += JSON.stringify(changes).length
      const before = this.capacity < Infinity && new Map(this.values)
      for (const [key, value] of changes) this.values[value === undefined ? 'delete' : 'set'](key, value)
      if (!before || this.size <= this.capacity) return
      this.values = before
      throw new DOMException('full', 'QuotaExceededError')
    },
  }
  const open = (options, port = 1) => {
    const db = connect(`http://127.0.0.1:${port}`, { retries: 0, offline: offline({ user: 'kim', storage, ...options }) })
    t.after(() => db.queue.close())
    return db
  }
  return { server, storage, open, sent: () => server.requests.flatMap(({ entries }) => entries) }
}

async function first(live) {
  for await (const result of live) return result
}

test('a long queue costs the same for each write, and leaves its effect in the cache', async (t) => {
  const traffic = []
  for (const count of [1_000, 10_000]) {
    const { server, storage, open, sent } = setup(t)
    const db = open()
    Object.assign(server, { online: true, rows: [{ _id: 'c/a', _key: 'a', n: 0 }] })
    await first(db.collection('c').live('a'))
    server.online = false
    db.queue.subscribe(() => undefined)
    for (let i = 0; i < count; i++) await db.collection('c').increment({ _key: 'a', n: 1 })
    server.online = true
    await db.queue.flush()
    server.online = false
    assert.deepEqual([sent().length, server.requests.length, (await first(open().collection('c').live('a'))).n], [count, count / 1000, count])
    assert.ok(storage.values.size < 10)
    traffic.push(storage.traffic / count)
  }
  assert.ok(traffic[1] < 1.1 * traffic[0], String(traffic))
})

test('clients of one storage send each entry once, in order', async (t) => {
  const { server, open, sent } = setup(t)
  const storage = memoryStorage()
  const tabs = [open({ storage }), open({ storage })]
  server.online = true
  for (let i = 0; i < 300; i++) await tabs[i % 2].call('f', i)
  await tabs[0].queue.flush()
  assert.deepEqual(sent().map(({ event }) => event), [...Array(300).keys()])
})

test('a stored queue of format 1 is read, and its entries in doubt keep their pin', async (t) => {
  const { server, open } = setup(t, JSON.parse(readFileSync(new URL('offline-1.json', import.meta.url))))
  const db = open()
  assert.equal((await first(db.live('FOR d IN c RETURN d')))[0].n, 2)
  assert.equal(db.queue.status.refused[0].error.status, 403)
  Object.assign(server, { online: true, prefix: 1 })
  await db.queue.flush()
  assert.deepEqual(server.requests.map(({ pin, entries }) => `${pin} ${entries.map(({ seq }) => seq)}`), ['old 2,3', 'old 3', 'first 4'])
})

test('full storage fails the write, and the queue still drains', async (t) => {
  const { server, storage, open, sent } = setup(t)
  const db = open()
  await db.collection('c').insert({ _key: 'a', n: 1 })
  storage.capacity = storage.size
  await assert.rejects(db.collection('c').update('a', { n: 2 }), (error) => error instanceof SelvedgeError && error.code === 'storage-full')
  server.online = true
  await db.queue.flush()
  storage.capacity = Infinity
  await db.collection('c').update('a', { n: 2 })
  await db.queue.flush()
  assert.deepEqual(sent().map(({ writes }) => writes[0].document.n), [1, 2])
})

test('writes that cannot be queued do not overtake the queue', async (t) => {
  const { server, open } = setup(t)
  const db = open()
  await db.call('f')
  for (const write of [() => db.query`REMOVE 'a' IN c`, () => db.direct().call('f'), () => db.keyValues('k').set('a', 1), () => db.stream('s').publish(1),
    () => db.transaction(assert.fail), () => db.collection('c').insert({}, { returnNew: true }), () => db.direct().collection('c').file('a', 'f').put('x')]) {
    await assert.rejects(async () => write(), { code: 'queue-pending' }, String(write))
  }
  server.online = true
  await db.direct().call('f')
  assert.deepEqual(server.others, [1])
})

test('the cache keeps its size, and clear leaves nothing', async (t) => {
  const { server, storage, open } = setup(t)
  const [db, other] = [open({ cacheSize: 5_000 }), open()]
  Object.assign(server, { online: true, rows: ['x'.repeat(1_000)] })
  for (let i = 0; i < 20; i++) await first(db.live`RETURN ${i}`)
  server.online = false
  assert.deepEqual(await first(other.live`RETURN ${19}`), server.rows)
  assert.ok(storage.size < 6_000, `${storage.size}`)
  await db.collection('c').file('a', 'f').put('x')
  await db.queue.clear()
  await assert.rejects(other.call('f'), { code: 'queue-closed' })
  assert.equal(storage.values.size, 0)
})

test('a document that was created offline shows, and queries that are no simple lists stay as they are', async (t) => {
  const { server, open } = setup(t)
  const db = open()
  const queries = ['RETURN d.n', 'LIMIT 1, 2 RETURN d', 'FILTER d.n + 1 RETURN d', 'FILTER d.n -1 RETURN d', 'FILTER LENGTH(d) RETURN d', 'FILTER d.n != "\\"" RETURN d', 'FILTER (', '']
  server.online = true
  for (const query of queries) await first(db.live(`FOR d IN c ${query}`))
  server.online = false
  const { _key } = await db.collection('c').insert({ n: 1 })
  for (const query of queries) assert.deepEqual(await first(db.live(`FOR d IN c ${query}`)), [], query)
  assert.equal((await first(open().collection('c').live(_key))).n, 1)
})

test('an optimistic update stands only for its own writes', async (t) => {
  const { server, open } = setup(t)
  const db = open()
  const live = db.live`FOR d IN c RETURN d`
  server.online = true
  await new Promise((resolve) => { live.subscribe(resolve) })
  server.online = false
  await Promise.all([live.optimistic((rows) => [...rows, { _key: 'a' }], () => db.call('f')), db.collection('c').insert({ _key: 'b' })])
  assert.deepEqual((await first(open().live`FOR d IN c RETURN d`)).map(({ _key }) => _key), ['a', 'b'])
})

test('mistakes fail at the call', async (t) => {
  const { open } = setup(t)
  assert.throws(() => offline({}), /needs the option user/)
  assert.throws(() => open({ store: 1 }), /no option store/)
  assert.throws(() => connect('http://127.0.0.1:1', { offline: true }), /takes offline/)
  await assert.rejects(open({ storage: undefined }).call('f'), { code: 'storage-failed' })
  const db = open()
  await assert.rejects(db.call('f', new Set([1])), { code: 'not-encodable' })
  await assert.rejects(db.collection('c').remove(''), { status: 400 })
  for (const ifRev of ['', 'abc~1']) await assert.rejects(db.collection('c').remove('a', { ifRev }), /no revision yet/)
  assert.deepEqual(db.queue.status.pending, [])
})

test('only large last outcomes get an acknowledgement of their own', async (t) => {
  const { server, open } = setup(t)
  const db = open()
  for (const count of [1, 500, 1]) {
    server.online = false
    for (let i = 0; i < count; i++) await db.call('f')
    server.online = true
    await db.queue.flush()
    await new Promise((resolve) => { setImmediate(resolve) })
  }
  assert.deepEqual(server.requests.map(({ entries }) => entries.length), [1, 500, 0, 1])
})

/** paused resolves to the error that holds up a queue that has a network. */
const paused = (db) => new Promise((resolve) => { db.queue.subscribe(({ paused }) => { if (paused?.status) resolve(paused) }) })

test('a write for another installation is never sent to this one', { timeout: 5_000 }, async (t) => {
  const { server, open, sent } = setup(t)
  server.online = true
  const own = open()
  await own.call('f', 'own')
  await own.queue.flush()
  own.queue.close()
  const other = open({}, 2)
  await other.call('f', 'other')
  assert.match((await paused(other)).message, /another installation.*name/)
  other.queue.close()
  const db = open()
  assert.equal((await paused(db)).code, 'wrong-installation')
  await db.queue.cancel(2)
  await db.queue.flush()
  assert.deepEqual(sent().map(({ event, cancel }) => event ?? cancel), ['own', true])
})

test('a write for another location of the installation is sent', { timeout: 5_000 }, async (t) => {
  const { server, open, sent } = setup(t)
  const away = open({}, 3)
  await away.call('f')
  away.queue.close()
  Object.assign(server, { online: true, urls: ['http://127.0.0.1:3'] })
  await open().queue.flush()
  assert.equal(sent().length, 1)
})

test('a changed ticket without a user is reported, and the earlier one continues the queue', async (t) => {
  const { server, open } = setup(t)
  server.online = true
  const before = open()
  await before.query('RETURN 1')
  before.queue.close()
  server.caller = 'other roles'
  const db = open()
  await db.call('f')
  assert.match((await paused(db)).message, /ticket without the attribute user/)
  server.caller = 'kim'
  await db.queue.flush()
})

test('a page is told when another database has taken over its address, and then no longer shows the cache', { timeout: 5_000 }, async (t) => {
  const { server, open } = setup(t)
  const query = 'FOR d IN c RETURN d'
  Object.assign(server, { online: true, rows: [{ _id: 'c/a', _key: 'a' }] })
  const before = open()
  await first(before.live(query))
  await before.queue.flush()
  before.queue.close()
  server.fabric = 'new'
  const after = open()
  await assert.rejects(async () => { for await (const rows of after.live(query)) assert.equal(rows[0]._key, 'a') }, { code: 'wrong-installation' })
  after.queue.close()
  server.online = false
  await assert.rejects(open().collection('c').get('a'), { status: 0 })
})

test('a page shows neither the cached rows nor the pending writes of another installation', { timeout: 5_000 }, async (t) => {
  const { server, open } = setup(t)
  const list = (db) => first(db.live('FOR d IN c RETURN d')).then((rows) => rows.map(({ _key }) => _key))
  Object.assign(server, { online: true, rows: [{ _id: 'c/a', _key: 'a' }], urls: ['http://127.0.0.1:3'] })
  const own = open()
  await list(own)
  server.online = false
  await own.collection('c').insert({ _key: 'b' })
  own.queue.close()
  const other = open({}, 2)
  await assert.rejects(other.collection('c').get('a'), { status: 0 })
  await other.collection('c').insert({ _key: 'c' })
  assert.deepEqual(await list(other), ['c'])
  other.queue.close()
  assert.deepEqual(await list(open({}, 3)), ['a', 'b'])
})
