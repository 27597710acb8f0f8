import assert from 'node:assert/strict'
import { test } from 'node:test'
import { start } from '@selvedge-db/client/testing'

test('an order is paid and delivered, and its address is gone the next day', async (t) => {
  const app = await start(t)
  const member = (team: string) => app.as(`kim-${team}`, { roles: ['member'], attributes: { region: 'eu', team, name: 'Kim' } })
  const orders = 'FOR o IN orders RETURN [o.state, o.address]'
  const kim = member('red')
  const { order } = await kim.call<{ order: string }>('placeOrder', { product: 'soup', quantity: 2, address: 'Mill Lane 1' })
  await app.settle()
  assert.deepEqual(await kim.query(orders), [['paid', 'Mill Lane 1']])
  assert.deepEqual(await member('blue').query(orders), [])
  await kim.call('deliver', { order })
  await app.advance('1d')
  assert.deepEqual(await kim.query(orders), [['delivered', null]])
})
