import type { Context, Database } from '../selvedge'
import { memberOf, requireText } from './member'

/** requirePaidOrder returns an order of the caller's team that waits for a courier, or fails the call. */
export function requirePaidOrder(db: Database, context: Context, key: unknown) {
  const { team } = memberOf(context)
  const order = db.get('orders', requireText(key, 'Choose an order.'))
  if (order?.team !== team) throw new FunctionError('Your team has no such order. It may have been withdrawn.', { status: 404, code: 'no-order' })
  if (order.state === 'unpaid') throw new FunctionError('The order is not paid yet.', { status: 409, code: 'unpaid' })
  if (order.state === 'delivered') throw new FunctionError('The order is delivered already.', { status: 409, code: 'delivered' })
  return order
}
