import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { start } from '@selvedge-db/client/testing'

const calls = (db, kind) => db.query('FOR c IN calls FILTER c.kind == @kind SORT c.at RETURN c', { kind })
const config = async (app) => (await fetch(new URL('/_site/_mm/kit/config.json', app.db.url))).json()

test('timers and schedules run at their own times, and data and tickets expire', async (t) => {
  const app = await start(t, { locations: 2 })
  const reader = app.as('ada', { roles: ['reader'], attributes: { kind: 'chain' }, at: 'syd' })
  const fixed = app.connect({ token: await app.db.ticket({ seconds: 60 }) })
  await app.advanceTo(Math.ceil(await app.now() / 3600_000) * 3600_000 + 60_000)
  const before = (await calls(app.db, 'hourly')).length
  await Promise.all([calls(reader, 'chain'), app.db.call('chain', { times: 3 })])
  await app.db.collection('codes').insert({ _key: 'a', at: Math.floor(await app.now() / 1000) })
  await app.db.stream('sales').publish({ cents: 2 })
  await app.at('syd').stream('sales').publish({ cents: 3 })
  await app.advance('5m')
  assert.ok(await app.db.collection('codes').get('a'))
  assert.deepEqual(await app.db.query('FOR t IN totals RETURN t'), [])

  await app.advance('3h')
  const chain = await calls(reader, 'chain')
  assert.deepEqual(chain.map(({ at }) => Math.round((at - chain[0].at) / 60_000)), [0, 10, 20, 30])
  assert.deepEqual((await calls(app.db, 'hourly')).slice(before).map(({ late }) => Math.round(late / 60_000)), [0, 0, 0])
  assert.deepEqual(await calls(reader, 'hourly'), [])
  assert.equal(await app.db.collection('codes').get('a'), undefined)
  assert.deepEqual(await app.db.query('RETURN SUM(FOR t IN totals RETURN t.cents)'), [5])
  await assert.rejects(async () => calls(fixed, 'chain'), { status: 401 })
})

test('a seal becomes final when a long cut heals', async (t) => {
  const app = await start(t, { locations: 3 })
  await app.db.collection('lots').insert({ _key: 'a', bid: 1 })
  await app.cut('fra', 'syd')
  await app.at('syd').collection('lots').update('a', { bid: 2 })
  await app.cut('syd')
  assert.equal((await app.db.collection('lots').get('a')).bid, 2, 'tok relays')
  await app.at('syd').collection('lots').update('a', { bid: 3 })
  await app.advance('2h')
  await app.db.call('close', 'a')
  await app.settle()
  assert.deepEqual(await calls(app.db, 'final'), [])
  await app.heal()
  assert.deepEqual((await calls(app.db, 'final')).map(({ bid }) => bid), [3])
  await app.db.collection('lots').insert({ _key: 'b', bid: 4 })
  await app.db.call('close', 'b')
  await app.settle()
  assert.equal((await calls(app.db, 'final')).length, 2)
})

test('a heal delivers the messages that a trigger has deferred', async (t) => {
  const app = await start(t, { locations: 2 })
  const left = async () => (await app.at('syd').collection('stock').get('a')).left
  await app.db.collection('stock').insert({ _key: 'a', left: 10 })
  await app.cut('syd')
  await app.at('syd').stream('orders').publish({ item: 'a', count: 10 })
  await app.settle()
  assert.equal(await left(), 10)
  await app.heal()
  assert.equal(await left(), 0)
})

test('requests are answered, listed and retried', async (t) => {
  const app = await start(t)
  assert.match(await app.db.call('lookUp'), /does not answer requests to api.example/)
  app.answer(/api\.example/g, ({ method, url, headers, body }) => new Response(`${method} ${url} ${headers['x-key']} ${body}`, { status: 201, headers: { 'X-Kind': 'echo' } }))
  assert.deepEqual(await app.db.call('lookUp'), [201, 'echo', 'PUT https://api.example/a?b=c k grüß'])
  app.answer('https://api.example', () => assert.fail('from the handler'))
  await app.db.call('lookUp')
  await assert.rejects(app.settle(), /from the handler/)

  const hooks = () => app.requests.filter(({ url }) => url === 'https://hooks.example/job')
  app.answer('https://hooks.example', () => hooks().length < 5 ? Response.error() : undefined)
  await app.db.stream('jobs').publish({ n: 1 })
  await app.settle()
  assert.deepEqual([hooks()[0].json(), hooks()[0].location], [{ n: 1 }, 'fra'])
  await app.advance('10m')
  assert.equal(hooks().length, 5)
})

describe('tests that run at once share nothing', { concurrency: true }, () => {
  const year = 365 * 86_400_000
  let finish
  const advanced = new Promise((resolve) => { finish = resolve })

  test('one jumps and cuts', async (t) => {
    t.after(() => finish())
    const app = await start(t, { locations: 2, env: { GREETING: '' } })
    assert.deepEqual(await config(app), { greeting: 'hello' })
    await app.db.request('DELETE', '/functions/hourly')
    await app.cut('syd')
    await app.advance(year)
  })

  test('the other has its own clock, links, data and variables', async (t) => {
    const app = await start(t, { locations: 2, env: { GREETING: 'moin' } })
    await advanced
    assert.ok(await app.now() < Date.now() + year / 2)
    await app.db.call('chain', { times: 0 })
    await app.settle()
    assert.equal((await calls(app.at('syd'), 'chain')).length, 1)
    assert.deepEqual(await config(app), { greeting: 'moin' })
  })
})

test('mistakes are refused, and only root has the controls', async (t) => {
  await assert.rejects(start(), /needs the context/)
  await assert.rejects(start(t, { location: 2 }), /no option location/)
  await assert.rejects(start(t, { locations: 9 }), /at most 8/)
  const app = await start(t)
  assert.ok(await app.now() < Date.now() + 3600_000, 'the clock of an earlier test')
  assert.throws(() => app.as('ada', { roles: [] }), /root's rights/)
  assert.throws(() => app.as('ada', { roles: ['reader'], attributes: { user: 'bob' } }), /no attribute user/)
  assert.throws(() => app.connect({ location: 'fra' }), /no option location/)
  await assert.rejects(app.heal(undefined, 'fra'), /first location/)
  assert.throws(() => app.at('syd'), /no location syd/)
  await assert.rejects(app.cut('syd'), /no such location/)
  await assert.rejects(app.cut('fra'), /needs two locations/)
  await assert.rejects(app.advance(-1), /not negative/)
  await assert.rejects(app.advance('99999d'), /50 years/)
  await assert.rejects(app.advanceTo(0), /cannot go back/)
  for (const headers of [{}, { Authorization: 'apikey _mm.root.wrong' }, { Authorization: `bearer ${await app.db.ticket()}` }]) {
    assert.equal((await fetch(new URL('/_dev/test/advance', app.db.url), { method: 'POST', headers, body: '{"by": 1}' })).status, 401)
  }
})
