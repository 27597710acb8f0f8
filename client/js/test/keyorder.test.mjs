// Tests how a consumer treats the rest of a pull after a failed message, against a mock server.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect } from '../dist/index.js'

const inOrder = { ids: ['3'], failed: ['1'], released: ['2'] }
const anyOrder = { ids: ['2', '3'], failed: ['1'], released: [] }

for (const [type, stored, declared, want] of [
  ['key-shared', undefined, 'key-shared', inOrder],
  ['shared', 'key-shared', 'shared', anyOrder],
  [undefined, 'key-shared', 'key-shared', inOrder],
  [undefined, undefined, 'shared', anyOrder],
]) {
  test(`later messages of a key after a failure, with the type ${type} for a subscription that is ${stored ?? 'new'}`, async (t) => {
    const end = new AbortController()
    const answers = { ids: [], failed: [], released: [] }
    const subscriptions = [{ name: 'other', type: 'failover' }, ...stored ? [{ name: 'work', type: stored }] : []]
    const declarations = []
    let pulls = 0
    const server = createServer(async (request, response) => {
      const body = await text(request)
      if (request.url.endsWith('/streams/s/backlog')) return response.end(JSON.stringify({ result: subscriptions }))
      if (request.method === 'PUT') declarations.push(JSON.parse(body).type)
      if (request.url.includes('/pull') && pulls++ > 0) end.abort()
      if (request.url.includes('/ack')) for (const kind of Object.keys(answers)) answers[kind].push(...JSON.parse(body)[kind] ?? [])
      response.end(JSON.stringify({ lease: '7', result: [{ id: '1', key: 'a' }, { id: '2', key: 'a' }, { id: '3', key: 'b' }] }))
    }).listen(0, '127.0.0.1')
    t.after(() => server.close().closeAllConnections())
    await once(server, 'listening')
    await connect(`http://127.0.0.1:${server.address().port}`).stream('s').consume('work', ({ id }) => {
      if (id === '1') throw new Error('not this one')
    }, { type, onError: () => undefined, signal: end.signal })
    assert.deepEqual(declarations, [declared])
    assert.deepEqual(answers, want)
  })
}
