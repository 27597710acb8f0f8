import type { Context, Database } from '../selvedge.js'

export default async function (event: { total: number }, db: Database, { files }: Context) {
  const { _key } = db.insert('orders', { _key: 'a', total: event.total, place: [1, 2], lines: [{ sku: 'a', parts: [{ sku: 'b' }] }], 'odd "name"\n}': '*/' })
  db.update('orders', _key, { state: 'paid', address: { zip: null } })
  db.update('page-views', 'home', { stats: { views: 1 }, 'a.b': [], other: true })
  db.upsert('links', { _from: 'orders/a', _to: 'orders/b', weight: 1 })
  db.insert('class', { anything: 1 })
  db.insert('undeclared' as string, { n: db.get<{ n: number }>('undeclared', 'a')?.n })
  // @ts-expect-error misspelt collection
  db.get('order', 'a')
  // @ts-expect-error misspelt collection
  db.remove('order', 'a')
  // @ts-expect-error total is required
  db.insert('orders', {})
  // @ts-expect-error misspelt field
  db.update('orders', 'a', { totl: 1 })
  // @ts-expect-error not in the enumeration
  db.update('orders', 'a', { state: 'lost' })
  // @ts-expect-error a part is a line
  db.update('orders', 'a', { lines: [{ sku: 'a', parts: [{}] }] })
  // @ts-expect-error a counter is a number
  db.update('page-views', 'home', { stats: { views: '1' } })
  // @ts-expect-error an edge has two ends
  db.insert('links', { weight: 1 })
  // @ts-expect-error both parts of allOf count
  db.insert('links', { _from: 'a/a', _to: 'a/b', weight: '1' })
  db.search('orders', 'lamp', { limit: 1, filter: { state: 'paid', 'address.zip': '1' } }).map(({ total }) => total.toFixed())
  db.search<{ n: number }>('undeclared', 'lamp').map(({ n }) => n.toFixed())
  // @ts-expect-error misspelt collection
  db.search('order', 'lamp')
  // @ts-expect-error not in the enumeration
  db.search('orders', 'lamp', { filter: { state: 'lost' } })
  const order = db.get('orders', _key)!
  db.replace('orders', _key, { ...order, total: 2 })
  files.put('orders', _key, 'copy', await new Response(files.get('orders', _key, 'bill')).text(), { type: order._files?.bill.type })
  // @ts-expect-error concurrent notes show as an array
  order.note?.trim()
  return { order, at: new Date() }
}
