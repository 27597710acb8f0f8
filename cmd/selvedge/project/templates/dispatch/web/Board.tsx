import type { Stored } from '@selvedge-db/client'
import { useLiveQuery } from '@selvedge-db/client/react'
import { useState } from 'react'
import { cities } from '../lib/cities'
import type { Collections, Functions } from '../selvedge-client'
import { BacklogLine } from './BacklogLine'
import { type Courier, CourierMap } from './CourierMap'
import { Form } from './Form'
import { type Order, OrderRow } from './OrderRow'
import { Outbox } from './Outbox'
import { useOrderSearch } from './search'
import type { Team } from './team'

interface Props { team: Team; report: (work: Promise<unknown>) => Promise<void> }

// No query names a team or a region: the row rules of the role member select both.
export function Board({ team: { db, city, invitation }, report }: Props) {
  const functions = db.functions<Functions>()
  const unqueued = db.direct().functions<Functions>() // a late position is of no use
  const products = useLiveQuery<Stored<Collections['products']>>(db, 'FOR p IN products SORT p.title RETURN p')
  const couriers = useLiveQuery<Courier>(db, 'FOR c IN couriers RETURN { key: c._key, name: c.name, position: c.position }')
  // A list of whole documents shows pending writes by itself. A join with the products would not.
  const orders = useLiveQuery<Order>(db, 'FOR o IN orders SORT o.at DESC LIMIT 20 RETURN o')
  const connected = orders.connected !== false
  const [text, setText] = useState('')
  const found = useOrderSearch(db, text.trim(), orders.data)
  const shown = found.data?.map((order) => orders.data?.find(({ _key }) => _key === order._key) ?? order) ?? orders.data
  const titleOf = ({ product }: Order) => products.data?.find(({ _key }) => _key === product)?.title
  const error = products.error ?? couriers.error ?? orders.error ?? found.error

  return (
    <div id="board">
      <section>
        <h2>Orders</h2>
        <Outbox db={db} connected={connected} />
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
            {shown?.map((order) => <OrderRow key={order._key} db={db} order={order} title={titleOf(order)} connected={connected} report={report} />)}
          </tbody>
        </table>
        {found.data?.length === 0 && <p>No order matches.</p>}
        <BacklogLine />
      </section>
      <section>
        <h2>Couriers</h2>
        <CourierMap centre={cities[city]} couriers={couriers.data ?? []} onMove={(position) => report(unqueued.call('reportPosition', position))} />
        <p>Invite others with <code id="invitation">{invitation}</code></p>
      </section>
    </div>
  )
}
