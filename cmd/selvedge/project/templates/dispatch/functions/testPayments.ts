import { readSigned, sendSigned } from '../lib/signatures'
import type { Env } from '../selvedge'

// testPayments stands in for a payment service: it confirms every charge with a signed webhook.
export default {
  async fetch(request: Request, env: Env) {
    const charge = await readSigned<{ order: string }>(env, request, 'payment-key')
    if (!charge) return new Response('wrong signature', { status: 401 })
    sendSigned(env, env.secrets.get('webhook-url'), 'webhook-key', { order: charge.order })
    return new Response(null, { status: 202 })
  },
}
