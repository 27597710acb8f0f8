import { requireText } from '../lib/member'
import { requirePaidOrder } from '../lib/orders'
import type { Context, Database } from '../selvedge'

// A call may arrive long after the delivery. Its `address` lets the page name a refused delivery whose order is gone.
export default function (input: { order: string; photo?: string; address?: string | null }, db: Database, context: Context) {
  const order = requirePaidOrder(db, context, input?.order)
  const photo = input.photo === undefined ? null : requireText(input.photo, 'Name the photo.')
  db.update('orders', order._key, { state: 'delivered', photo })
}
