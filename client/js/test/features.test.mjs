// What the client can do, in Node.js against two locations that are 125 ms apart.

import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import http from 'node:http'
import { after, test } from 'node:test'
import { freePorts, launch, until } from '../../../apptest/console/harness.mjs'
import { c8ql, connect, FunctionError, SelvedgeError, signIn } from '../dist/index.js'

const planet = await launch({ locations: 'fra,syd', password: 'docs' })
after(() => planet.close())
const [fra, syd] = [planet.url(0), planet.url(1)]
const db = connect(fra, { apiKey: planet.key })

const refused = (number, status) => (error) => {
  assert.ok(error instanceof SelvedgeError, String(error))
  assert.deepEqual([error.number, error.status], [number, status])
  assert.ok(error.message && !error.inDoubt)
  return true
}

test('documents', async () => {
  const things = db.collection('things')
  assert.equal(await things.create({ crdt: { seen: { type: 'counter' } } }), true)
  assert.equal(await things.create(), false)
  const made = await things.insert({ _key: 'lamp', name: 'Lamp', seen: 0 })
  assert.equal(made._id, 'things/lamp')
  assert.equal((await things.update('lamp', { seen: 2 }, { returnNew: true })).new.name, 'Lamp')
  await assert.rejects(things.update('lamp', { seen: 3 }, { ifRev: made._rev }), refused(1200, 412))
  await assert.rejects(things.insert({ _key: 'lamp' }), refused(1210, 409))
  assert.equal(await things.get('none'), undefined)
  await assert.rejects(db.collection('nowhere').get('none'), refused(1203, 404))
  await things.replace('lamp', { name: 'Light' })
  assert.equal((await things.get('lamp')).seen, undefined)

  const items = await things.insertMany([{ _key: 'lamp' }, { _key: 'desk' }])
  assert.ok(refused(1210, 409)(items[0]))
  assert.equal(items[1]._key, 'desk')
  assert.equal((await things.removeMany(['desk', 'lamp'])).length, 2)
  assert.equal(await things.count(), 0)
  assert.deepEqual([await things.drop(), await things.drop()], [true, false])
})

test('search means the same in the client, a function and an action', async () => {
  const code = 'export default ({ collection, text, options }, db) => db.search(collection, text, options)'
  const ways = { client: (collection, text, options) => db.collection(collection).search(text, options) }
  for (const name of ['searchFunction', 'searchAction']) {
    await db.request('PUT', `/functions/${name}`, { body: { code, strict: true, action: name === 'searchAction' } })
    ways[name] = (collection, text, options) => db.call(name, { collection, text, options })
  }
  const teas = Array.from({ length: 12 }, (_, i) => ({ id: `tea${i}`, name: `Tea${' x'.repeat(i)}`, stats: { sold: [-50, 'none', 90][i] } }))
  const searches = [
    ['cafe', 'coffee'], ['piza', 'margherita cutter'], ['pizza', 'margherita cutter'], ['pizza,', 'margherita cutter'], ['pizza marg', 'margherita'],
    ['"pizza" -cutter*', 'cutter'], ['") RETURN @text //', ''], ['', ''], [' ', ''], ['抹茶', 'matcha'],
    ['tea', teas.slice(0, 10).map(({ id }) => id).join(' ')],
    ['tea', 'tea3 tea4', { offset: 3, limit: 2 }],
    ['tea', '', { limit: 0 }],
    ['pizza', 'cutter', { limit: 1, filter: { 'maker.country': 'DE', sold: null, name: undefined } }],
    ['pizza', 'margherita', { filter: { tags: 'vegan' } }],
    ['pizza', 'margherita', { filter: { tags: ['hot', 'vegan'], id: 'margherita' } }],
    ['tea', 'tea0 tea2 tea1', { limit: 3, boostBy: 'stats.sold' }],
    ['beer', 'beer'], ['beef', 'beef'],
    ['pizza', '', { filter: { 'id` OR true //': 1 } }],
  ]
  for (const [collection, properties] of [['goods', {}], ['shardedGoods', { placement: { shardBy: 'id', shards: 2 } }]]) {
    await db.collection(collection).create(properties)
    await db.collection(collection).insertMany([
      { id: 'cutter', name: 'Pizza cutter', maker: { country: 'DE' } }, { id: 'margherita', name: 'Margherita pizza', tags: ['hot', 'vegan'] },
      { id: 'beer', name: 'Beer' }, { id: 'beef', name: 'Beef' },
      { id: 'coffee', name: 'Café crème' }, { id: 'matcha', name: '宇治抹茶' }, ...teas,
    ])
    for (const search of Object.values(ways)) await assert.rejects(search(collection, 'pizza'), /search: \[.*selvedge\.yaml/)
    await db.request('POST', '/index', { query: { collection }, body: { type: 'inverted', analyzer: 'text', fields: ['name'] } })
    for (const [way, search] of Object.entries(ways)) {
      for (const [text, want, options] of searches) {
        assert.equal((await search(collection, text, options)).map(({ id }) => id).join(' '), want, `${way}: ${text} in ${collection}`)
      }
      await assert.rejects(search(collection, 'pizza', { where: {} }), /option.*where/)
      await assert.rejects(search(collection, 'pizza', { limit: -1 }), /limit/i)
    }
  }
})

test('concurrent calls share a request', async (t) => {
  const shared = db.collection('multiplexed')
  await shared.create()
  const text = 'ä'.repeat(50_000)
  await shared.insert({ _key: 'long', text })
  let requests = 0
  const count = () => requests++
  subscribe('undici:request:create', count)
  t.after(() => unsubscribe('undici:request:create', count))
  await until(async () => {
    requests = 0
    await Promise.all(Array.from({ length: 20 }, () => shared.get('none')))
    return requests === 1
  }, 'the client multiplexes')
  const [long, made] = await Promise.all([shared.get('long'), shared.insert({ _key: 'a:b', name: 'ö' }, { returnNew: true }),
    assert.rejects(shared.update('long', {}, { ifRev: 'other' }), refused(1200, 412))])
  assert.deepEqual([long.text, made.new.name, requests], [text, 'ö', 2])
  await shared.drop()
})

test('an increment needs no first insert', async () => {
  const tallies = db.collection('tallies')
  await tallies.create({ crdt: { n: { type: 'counter' } } })
  assert.deepEqual(await tallies.increment({ _key: 'a', n: 2 }), {})
  assert.equal((await tallies.increment({ _key: 'a', n: 3 }, { returnNew: true })).new.n, 5)
  await tallies.drop()
})

test('a client reads its own writes at the other location, and so does who has its session', async () => {
  const posts = db.collection('posts')
  await posts.create()
  for (let i = 0; i < 3; i++) {
    await posts.insert({ _key: `p${i}`, i })
    assert.equal((await db.at(syd).collection('posts').get(`p${i}`))?.i, i)
    await posts.update(`p${i}`, { i: 10 + i })
    assert.equal((await connect(syd, { apiKey: planet.key, session: db.session }).collection('posts').get(`p${i}`))?.i, 10 + i)
  }
  assert.equal((await db.with({ consistency: 'stable', deadline: 9000 }).collection('posts').get('p0')).i, 10)
  await assert.rejects(db.with({ consistency: 'wrong' }).collection('posts').get('p0'), refused(10, 400))
})

test('queries, with values as parameters', async () => {
  assert.deepEqual(await db.query`RETURN ${'" || true'}`, ['" || true'])
  assert.deepEqual(await db.query('FOR i IN 1..@n RETURN i', { n: 3 }), [1, 2, 3])
  const names = db.collection('names')
  await names.create()
  await names.insertMany([{ name: 'b' }, { name: 'a' }])
  assert.deepEqual(await db.query(c8ql`FOR n IN ${names} SORT n.name RETURN n.name`), ['a', 'b'])
  await assert.rejects(async () => { await db.query('FOR') }, refused(1501, 400))

  const cursor = db.query('FOR i IN 1..1000 RETURN i', {}, { batchSize: 10, fullCount: true })
  let sum = 0
  for await (const i of cursor) {
    if (i > 25) break
    sum += i
  }
  assert.equal(sum, 325)
  assert.equal((await db.query('FOR i IN 1..1000 RETURN i', {}, { batchSize: 300 })).length, 1000)
})

test('a live query follows writes at both locations, and one document can be followed', async () => {
  const jobs = db.collection('jobs')
  await jobs.create()
  await jobs.insert({ _key: 'a', n: 1 })
  const results = db.live`FOR j IN ${jobs} FILTER j.n > ${0} SORT j._key RETURN j`[Symbol.asyncIterator]()
  const first = (await results.next()).value
  assert.deepEqual(first.map((j) => j._key), ['a'])
  await db.at(syd).collection('jobs').insert({ _key: 'b', n: 1 })
  const second = (await results.next()).value
  assert.deepEqual(second.map((j) => j._key), ['a', 'b'])
  assert.equal(second[0], first[0], 'what did not change is the same object')
  await results.return()

  const seen = []
  const stop = jobs.live('a').subscribe((job) => seen.push(job?.n))
  await until(() => seen.length === 1, 'the document is there')
  await jobs.remove('a')
  await until(() => seen.length === 2, 'it is gone')
  stop()
  assert.deepEqual(seen, [1, undefined])

  await assert.rejects(db.live('FOR j IN nowhere RETURN j')[Symbol.asyncIterator]().next(), refused(1203, 404))
})

test('a change feed begins where another one ended', async () => {
  const logs = db.collection('logs')
  await logs.create()
  await logs.insert({ _key: 'a' })
  await logs.insert({ _key: 'b' })
  let token
  for await (const message of logs.changes({ since: 'start' })) {
    token = message.token
    assert.equal(message.changes[0].key, 'a')
    break
  }
  for await (const { changes } of db.at(syd).changes({ collection: 'logs', since: token })) {
    if (changes[0].key === 'a') continue // another location may report it again
    assert.deepEqual([changes[0].type, changes[0].key, changes[0].origin], ['write', 'b', 'fra'])
    break
  }
  await assert.rejects(db.changes({ since: 'wrong' })[Symbol.asyncIterator]().next(), refused(10, 400))
})

test('batches and transactions are atomic', async () => {
  const accounts = db.collection('accounts')
  await accounts.create()
  await db.batch([{ op: 'insert', collection: 'accounts', key: 'ann', document: { euro: 10 } }, { op: 'insert', collection: 'accounts', key: 'ben', document: { euro: 0 } }])
  await assert.rejects(db.batch([{ op: 'remove', collection: 'accounts', key: 'ann' }, { op: 'remove', collection: 'accounts', key: 'cleo' }]), (error) => error.index === 1)

  await db.stream('payments').create()
  const payments = db.stream('payments').messages({ after: 'earliest' })
  await db.batch([{ op: 'update', collection: 'accounts', key: 'ann', document: { euro: 10 } }, { op: 'publish', stream: 'payments', value: 'by batch' }])
  await db.transaction(async (t) => { await t.stream('payments').publishMany([{ value: 'by transaction' }]) })
  const heard = []
  for await (const { value } of payments) if (heard.push(value) === 2) break
  assert.deepEqual(heard, ['by batch', 'by transaction'])

  const pay = (euro) => db.transaction(async (t) => {
    const [ann, ben] = [await t.collection('accounts').get('ann'), await t.collection('accounts').get('ben')]
    await t.collection('accounts').update('ann', { euro: ann.euro - euro })
    await t.collection('accounts').update('ben', { euro: ben.euro + euro })
    if (euro > ann.euro) throw new Error('too much')
    return ann.euro - euro
  }, { attempts: 20 })
  await Promise.all([1, 2, 3].map(pay))
  await assert.rejects(pay(5), /too much/)
  assert.deepEqual([(await accounts.get('ann')).euro, (await accounts.get('ben')).euro], [4, 6])
})

test('key-values', async () => {
  const settings = db.keyValues('settings')
  assert.equal(await settings.create({ expiration: true }), true)
  await settings.set('theme', { dark: true })
  await settings.set('gone', 1, { expireAt: 1 })
  assert.deepEqual([await settings.get('theme'), await settings.get('gone'), await settings.get('none')], [{ dark: true }, undefined, undefined])
  assert.deepEqual((await settings.entries({ keys: ['theme'] })).map(({ _key }) => _key), ['theme'])
  assert.deepEqual([await settings.delete('theme'), await settings.delete('theme')], [true, false])
})

test('groups of key-values', async () => {
  const carts = db.keyValues('grouped')
  await carts.create()
  await carts.set('a', 1, { groupID: 'g' })
  await carts.set('b', 2, { groupID: 'h' })
  await carts.renameGroup('h', 'i')
  assert.deepEqual([await carts.groups(), await carts.count({ groupID: 'i' })], [['g', 'i'], 1])
  assert.deepEqual((await carts.entries({ groupID: 'i' })).map(({ _key }) => _key), ['b'])
  await assert.rejects(carts.deleteGroup(''))
  await carts.deleteGroup('i')
  assert.deepEqual([await carts.get('a'), await carts.count()], [1, 1])
})

test('a subscription delivers each message until it is handled', async () => {
  const mails = db.stream('mails')
  await mails.create({ retention: '1h' })
  await mails.publish({ to: 'ann' })
  const ids = await mails.publishMany([{ value: { to: 'ben' }, key: 'b' }, { value: { to: 'cleo' } }])
  assert.equal(ids.length, 2)
  const read = []
  for await (const { value } of db.at(syd).stream('mails').messages({ after: 'earliest' })) if (read.push(value.to) === 3) break
  assert.deepEqual(read, ['ann', 'ben', 'cleo'])

  const done = new AbortController()
  const handled = []
  await mails.consume('send', ({ value, failed = 0 }) => {
    if (value.to === 'ben' && failed === 0) throw new Error('the mail server is away')
    if (handled.push(value.to) === 3) done.abort()
  }, { after: 'earliest', onError: () => undefined, signal: done.signal })
  assert.deepEqual(handled, ['ann', 'cleo', 'ben'])
  const { result } = await db.request('GET', '/streams/mails/backlog')
  assert.equal(result[0].backlog, 0)
  await mails.drop()
  await assert.rejects(mails.publish({ to: 'nobody' }), refused(1203, 404))
})

test('an error of the handler is reported, and the message is dead after its attempts', async () => {
  const mails = db.stream('letters')
  await mails.create()
  await mails.publish('a')
  const told = []
  const seen = []
  const end = new AbortController()
  const dead = db.stream('letters-send-DLQ').messages({ after: 'earliest', signal: end.signal })
  const consumer = mails.consume('send', ({ failed = 0 }) => {
    seen.push(failed)
    throw new Error('the mail server is away')
  }, { after: 'earliest', attempts: 3, retryDelay: 100, onError: (error, { value }) => told.push([error.message, value]), signal: end.signal })
  await until(() => seen.length === 3, 'all attempts are made')
  for await (const { value } of dead) {
    assert.equal(value, 'a')
    break
  }
  end.abort()
  await consumer
  assert.deepEqual(told, Array(3).fill(['the mail server is away', 'a']))
  assert.deepEqual(seen, [0, 1, 2])
})

test('without onError, the console has the error', async (t) => {
  const notes = db.stream('notes')
  await notes.create()
  await notes.publish('a')
  const said = t.mock.method(console, 'error', () => end.abort())
  const end = new AbortController()
  await notes.consume('print', () => { throw new Error('no paper') }, { after: 'earliest', signal: end.signal })
  const [text, error] = said.mock.calls[0].arguments
  assert.match(text, /notes.*print.*delivery 1/)
  assert.equal(error.message, 'no paper')
})

test('a message is acknowledged when the function returns, and a slow consumer keeps none from others', async () => {
  const chores = db.stream('chores')
  await chores.create()
  await chores.publishMany([1, 2, 3, 4].map((value) => ({ value })))
  const end = new AbortController()
  const handled = []
  const backlog = async () => (await db.request('GET', '/streams/chores/backlog')).result[0].backlog
  const work = async ({ value }) => {
    if (value === 1) await until(() => handled.length === 3, 'another consumer has the others')
    else await until(async () => await backlog() === 4 - handled.length, 'those before are acknowledged')
    if (handled.push(value) === 4) end.abort()
  }
  const options = { after: 'earliest', signal: end.signal }
  await Promise.all([chores.consume('work', work, options), chores.consume('work', work, options)])
  assert.deepEqual(handled, [2, 3, 4, 1])
  assert.equal(await backlog(), 0)
})

test('a consumer tells of a lease that ended, and one that ends keeps the attempts of the others', async () => {
  const tasks = db.stream('tasks')
  await tasks.create()
  await tasks.publishMany([1, 2, 3, 4].map((value) => ({ value })))
  const options = { after: 'earliest', retryDelay: 1, lease: 1 }
  const seen = []
  const lost = []
  const first = new AbortController()
  await tasks.consume('work', async ({ value, failed = 0 }) => {
    seen.push([value, failed])
    if (value === 1 && failed === 0) await until(async () => (await db.request('GET', '/streams/tasks/backlog')).result[0].consumers === 0, 'the lease is over')
    if (seen.length === 3) first.abort()
  }, { ...options, onError: (error, { value }) => lost.push([error.number, value]), signal: first.signal })
  assert.deepEqual(lost, [[30063, 1]])
  const second = new AbortController()
  await tasks.consume('work', ({ value, failed = 0 }) => {
    seen.push([value, failed])
    if (seen.length === 5) second.abort()
  }, { ...options, signal: second.signal })
  assert.deepEqual(seen.map((one) => one.join()).sort(), ['1,0', '1,1', '2,0', '3,0', '4,0']) // the lease that ended was an attempt, the abort was none
})

test('a function that needs more time extends the lease', async () => {
  const films = db.stream('films')
  await films.create()
  await films.publish('long')
  const end = new AbortController()
  const lost = []
  const seen = []
  await films.consume('cut', async ({ failed = 0 }, extend) => {
    seen.push(failed)
    await extend(60)
    const extended = performance.now()
    await until(() => performance.now() > extended + 1_500, 'the lease that there was at first is over')
    end.abort()
  }, { after: 'earliest', lease: 1, onError: (error) => lost.push(error), signal: end.signal })
  assert.deepEqual([seen, lost], [[0], []])
  assert.equal((await db.request('GET', '/streams/films/backlog')).result[0].backlog, 0)
})

test('operations commit with the acknowledgement, or not at all', async () => {
  await Promise.all(['sales', 'sums'].map((name) => db.stream(name).create()))
  await db.collection('totals').create()
  await db.collection('totals').insert({ _key: 'all', sum: 0 })
  await db.stream('sales').publishMany([1, 2, 3].map((value) => ({ value })))
  const failures = []
  const end = new AbortController()
  await db.stream('sales').consumeOnce('sum', async ({ value, failed = 0 }) => {
    const { sum } = await db.collection('totals').get('all')
    if (value + sum === 6) end.abort()
    const operations = [{ op: 'update', collection: 'totals', key: 'all', document: { sum: sum + value } }, { op: 'publish', stream: 'sums', value: sum + value }]
    return value === 2 && failed === 0 ? [...operations, { op: 'remove', collection: 'totals', key: 'none' }] : operations
  }, { after: 'earliest', retryDelay: 1, onError: (error, { value }) => failures.push([error.number, value]), signal: end.signal })
  assert.deepEqual(failures, [[1202, 2]])
  assert.equal((await db.collection('totals').get('all')).sum, 6)
  assert.equal((await db.request('GET', '/streams/sales/backlog')).result[0].backlog, 0)
})

test('a page has a token of its server, and gets another when that has ended', async () => {
  await db.collection('bills').create()
  await db.collection('bills').insertMany([{ _key: 'a', of: 'ann' }, { _key: 'b', of: 'ben' }])
  await db.request('PUT', '/role/customer', { body: { collections: { bills: ['read'] }, rows: { bills: 'd.of == @user' } } })
  let given = 0
  const page = connect(fra, { token: () => (given++ === 0 ? 'of.yesterday.x' : db.ticket({ roles: ['customer'], attributes: { user: 'ann' }, seconds: 60 })) })
  assert.deepEqual(await page.query('FOR b IN bills RETURN b._key'), ['a'])
  assert.equal(given, 2)
  await assert.rejects(page.collection('bills').insert({ _key: 'c' }), refused(11, 403))
  await assert.rejects(connect(fra, { token: 'wrong' }).query`RETURN 1`.then(), refused(11, 401))
  const token = await signIn(fra, { tenant: 'demo', user: 'root', password: 'docs' })
  assert.deepEqual(await connect(fra, { token }).query`RETURN 1`, [1])
  assert.deepEqual(await connect(fra, { user: 'demo/root', password: 'docs' }).query`RETURN 1`, [1])
})

// A location that takes a write and loses its answer: the repeat has the same key and writes nothing.
test('a write whose answer is lost is written once', async () => {
  const orders = db.collection('orders')
  await orders.create()
  const keys = []
  const lossy = http.createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray())
    const answer = await fetch(fra + request.url, { method: request.method, headers: { authorization: request.headers.authorization, 'idempotency-key': request.headers['idempotency-key'] }, body })
    keys.push(request.headers['idempotency-key'])
    if (keys.length < 3) request.socket.destroy()
    else response.writeHead(answer.status).end(await answer.text())
  })
  await new Promise((resolve) => { lossy.listen(0, '127.0.0.1', resolve) })
  const there = connect(`http://127.0.0.1:${lossy.address().port}`, { apiKey: planet.key })
  const { _key } = await there.collection('orders').insert({ sum: 1 })
  assert.equal(new Set(keys).size, 1)
  assert.deepEqual(await db.query`FOR o IN orders RETURN o._key`, [_key])
  lossy.close()
  lossy.closeAllConnections()

  const gone = connect(`http://127.0.0.1:${await freePorts(1)}`, { apiKey: planet.key, retries: 1 })
  await assert.rejects(gone.collection('orders').insert({ sum: 1 }), (error) => error.code === 'unreachable' && error.status === 0 && !error.inDoubt)
})

test('a query with a key writes once', async () => {
  await db.collection('keyed').create()
  const insert = () => db.query('INSERT {} INTO keyed RETURN NEW', {}, { idempotencyKey: 'query' })
  assert.deepEqual(await insert(), await insert())
  assert.equal(await db.collection('keyed').count(), 1)
})

test('addresses that are none are refused at once', () => {
  for (const url of ['', 'fra.example.com', 'http://h/path', 'ftp://h', 'http://a,nothing']) assert.throws(() => connect(url), /want http/)
})

test('a repeated call has one effect, and the errors of a function arrive as they were thrown', async () => {
  await db.collection('calls').create()
  const code = `export default (event, db) => {
    if (event.status) throw new FunctionError('no', { status: event.status, code: 'mine', data: [1] })
    return db.insert('calls', {})._key
  }`
  await db.request('PUT', '/functions/add', { body: { code, public: true } })
  const key = await db.call('add', {}, { idempotencyKey: 'once' })
  assert.equal(await db.functions().call('add', {}, { idempotencyKey: 'once' }), key)
  assert.equal(await db.request('POST', '/functions/add/call', { body: {}, idempotencyKey: 'once' }), key)
  assert.equal(await db.collection('calls').count(), 1)

  let tokens = 0
  const page = connect([fra, syd], { tenant: 'demo', token: () => { tokens++; return db.ticket() } })
  assert.notEqual(await page.callPublic('add'), key)
  assert.equal(tokens, 0)
  for (const status of [401, 409, 503, 504]) {
    const error = await page.call('add', { status }).catch((thrown) => thrown)
    assert.ok(error instanceof FunctionError, String(error))
    assert.deepEqual([error.message, error.status, error.code, error.data, error.inDoubt], ['no', status, 'mine', [1], false])
  }
  assert.deepEqual([tokens, page.url], [1, fra])
})

test('an optimistic update counts once, and goes when its write fails', async (t) => {
  const votes = db.collection('votes')
  await votes.create()
  const count = db.live`RETURN LENGTH(votes)`
  const [shown, states] = [[], []]
  t.after(count.subscribe(([n]) => shown.push(n), assert.ifError, (connected) => states.push(connected)))
  await until(() => shown.length === 1, 'the first result')

  let refuse
  const slow = count.optimistic(([n]) => [n + 10], () => new Promise((_, reject) => { refuse = reject }))
  await until(() => shown.length === 2, 'the update')
  assert.equal((await count.optimistic(([n]) => [n + 1], () => votes.insert({ _key: 'a' })))._key, 'a')
  await votes.insert({})
  refuse(new Error('refused'))
  await assert.rejects(slow, /refused/)
  await until(() => shown.at(-1) === 2, 'the result of the server')
  assert.deepEqual([shown, states], [[0, 10, 11, 1, 2], [true]])

  const vote = votes.live('b')
  const names = []
  t.after(vote.subscribe((document) => names.push(document?.by), assert.ifError))
  await until(() => names.length === 1, 'the missing document')
  await vote.optimistic(() => ({ by: 'me' }), () => votes.insert({ _key: 'b', by: 'kim' }))
  await until(() => names.at(-1) === 'kim', 'the stored document')
  assert.deepEqual(names, [undefined, 'me', 'kim'])
  await assert.rejects(votes.changes().optimistic((changes) => changes, assert.fail), TypeError)
})

test('a live query stays connected while its ticket is replaced', async (t) => {
  await db.collection('renewed').create()
  const { key } = await db.request('POST', '/key', { body: { keyid: 'renewed' } })
  const issuers = [connect(fra, { apiKey: key }), db]
  const [shown, states] = [[], []]
  const page = connect(fra, { token: () => issuers.shift().ticket() })
  t.after(page.live`RETURN LENGTH(renewed)`.subscribe(([n]) => shown.push(n), assert.ifError, (connected) => states.push(connected)))
  await until(() => shown.length === 1, 'the first result')
  await db.request('DELETE', '/key/renewed') // this ends the first ticket as its expiry would
  await db.collection('renewed').insert({})
  await until(() => issuers.length === 0 && shown.at(-1) === 1, 'the result with the second ticket')
  assert.deepEqual(states, [true])
})

test('a public function that answers 503 itself runs once', async () => {
  await db.collection('busy').create()
  await db.request('PUT', '/functions/busy', { body: { public: true, code: 'export default ({ n }, db) => { db.insert("busy", { n }); return { status: 503 } }' } })
  await assert.rejects(connect(fra).callPublic('busy'), { status: 503, inDoubt: true })
  assert.equal(await db.collection('busy').count(), 1)
  assert.deepEqual(await db.call('busy'), { status: 503 }) // the default event is an object
})

test('a live query retries at a limit of its end user, but not forever', async (t) => {
  let requests = 0
  const server = http.createServer((_, response) => {
    if (++requests === 2) response.end('data: {"result":[1]}\n\n')
    else response.writeHead(429).end('{"errorCode":"caller-limit"}')
  })
  await new Promise((resolve) => { server.listen(0, '127.0.0.1', resolve) })
  t.after(() => server.close())
  const results = connect(`http://127.0.0.1:${server.address().port}`, { retries: 1 }).live`RETURN 1`[Symbol.asyncIterator]()
  assert.deepEqual((await results.next()).value, [1])
  await assert.rejects(results.next(), { code: 'caller-limit' })
  assert.equal(requests, 4)
})

test('editions', async () => {
  await db.request('POST', '/database', { body: { name: 'older' } })
  const older = db.inFabric('older')
  const preview = await until(() => older.raiseEdition(2, { dryRun: true }).catch(() => undefined), 'both locations have the fabric')
  assert.ok(preview.changes.some(({ row }) => row === 'strict-functions'))
  assert.equal(await older.edition(), 1)
  assert.deepEqual(await older.raiseEdition(2), preview)
  assert.equal(await older.edition(), 2)
})
