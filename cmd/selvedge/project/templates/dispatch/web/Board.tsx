import { useLiveQuery } from '@selvedge-db/client/react'
import { useState } from 'react'
import { cities } from '../lib/cities'
import type { Collections, Functions } from '../selvedge-client'
import { BacklogLine } from './BacklogLine'
import { type Courier, CourierMap } from './CourierMap'
import { Form } from './Form'
import { useOrderSearch } from './search'
import type { Team } from './team'

type Order = Collections['orders'] & { title: string }
interface Props { team: Team; report: (work: Promise<unknown>) => Promise<void> }

// No query names a team or a region: the row rules of the role member select both.
export function Board({ team: { db, city, invitation }, report }: Props) {
  const functions = db.functions<Functions>()
  const products = useLiveQuery<Collections['products']>(db, 'FOR p IN products SORT p.title RETURN p')
  const couriers = useLiveQuery<Courier>(db, 'FOR c IN couriers RETURN { key: c._key, name: c.name, position: c.position }')
  const orders = useLiveQuery<Order>(db, `
    FOR o IN orders
      FOR p IN products FILTER p._key == o.product
      SORT o.at DESC LIMIT 20
      RETURN MERGE(o, { title: p.title })`)
  const [text, setText] = useState('')
  const found = useOrderSearch(db, text.trim(), orders.data)
  const shown = found.data?.map((order) => ({ ...order, title: products.data?.find(({ _key }) => _key === order.product)?.title })) ?? orders.data
  const error = products.error ?? couriers.error ?? orders.error ?? found.error

  return (
    <div id="board">
      <section>
        <h2>Orders</h2>
        {error && <p role="alert">{error.message}</p>}
        <Form button="Order" send={({ product, quantity, address }) => report(functions.call('placeOrder', { product, quantity: Number(quantity), address }))}>
          <label>Product <select name="product" required>{products.data?.map(({ _key, title }) => <option key={_key} value={_key}>{title}</option>)}</select></label>
          <label>Quantity <input name="quantity" type="number" min={1} max={99} defaultValue={1} required /></label>
          <label>Address <input name="address" maxLength={200} required /></label>
        </Form>
        <label id="search">Search by street <input type="search" value={text} maxLength={200} onChange={(event) => setText(event.target.value)} /></label>
        <table>
          <thead><tr><th>Items</th><th>Deliver to</th><th>State</th><td /></tr></thead>
          <tbody id="orders">
            {shown?.map((order) => (
              <tr key={order._key}>
                <td>{order.quantity ?? '?'} × {order.title}</td>
                <td>{order.address ?? 'forgotten'}</td>
                <td>{order.state}</td>
                <td>{order.state === 'paid' && <button onClick={() => report(functions.call('deliver', { order: order._key }).then(found.refresh))}>Hand over</button>}</td>
              </tr>
            ))}
          </tbody>
        </table>
        {found.data?.length === 0 && <p>No order matches.</p>}
        <BacklogLine />
      </section>
      <section>
        <h2>Couriers</h2>
        <CourierMap centre={cities[city]} couriers={couriers.data ?? []} onMove={(position) => report(functions.call('reportPosition', position))} />
        <p>Invite others with <code id="invitation">{invitation}</code></p>
      </section>
    </div>
  )
}
