import { memberOf, requireText } from '../lib/member'
import { sendSigned } from '../lib/signatures'
import type { Context, Database } from '../selvedge'

// placeOrder names no region: the call runs where its order belongs.
export default function (input: { product: string; quantity: number; address: string }, db: Database, context: Context) {
  const { region, team } = memberOf(context)
  const product = db.get('products', requireText(input?.product, 'Choose a product.'))
  if (!product) throw new FunctionError('There is no such product.', { status: 404, code: 'no-product' })
  const address = requireText(input.address, 'Give an address.')
  const { quantity } = input
  if (!Number.isInteger(quantity) || quantity < 1 || quantity > 99) throw new FunctionError('Order 1 to 99 items.', { code: 'bad-input' })
  const cents = quantity * product.cents
  const { _key: order } = db.insert('orders', { region, team, product: product._key, quantity, cents, address, state: 'unpaid', at: Date.now() })
  sendSigned({ db, secrets: context.secrets }, context.secrets.get('payment-url'), 'payment-key', { order, cents })
  return { order }
}
