import { readSigned } from '../lib/signatures'
import type { Env } from '../selvedge'

// The payment service may call any location. The key of the order takes the request to its region.
export default {
  async fetch(request: Request, env: Env) {
    const payment = await readSigned<{ order: string }>(env, request, 'webhook-key')
    if (!payment) return new Response('wrong signature', { status: 401 })
    const order = env.db.get('orders', payment.order)
    if (!order) return new Response('the order has not arrived here yet', { status: 503 })
    if (order.state === 'unpaid') env.db.update('orders', order._key, { state: 'paid' })
    return new Response(null, { status: 204 })
  },
}
