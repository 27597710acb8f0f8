// The layer Homes: the home locations of strong documents, and each location's escrow of a bounded counter. It is offered
// when a collection has either.

import { segment } from '../../app/api.js'
import { rightsOf } from '../../app/rights.js'
import { count, plural, visible } from '../../app/text.js'
import { Amounts } from './amounts.js'
import { verdict } from './blame.js'

export class Homes extends Amounts {
  name = 'homes'
  one = 'home'
  title = 'Homes'
  waiting = 0
  figures = [
    { name: 'homes-total', label: 'in all', of: () => count(this.total) },
    { name: 'homes-waiting', label: 'requests waiting', of: () => count(this.waiting), quiet: () => this.waiting === 0 },
  ]

  /** The homes of collections, and the rights to counters with bounds, as subjects. */
  found(collections) {
    this.offer(collections.flatMap((one) => [
      ...(one.strong ? [{ id: one.name, collection: one.name }] : []),
      ...Object.entries(one.crdt ?? {}).filter(([, d]) => d.min !== undefined || d.max !== undefined).map(([field]) => ({ id: `${one.name} ${field}`, collection: one.name, field })),
    ]))
  }

  words({ collection, field }) {
    if (!field) {
      return { name: `Homes of ${collection}`, unit: 'documents', about: 'A strong document is written at its home alone. The home moves to where the document is written; you can also move it on the page of the document.' }
    }
    return { name: `Rights to ${field} in ${collection}`, unit: 'rights', keyed: true, about: 'A location changes the counter within its rights at once. When they are used up, it asks the others.' }
  }

  choose(subject, key) {
    this.waiting = 0
    super.choose(subject, key)
  }

  read(subject) {
    return subject.field ? this.readRights(subject) : this.readHomes(subject)
  }

  async readHomes(subject) {
    const path = `/collection/${segment(subject.collection)}`
    const { signal } = this.context
    const [homes, { count: all }] = await Promise.all([this.context.api.call('GET', `${path}/homes`, { signal }), this.context.api.call('GET', `${path}/count`, { signal })])
    if (subject !== this.subject) return
    this.amounts = spread(homes, all)
    this.waiting = Object.values(homes.waiting).reduce((sum, n) => sum + n, 0)
  }

  async readRights(subject) {
    const { api, signal } = this.context
    if (this.key === '') {
      const { result } = await api.call('POST', '/cursor', { body: { query: 'FOR d IN @@c LIMIT 1 RETURN d._key', bindVars: { '@c': subject.collection } }, signal })
      if (subject === this.subject) this.key ||= result[0] ?? ''
    }
    if (this.key === '') return
    const { locations } = (await rightsOf(api, subject.collection, this.key, signal))[subject.field]
    if (subject === this.subject) this.amounts = new Map(Object.entries(locations).map(([name, one]) => [name, one.down ?? one.up ?? 0]))
  }

  /** What is wrong with the planet comes first: it is why a home cannot be reached. */
  sentence(model) {
    const now = verdict(model)
    const [most] = [...this.amounts].sort((p, q) => q[1] - p[1])
    if (now.look !== 'up' || !this.subject || !most || this.total === 0) return now
    const [name, n] = most
    const place = model.locations.get(name)?.city || name
    const text = this.subject.field ? `${place} has ${count(n)} of ${plural(this.total, 'right')}` : `${place} has ${count(n)} of ${plural(this.total, 'home')}`
    return { look: 'up', text: visible(text), what: { location: name } }
  }
}

/** Counts the documents by home. Those that were never moved are at the owner. */
export function spread({ home, owner, locations }, all) {
  const given = Object.entries(locations)
  if (home === 'collection') return new Map([[given[0]?.[0] ?? owner, all]])
  const out = new Map(given)
  const elsewhere = given.reduce((sum, [, n]) => sum + n, 0)
  out.set(owner, (out.get(owner) ?? 0) + Math.max(0, all - elsewhere))
  return out
}
