import assert from 'node:assert/strict'
import { test } from 'node:test'
import { start } from '@selvedge-db/client/testing'

const lastSeat = { show: 'opera', card: 'test-valid' }

test('the last seat is sold once, even during a cut', async (t) => {
  const app = await start(t, { locations: ['fra', 'syd'] })
  await app.cut('syd')
  const buy = (at: string) => app.as(`customer-${at}`, { roles: ['customer'], at }).call('checkout', lastSeat)
  await buy('fra')
  await assert.rejects(buy('syd'), { code: 'try-later' })
  await app.heal()
  await assert.rejects(buy('syd'), { code: 'sold-out' })
  assert.deepEqual(await app.at('syd').query('FOR s IN sales RETURN s.cents'), [8900])
})

test('a timer frees the seat of a checkout that has failed', async (t) => {
  const app = await start(t)
  const seats = async () => (await app.db.collection('shows').get('opera'))?.seats
  app.answer(/testPayments$/, () => new Response('down', { status: 500 }))
  await assert.rejects(app.as('ada', { roles: ['customer'] }).call('checkout', lastSeat))
  assert.equal(await seats(), 0)
  app.answer(/testPayments$/, () => new Response('declined', { status: 402 }))
  await app.advance('1m')
  assert.equal(await seats(), 1)
  assert.equal(app.requests.length, 2)
})
