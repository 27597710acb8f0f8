// The subscriptions of a stream at all locations. A subscription is global, or belongs to one location, which alone
// knows its backlog.

import { segment } from './api.js'

const concurrency = 8 // concurrent requests

/** The members of the fabric that can be asked, this location first: [{name, city, api}]. */
export function places(context, local = false) {
  const here = { name: context.location, city: '', api: context.api }
  const others = []
  for (const one of context.live.last?.locations ?? []) {
    if (one.name === context.location) here.city = one.city
    else if (!local && one.member !== false && one.url) others.push({ name: one.name, city: one.city, api: context.api.at(one.url) })
  }
  return [here, ...others]
}

/**
 * Returns each location's subscriptions as [{place, list}], with an error in place of the list if it did not answer.
 * @returns {Promise<{place: any, list?: any[], more?: number, error?: any}[]>}
 */
export async function subscriptions(context, stream, { local = false, signal }) {
  const waiting = places(context, local)
  /** @type {{place: any, list?: any[], more?: number, error?: any}[]} */
  const out = waiting.map((place) => ({ place }))
  const rest = [...out]
  const work = async () => {
    for (let one = rest.shift(); one; one = rest.shift()) {
      try {
        const reply = await one.place.api.call('GET', `/streams/${segment(stream)}/backlog`, { signal, timeout: 8000 })
        one.list = reply.result
        one.more = reply.moreSessions
      } catch (error) {
        signal.throwIfAborted()
        one.error = error
      }
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work))
  const told = out.find(one => one.list)
  for (const one of out) if (one !== told && one.list) one.list = one.list.filter(s => s.scope !== 'global') // every location lists those
  return out
}

/** Where a subscription is handled, as text. */
export function handledAt(s) {
  if (s.scope !== 'global') return s.place.name
  const homes = [...new Set(s.slices.map(one => one.home))]
  return homes.length > 0 ? `global, at ${homes.join(', ')}` : 'global'
}
