// Tests multiplexing against a mock server, which answers each part with the last segment of its path.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect } from '../dist/index.js'

const mediaType = 'application/vnd.selvedge.multiplex.1'
const frame = (id, kind, text = '') => Buffer.concat([Buffer.from([0, 0, 0, Buffer.byteLength(text), 0, 0, 0, id, kind]), Buffer.from(text)])

function answerParts(body, response) {
  let open = false
  response.writeHead(200, { 'Content-Type': mediaType })
  for (let rest = body; rest.length > 0; rest = rest.subarray(9 + rest.readUInt32BE(0))) {
    const [id, key] = [rest.readUInt32BE(4), /\/document\/c\/(\w+)/.exec(rest.toString())[1]]
    if (key === 'slow') open = true
    else if (key === 'refused') response.write(frame(id, 5))
    else if (key === 'reset') response.write(frame(id, 6))
    else if (key !== 'lost') response.write(Buffer.concat([frame(id, 4, '"pärt '), frame(id, 3, `\x03\0\x03200\x04\0\x04seen\0${key}"`)]))
  }
  if (!open) response.end()
}

async function start(t, options) {
  const mock = { status: 200, posts: 0, closed: [] }
  const server = createServer(async (request, response) => {
    const body = await buffer(request)
    if (!request.url.endsWith('/batch')) return response.end('"alone"')
    mock.posts++
    mock.closed.push(once(response, 'close'))
    return mock.status === 200 ? answerParts(body, response) : response.writeHead(mock.status).end()
  }).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const db = connect(`http://127.0.0.1:${server.address().port}`, { retries: 0, ...options })
  const c = db.collection('c')
  const pair = () => Promise.all([c.get('a'), c.get('b')])
  const ready = async () => {
    for (let tries = 0; (await pair())[0] === 'alone'; tries++) assert.ok(tries < 5000, 'the client does not multiplex')
  }
  return { mock, db, c, pair, ready }
}

test('each part has its own outcome, and a slow one holds back no other', async (t) => {
  const { mock, db, c, pair, ready } = await start(t)
  await ready()
  assert.equal(db.session, 'seen')
  assert.equal(await c.get('a'), 'alone')
  const control = new AbortController()
  const { signal } = control
  const slow = c.get('slow', { signal })
  assert.deepEqual(await Promise.all([pair(), c.get('refused'), c.remove('a', { signal }), c.remove('reset').catch((error) => error.inDoubt)]),
    [['pärt a', 'pärt b'], 'alone', 'alone', true])
  const inOwnEvent = (key) => new Promise((resolve) => { setImmediate(() => resolve(c.get(key))) })
  assert.deepEqual(await Promise.all(['a', 'b'].map(inOwnEvent)), ['pärt a', 'pärt b'])
  control.abort()
  await assert.rejects(slow, { name: 'AbortError' })
  await Promise.all(mock.closed)
  assert.deepEqual(await Promise.all([c.remove('a'), c.remove('lost').catch((error) => error.inDoubt)]), ['pärt a', true])
})

for (const [status, outcome] of [[400, 'alone'], [502, 502]]) {
  test(`after a ${status} for all parts, their outcome is ${outcome}`, async (t) => {
    const { mock, c, pair, ready } = await start(t)
    await ready()
    mock.status = status
    assert.deepEqual(await Promise.all(['a', 'b'].map((key) => c.remove(key).catch((error) => error.status))), [outcome, outcome])
    assert.deepEqual(await pair(), ['alone', 'alone'])
  })
}

for (const multiplex of [false, undefined]) {
  test(`nothing is multiplexed with ${multiplex === false ? 'the option off' : 'a replaced fetch'}`, async (t) => {
    const { mock, pair } = await start(t, { multiplex })
    const original = fetch
    t.after(() => { globalThis.fetch = original })
    if (multiplex === undefined) globalThis.fetch = (...given) => original(...given)
    for (let i = 0; i < 20; i++) await pair()
    assert.equal(mock.posts, 0)
  })
}
