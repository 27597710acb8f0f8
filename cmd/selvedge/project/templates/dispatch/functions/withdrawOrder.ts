import { requirePaidOrder } from '../lib/orders'
import type { Context, Database } from '../selvedge'

// With a real payment service, ask for the refund here.
export default function (input: { order: string }, db: Database, context: Context) {
  db.remove('orders', requirePaidOrder(db, context, input?.order)._key)
}
