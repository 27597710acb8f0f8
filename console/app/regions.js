// The regions of a fabric, and the way to their members. A key begins with its region, so finding a document needs no request.

import { ApiError, segment } from './api.js'
import { conceal } from './router.js'

/** @typedef {{name: string, locations: string[], outside: string, urls: string[], member: boolean}} Region */
/** @typedef {{by?: string, here?: string[], shardBy?: string, shards?: number}} Placement */

const probeMs = 5000

/** What each policy means for locations outside the region. */
export const policies = {
  refuse: 'Other locations refuse requests for it.',
  aggregates: 'Other locations get only counts, sums and averages.',
  forward: 'Other locations forward requests, and store nothing.',
}

/**
 * Lists the regions of a page's fabric, with the shards last and in their order.
 * @returns {Promise<Region[]>}
 */
export async function listRegions({ api, fabric, signal }) {
  const { result } = await api.call('GET', '/regions', { signal, renew: false })
  if (result.length > 0) conceal(fabric)
  return result.sort((p, q) => shardOf(p.name).of - shardOf(q.name).of || shardOf(p.name).number - shardOf(q.name).number)
}

/** Reads a name such as s3of8. Both numbers are 0 for a region that is no shard. @param {string} name */
export function shardOf(name) {
  const [, number = 0, of = 0] = /^s([1-9]\d*)of([1-9]\d*)$/.exec(name) ?? []
  return { number: Number(number), of: Number(of) }
}

/** Returns the region with which a key begins, or ''. It mirrors region.OfKey. @param {string} key */
export const regionOfKey = (key) => /^([a-z][a-z0-9-]{0,31}):[^:/]/.exec(key)?.[1] ?? ''

/** Reports whether a region can hold rows of a collection. @param {Placement} placement @param {string} name */
export function includes({ here, shards }, name) {
  return shards ? shardOf(name).of === shards : here?.includes(name) ?? true
}

/** @param {Placement} placement */
export function placementWords({ by, here, shardBy, shards }) {
  if (here) return `placed where written (${here.join(', ')})`
  return by ? `placed by ${by}` : `${shards} shards by ${shardBy}`
}

/** Joins the first few of some names. @param {string[]} names @param {number} most */
export const firstOf = (names, most) => names.slice(0, most).join(', ') + (names.length > most ? ` +${names.length - most}` : '')

/** @param {Region} region */
export const storedWords = ({ name, locations, outside }) => `Stored in region ${name}, at ${firstOf(locations, 12)}. ${policies[outside] ?? ''}`

/**
 * Returns a page's context for work in a region: its requests go to the nearest member that answers, and it sees only the members.
 * @param {any} context @param {Region} region
 */
export async function enter(context, region) {
  const { origin, location } = await nearestMember(context, region)
  const narrowed = (state) => state && { ...state, locations: state.locations.filter((one) => region.locations.includes(one.name)) }
  const carried = (page, query) => (page === 'query' || page === 'graph' ? { ...query, region: region.name } : query)
  return {
    ...context,
    region,
    location,
    api: context.api.at(origin).inRegion(region.name),
    navigate: (page, path, query, how) => context.navigate(page, path, page === context.route.page ? query : carried(page, query), how),
    href: (page, path, query) => context.href(page, path, carried(page, query)),
    live: {
      get last() { return narrowed(context.live.last) },
      subscribe: (name, listener) => context.live.subscribe(name, name === 'state' ? (state) => listener(narrowed(state)) : listener),
    },
  }
}

/** @param {any} context @param {Region} region @returns {Promise<{origin: string, location: string}>} */
async function nearestMember({ api, location, signal }, region) {
  if (region.member) return { origin: '', location }
  let reason = 'none has a public address'
  for (const origin of region.urls) {
    try {
      const { headers } = await api.at(origin).response('GET', `/regions/${segment(region.name)}`, { signal, timeout: probeMs })
      return { origin, location: headers.get('X-Gdn-Region') ?? origin }
    } catch (error) {
      signal.throwIfAborted()
      reason = error.message
    }
  }
  if (region.outside === 'forward') return { origin: '', location }
  throw new ApiError({
    status: 0, code: 'region-unreachable', message: `No member of region ${region.name} answers this browser: ${reason}`,
    next: `Try again, or open the console at ${firstOf(region.locations, 3)}. If a member has just joined, reload the page.`,
  })
}
