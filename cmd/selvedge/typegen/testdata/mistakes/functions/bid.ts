import type { Context, Database } from '../selvedge.js'

export default function ({ lot }: { lot: string }, db: Database, { kv, files }: Context) {
  const found = db.get('lots', lot)!
  db.replace('lots', lot, { ...found, cents: 1 })
  db.update('lots', lot, { seller: { city: 'Rome' }, details: { weight: 1 }, anything: { at: 'all' } })
  db.increment('lots', { _key: lot, views: 1 })
  db.insert('notes', { free: found.details?.weight })
  db.insert('payments', { kind: 'card', card: '1' })
  db.insert('parcels', { abroad: true, customs: 'none' })
  db.insert('undeclared' as string, {})
  db.get<{ cents: number }>('notes', lot)?.cents.toFixed()
  db.publish('bids', 1)
  db.publish(lot, 1)
  db.publish(`bids-${lot}`, 1)
  db.request('https://example.org', { reply: 'bids' })
  db.request('https://example.org')
  kv.get<string>('settings', 'a')?.trim()
  files.remove('lots', lot, 'photo')

  db.get('lost', lot) // mistake: collection
  db.insert('lots', { title: 1 }) // mistake: type of a field
  db.insert('lots', { cents: 1 }) // mistake: missing field
  db.get<{ cents: number }>('lost', lot) // mistake: collection after a type argument
  db.publish('bid', 1) // mistake: stream
  db.request('https://example.org', { reply: 'bid' }) // mistake: stream of a reply
  kv.set('setting', 'a', 1) // mistake: key-value collection
  files.get('lost', lot, 'photo') // mistake: collection of a file
  console.log(found.titel) // mistake: field that is read
  console.log(found.seller?.nmae) // mistake: inner field that is read
  db.insert('lots', { title: 'a', cnets: 1 }) // mistake: field of an insert
  db.insert('lots', { title: 'a', tags: [{ lable: 'a' }] }) // mistake: field within an array
  db.update('lots', lot, { cnets: 1 }) // mistake: field of an update
  db.replace('lots', lot, { ...found, cnets: 1 }) // mistake: field beside a spread
  db.increment('lots', { _key: lot, veiws: 1 }) // mistake: counter
  db.search('lots', 'lamp', { filter: { cnets: 1 } }) // mistake: field of a filter
  return { title: found.title }
}
