// Tests the session of concurrent calls against a mock that answers each with another token.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { connect } from '../dist/index.js'

const fabric = [0xfb, 0xff, 0xfe, 4, 5, 6, 7, 8]
const token = (version, ...rows) => Buffer.from([version, 1, ...fabric, ...rows]).toString('base64url')

/** sessionAfter returns the tokens of a client whose calls got these. A call is answered once every caller has one in flight. */
async function sessionAfter(t, tokens, callers = tokens.length) {
  const replies = []
  let answered = 0
  const server = createServer((_, response) => {
    const due = replies.push(response) === tokens.length ? tokens.length : replies.length - callers + 1
    for (; answered < due; answered++) replies[answered].writeHead(200, { 'Selvedge-Session': tokens[answered], Connection: 'close' }).end('{}')
  }).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const db = connect(`http://127.0.0.1:${server.address().port}`, { apiKey: 'demo.root.secret', multiplex: false })
  let sent = 0
  await Promise.all(Array.from({ length: callers }, async () => {
    while (sent++ < tokens.length) await db.collection('c').get('k')
  }))
  return db.session.split(',')
}

test('a burst of calls leaves few tokens', async (t) => {
  const tokens = await sessionAfter(t, Array.from({ length: 60 }, (_, i) => token(1, 1, 1, i + 1)))
  assert.ok(tokens.length <= 4 && tokens.includes(token(1, 1, 1, 60)), tokens.join())
})

test('packed tokens are merged, and unknown ones kept', async (t) => {
  const packed = token(2, 2, 0, 0, 0, 0, 0, 3, 0, 5, 1, 1, 5, 2, 4) // origin 1 at 3 ms with count 5, origin 3 at 1 ms
  const tokens = await sessionAfter(t, [packed, token(1, 1, 1, 7), token(1, 1, 1, 8), token(3, 0), token(1, 9)])
  assert.deepEqual(tokens.sort(), [token(1, 2, 1, 0x85, 0x80, 12, 3, 0x80, 0x80, 4), token(3, 0), token(1, 9)].sort())
})

test('a busy session loses the rows that answers drop', async (t) => {
  const callers = 20
  const early = Array.from({ length: callers }, (_, i) => token(1, 2, 1, i + 1, 2, 7))
  const late = Array.from({ length: 5 * callers }, (_, i) => token(1, 1, 1, callers + i + 1))
  const tokens = await sessionAfter(t, [...early, ...late], callers)
  assert.ok(tokens.includes(late.at(-1)) && tokens.every((have) => late.includes(have)), tokens.join())
})
