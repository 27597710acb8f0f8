import { connect, connectNearest, type Operation, Selvedge } from '@selvedge-db/client'
import { useDocument } from '@selvedge-db/client/react'
import type { Collections, Functions } from '../selvedge-client.js'

const db: Selvedge = connect('http://127.0.0.1:1')
const lots = db.collection('lots')

export async function right(name: string, operations: Operation[]) {
  await lots.insert({ _key: 'a', title: 'Lamp' })
  await lots.update('a', { seller: { city: 'Rome' } })
  await lots.updateMany([{ _key: 'a', seller: { city: 'Rome' } }])
  await db.collection('payments').insert({ kind: 'card', card: '1' })
  await db.collection('totals').insert({ any: 1 })
  await db.collection(name).insert({ any: 1 })
  await db.collection<Collections['lots']>('lots').insert({ title: 'Lamp' })
  await db.stream<string>('bids').publish('a')
  await db.keyValues<number>('settings').set('a', 1)
  await db.batch([{ op: 'remove', collection: 'lots', key: 'a' }, { op: 'remove', collection: 'notes', key: 'a' }, { op: 'publish', stream: 'bids', value: 1 }])
  await db.batch(operations)
  const other: Selvedge = db.inFabric('other')
  const texts: string[] = [await db.call<string>('bid'), await db.callPublic<string>('signIn'), (await db.functions<Functions>().call('bid', { lot: 'a' })).title]
  return [
    texts, other instanceof Selvedge, db.inFabric('other').collection('undeclared'), db.call(name), db.callPublic(name), db.changes(), db.changes({ collection: 'lots' }),
    db.stream('lots:events'), db.stream('unsent'), db.stream('bid-faults'), db.stream('highBids'), db.stream(`bids-${name}`),
    useDocument(db, 'lots', 'a').data?.title, useDocument(db, name, 'a'), useDocument<{ n: number }>(db, 'notes', 'a').data?.n,
  ]
}

export async function wrong() {
  await db.functions<Functions>().call('bdi', { lot: 'a' }) // mistake: function of functions()
  await db.call('bdi') // mistake: function
  await db.call('bid', { lto: 'a' }) // mistake: event
  await db.callPublic('singIn') // mistake: public function
  await db.callPublic<{ ticket: string }>('singIn') // mistake: public function after a type argument
  await db.callPublic('bid') // mistake: function that is not public
  db.collection('lost') // mistake: collection in the client
  db.collection<Collections['lots']>('lost') // mistake: collection after a type argument in the client
  db.at('b').inRegion('eu').with({}).direct().collection('lost') // mistake: collection of a derived client
  await db.transaction((transaction) => transaction.collection('lost').count()) // mistake: collection in a transaction
  await connectNearest('a').then((near) => near.stream('bid')) // mistake: stream in the client
  db.stream('notes:events') // mistake: events that are not turned on
  db.keyValues('setting') // mistake: key-value collection in the client
  db.changes({ collection: 'lost' }) // mistake: collection of a feed
  await db.batch([{ op: 'remove', collection: 'lots', key: 'a' }, { op: 'remove', collection: 'lost', key: 'a' }]) // mistake: collection in a batch
  useDocument(db, 'lost', 'a') // mistake: collection of a hook
  console.log((await lots.get('a'))?.titel) // mistake: field that the client reads
  await lots.insert({ title: 'a', cnets: 1 }) // mistake: field that the client inserts
  await lots.update('a', { cnets: 1 }) // mistake: field that the client updates
}
