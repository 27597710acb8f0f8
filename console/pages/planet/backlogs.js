// The layer Streams: how many messages wait at each location for the consumers of a stream. It is offered when there is a stream.

import { count, plural, visible } from '../../app/text.js'
import { Amounts } from './amounts.js'
import { verdict } from './blame.js'

export class Backlogs extends Amounts {
  name = 'streams'
  one = 'backlog'
  title = 'Streams'
  there = 0 // subscriptions
  consumers = 0
  figures = [
    { name: 'streams-total', label: 'waiting', of: () => count(this.total) },
    { name: 'streams-subscriptions', label: 'subscriptions', of: () => count(this.there) },
    { name: 'streams-consumers', label: 'consumers', of: () => count(this.consumers) },
  ]

  found(collections) {
    this.offer(collections.filter((one) => one.isStream).map((one) => ({ id: one.name, stream: one.name, local: one.isLocal })))
  }

  words({ stream }) {
    return { name: `Backlog of ${stream}`, unit: 'messages', about: 'Messages that subscriptions of a location have not acknowledged. Replay or skip them on the page of the stream, under Data.' }
  }

  async read(subject) {
    const { subscriptions } = await import('../../app/subscriptions.js') // loaded late, because the first view does not need it
    const all = await subscriptions(this.context, subject.stream, { local: subject.local, signal: this.context.signal })
    if (subject !== this.subject) return
    const known = all.flatMap((one) => one.list ?? [])
    this.there = known.length
    this.consumers = known.reduce((sum, one) => sum + one.consumers, 0)
    this.amounts = new Map(all.map(({ place, list }) => [place.name, list ? list.reduce((sum, one) => sum + (one.scope === 'global' ? 0 : one.backlog), 0) : NaN]))
    for (const { home, backlog } of known.flatMap((one) => one.slices ?? [])) this.amounts.set(home, (this.amounts.get(home) || 0) + backlog)
  }

  sentence(model) {
    const now = verdict(model)
    if (now.look !== 'up' || !this.subject || this.amounts.size === 0) return now
    const { stream } = this.subject
    if (this.there === 0) return { look: 'up', text: visible(`${stream} has no subscriptions`), what: null }
    if (this.total === 0) return { look: 'up', text: visible(`All messages of ${stream} are handled`), what: null }
    const [[name, n]] = [...this.amounts].filter(([, one]) => one > 0).sort((p, q) => q[1] - p[1])
    return { look: 'up', text: visible(`${plural(n, 'message')} of ${stream} ${n === 1 ? 'waits' : 'wait'} in ${model.locations.get(name)?.city || name}`), what: { location: name } }
  }
}
