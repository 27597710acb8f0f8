import { memberOf, requireText } from '../lib/member'
import type { Context, Database } from '../selvedge'

export default function (input: { order: string }, db: Database, context: Context) {
  const { team } = memberOf(context)
  const order = db.get('orders', requireText(input?.order, 'Choose an order.'))
  if (order?.team !== team) throw new FunctionError('Your team has no such order.', { status: 404, code: 'no-order' })
  if (order.state === 'unpaid') throw new FunctionError('The order is not paid yet.', { status: 409, code: 'unpaid' })
  db.update('orders', order._key, { state: 'delivered' })
}
