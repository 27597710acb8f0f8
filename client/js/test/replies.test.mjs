// Tests how the client interprets the replies of a mock server.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { c8ql, connect } from '../dist/index.js'

/**
 * serve answers requests until the test ends, and gives its URL.
 * @param {import('node:test').TestContext} t
 * @param {import('node:http').RequestListener} answer
 */
async function serve(t, answer) {
  const server = createServer(answer).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${server.address().port}`
}

for (const [errorCode, deadline, retryAfter, tries] of [
  ['home-unreachable', undefined, 0, 1], ['rights-unreachable', undefined, 0, 1], ['deputy-unreachable', undefined, 0, 1], ['home-unreachable', 60_000, 0, 2], ['overloaded', 1000, 1, 1],
]) {
  test(`${errorCode} with the deadline ${deadline} takes ${tries} tries`, async (t) => {
    const deadlines = []
    const url = await serve(t, (request, response) => {
      deadlines.push(parseInt(request.headers['selvedge-deadline']))
      response.writeHead(503, { 'Retry-After': retryAfter }).end(JSON.stringify({ error: true, errorNum: 30020, errorCode }))
    })
    await assert.rejects(connect(url, { deadline, retries: 1 }).collection('c').insert({}), { code: errorCode })
    assert.equal(deadlines.length, tries)
    if (tries > 1) assert.ok(deadlines[1] < deadline, 'a retry gets the rest of the deadline')
  })
}

test('only a line feed ends a line of an event', async (t) => {
  const data = { result: ['a\u2028event: error\u2029id: 9\u0085b'] }
  const url = await serve(t, (_, response) => response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write(`data: ${JSON.stringify(data)}\n\n`))
  for await (const rows of connect(url).live('RETURN 1', {}, { signal: AbortSignal.timeout(20_000) })) {
    assert.deepEqual(rows, data.result)
    return
  }
  assert.fail('the live query gave no result')
})

for (const regional of [false, true]) {
  test(`calls reach a member of their region, with regional: ${regional}`, async (t) => {
    const seen = { eu: [], us: [] }
    const refusal = { error: true, errorNum: 30153, errorCode: 'outside-region', region: 'eu' }
    const location = (own) => async (request, response) => {
      const body = (await request.toArray()).join('')
      if (request.url.endsWith('/regions')) {
        return response.end(JSON.stringify({ result: [{ name: 'eu', outside: 'refuse', urls: [eu] }, { name: 'us', member: true, urls: [us] }], placements: { c: { by: 'region' } } }))
      }
      seen[own].push(request.url + body)
      if (own === 'eu' && request.url.endsWith('old')) return response.writeHead(308, { Location: request.url.replace(/[^/]*$/, 'us:new') }).end()
      if (request.url.endsWith('new')) return response.writeHead(own === 'us' ? 200 : 421).end(JSON.stringify({ ...refusal, region: 'us' }))
      if (body.startsWith('[')) return response.end(JSON.stringify(JSON.parse(body).map((d) => (d.region === own ? { _key: `${own}:${d._key}` } : refusal))))
      return response.writeHead(own === 'eu' ? 200 : 421).end(JSON.stringify(own === 'eu' ? { result: [request.headers['selvedge-region']] } : refusal))
    }
    const eu = await serve(t, location('eu'))
    const us = await serve(t, location('us'))
    refusal.urls = [eu]
    assert.deepEqual(await connect(us, { regional }).inRegion('eu').callPublic('f'), { result: ['eu'] })
    const db = connect(us, { regional })
    const items = await db.collection('c').insertMany([{ _key: 'ana', region: 'eu' }, { _key: 'bob', region: 'us' }])
    assert.deepEqual(items, [{ _key: 'eu:ana' }, { _key: 'us:bob' }])
    assert.ok(await db.collection('c').get('eu:ana'))
    assert.ok(await db.batch([{ op: 'remove', collection: 'c', key: 'eu:ana' }]))
    assert.ok(await connect(us, { regional }).collection('c').get('eu:ana'))
    assert.ok(await connect(us, { regional }).collection('c').get('eu:old'))
    assert.deepEqual(await connect(us).inRegion('eu').query('RETURN "ana"'), ['eu'])
    assert.equal(new Set(seen.us.filter((text) => text.includes('ana'))).size, regional ? 0 : 2) // fetch itself repeats a request after a 421
    assert.equal([...seen.us, ...seen.eu].filter((text) => text.includes('bob')).length, 1)
  })
}

test('a live query follows one 421 to a member', async (t) => {
  const location = (own) => async (request, response) => {
    const body = (await request.toArray()).join('')
    if (request.url.endsWith('/regions')) return response.end(JSON.stringify({ result: [{ name: 'eu', outside: 'refuse', urls: [eu] }] }))
    if (own === 'eu' && body.includes('RETURN 1')) return response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('data: {"result":[1]}\n\n')
    return response.writeHead(421).end(JSON.stringify({ error: true, errorNum: 30153, errorCode: 'outside-region', region: 'eu' }))
  }
  const eu = await serve(t, location('eu'))
  const db = connect(await serve(t, location('us')))
  const first = async (query) => {
    for await (const rows of db.live(query, {}, { signal: AbortSignal.timeout(20_000) })) return rows
    return undefined
  }
  assert.deepEqual(await first('RETURN 1'), [1])
  await assert.rejects(first('RETURN 2'), { code: 'outside-region' })
})

test('a query has catch and finally, which share one reading of its rows', async (t) => {
  const batches = [{ result: [1], hasMore: true, id: '1' }, { result: [2], hasMore: false }]
  const db = connect(await serve(t, (request, response) => {
    const batch = request.url.includes('/cursor') && batches.shift()
    response.writeHead(batch ? 200 : 400).end(JSON.stringify(batch || { error: true, errorNum: 1501, errorCode: 'syntax' }))
  }))
  let ended = 0
  const cursor = db.query('FOR i IN 1..2 RETURN i')
  assert.deepEqual(await Promise.all([cursor.catch(assert.fail), cursor.finally(() => ended++), cursor]), [[1, 2], [1, 2], [1, 2]])
  assert.equal(await db.query('FOR').catch((error) => error.code), 'syntax')
  await assert.rejects(db.query('FOR').finally(() => ended++), { code: 'syntax' })
  assert.equal(ended, 2)
})

const failure = (errorNum) => ({ error: true, errorNum })

/** script serves replies of the form [status, body] in order, and repeats the last one. The status 0 breaks the connection. */
async function script(t, ...replies) {
  const requests = []
  const url = await serve(t, (request, response) => {
    const [status, body] = replies[Math.min(requests.push(request), replies.length) - 1]
    if (status === 0) response.destroy()
    else response.writeHead(status).end(typeof body === 'string' ? body : JSON.stringify(body))
  })
  return { url, requests }
}

test('a write stays in doubt until a retry decides it', async (t) => {
  for (const [status, number, inDoubt] of [[503, 30, true], [401, 11, true], [409, 1210, false]]) {
    const { url } = await script(t, [0], [status, failure(number)])
    await assert.rejects(connect(url, { retries: 1 }).collection('c').insert({}), { status, inDoubt })
  }
})

test('an item stays in doubt until a retry decides it', async (t) => {
  const items = (...numbers) => [202, numbers.map(failure)]
  for (const [first, second, want] of [
    [items(30004, 30004, 30), items(30, 1210, 30), [true, false, false]], [[0], items(30, 1210), [true, false]], [items(30), [0], [true]],
  ]) {
    const { url } = await script(t, first, second)
    const results = await connect(url, { retries: 1 }).collection('c').insertMany(want.map(() => ({})))
    assert.deepEqual(results.map((item) => item.inDoubt), want)
  }
})

test('each pull of a consumer gets the whole deadline', async (t) => {
  const { url, requests } = await script(t, [200, {}], [503, failure(30001)], [403, failure(11)])
  await assert.rejects(connect(url, { deadline: 5 }).stream('s').consume('a', assert.fail, { type: 'shared' }), { status: 403 })
  assert.deepEqual(requests.map(({ headers }) => headers['selvedge-deadline']), ['5ms', '5ms', '5ms'])
})

test('data cannot choose the collection of a query', async (t) => {
  const db = connect((await script(t, [500])).url)
  const data = { collectionName: 'secrets', create: true }
  assert.deepEqual(c8ql`${data} ${db.collection('c')} ${db.keyValues('k')} ${db.stream('s')}`.bindVars, { p1: data, '@p2': 'c', '@p3': 'k', '@p4': 's' })
})

test('an empty list of keys has no entries', async (t) => {
  const { url } = await script(t, [200, { result: [{ _key: 'a', value: 1 }] }])
  assert.deepEqual(await connect(url).keyValues('k').entries({ keys: [] }), [])
})

test('after the 502 of a proxy, reads fail over and a write stays with its location', async (t) => {
  const [down, up] = [await script(t, [502, 'Bad Gateway']), await script(t, [200, {}])]
  const collection = () => connect([down.url, up.url], { retries: 1 }).collection('c')
  const c = collection()
  await assert.rejects(c.insert({}), { status: 502, inDoubt: true })
  assert.deepEqual([down.requests.length, up.requests.length], [2, 0])
  assert.deepEqual([await c.insert({}), await collection().get('a')], [{}, {}])
})

test('followers outlast the 502 of a proxy, and end at that of a location', async (t) => {
  for (const follow of [(db) => db.live('RETURN 1'), (db) => db.stream('s').messages()]) {
    const { url } = await script(t, [502, 'Bad Gateway'], [502, failure(4)])
    await assert.rejects(follow(connect(url, { retries: 0 }))[Symbol.asyncIterator]().next(), { status: 502, number: 4 })
  }
})

test('a subscription of one location is not declared at another one', async (t) => {
  const [down, up] = [await script(t, [502, 'Bad Gateway'], [403, failure(11)]), await script(t, [404, failure(1203)])]
  await assert.rejects(connect([down.url, up.url]).stream('s').consume('a', assert.fail), { status: 403 })
  assert.equal(up.requests.length, 0)
})

test('concurrent calls share the renewal of a token', async (t) => {
  const url = await serve(t, (request, response) => response.writeHead(request.headers.authorization === 'bearer old' ? 401 : 200).end('{}'))
  let release
  const renewal = new Promise((resolve) => { release = resolve })
  let tokens = 0
  const db = connect(url, { token: () => (tokens++ === 0 ? 'old' : renewal) })
  const original = fetch
  let replies = 0
  t.mock.method(globalThis, 'fetch', (...given) => original(...given).finally(() => { if (++replies === 10) setImmediate(release, 'new') }))
  await Promise.all(Array.from({ length: 10 }, () => db.collection('c').get('a')))
  assert.equal(tokens, 2)
})

test('a call that cannot be encoded fails at once, and is not in doubt', async (t) => {
  const { url, requests } = await script(t, [200, {}])
  const db = connect(url, { retries: 1, apiKey: 'read.from.file\n' })
  const want = { name: 'SelvedgeError', status: 0, code: 'not-encodable', inDoubt: false }
  const toJSON = t.mock.fn(() => 1n)
  await assert.rejects(db.collection('c').insert({ toJSON }), want)
  for (const idempotencyKey of ['鍵', 'a\nb']) await assert.rejects(db.collection('c').insert({}, { idempotencyKey }), want)
  await assert.rejects(db.live`RETURN ${1n}`[Symbol.asyncIterator]().next(), want)
  assert.deepEqual([toJSON.mock.callCount(), requests.length], [1, 0])
  await db.collection('c').insert({}, { idempotencyKey: 'clé' })
})

test('a name or key cannot select another route', async (t) => {
  const { url, requests } = await script(t, [200, []])
  const db = connect(url)
  const want = { name: 'SelvedgeError', status: 400, inDoubt: false }
  for (const name of ['', '.', '..']) {
    await assert.rejects(db.collection('c').remove(name), want)
    await assert.rejects(db.collection('c').update(name, [{ _key: 'other' }]), want)
    await assert.rejects(db.keyValues(name).delete('a'), want)
  }
  await assert.rejects(db.keyValues('k').get('..'), { status: 405 })
  assert.equal(requests.length, 0)
  for (const key of ['...', '%2e', 'a/../b']) await db.collection('c').remove(key)
  await db.request('DELETE', '/collection/c/')
})

test('a value that JSON would empty is refused with its field', async (t) => {
  const bodies = []
  const db = connect(await serve(t, (request, response) => request.on('data', (body) => bodies.push(String(body))).on('end', () => response.end('{}'))))
  const writes = [(v) => db.collection('c').insert(v), (v) => db.keyValues('c').set('k', v), (v) => db.stream('s').publish(v), async (v) => db.query('RETURN @a', v)]
  for (const b of [new ArrayBuffer(2), new Blob(['x']), new Set([1]), new Map([[1, 2]]), Promise.resolve(1), /x/, new Error('x'), new Headers({ a: 'b' })]) {
    for (const write of writes) await assert.rejects(write({ a: [{}, { b }] }), { code: 'not-encodable', message: /a\[1\]\.b has the type/ })
  }
  await db.collection('c').insert({ a: [{}, [], Object.create(null), new Date(0)] })
  assert.deepEqual(bodies, ['{"a":[{},[],{},"1970-01-01T00:00:00.000Z"]}'])
})

test('runBatched repeats its request until the query is done', async (t) => {
  let scanned = 0
  const url = await serve(t, (request, response) => {
    if (request.url?.endsWith('/query/batched')) scanned++
    response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify({ state: scanned < 3 ? 'running' : 'done', scanned }))
  })
  /** @type {number[]} */
  const seen = []
  const last = await connect(url).runBatched('a', c8ql`FOR d IN c REMOVE d IN c`, { onProgress: (p) => seen.push(p.scanned) })
  assert.deepEqual([last.state, seen], ['done', [1, 2, 3]])
})
