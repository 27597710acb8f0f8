// The users and API keys that hold roles in the chosen fabric.

import { segment } from '../../app/api.js'

const maxHolders = 300 // users and keys whose roles are requested

/** @typedef {{kind: 'user' | 'key', name: string, of?: string}} Holder `of` is the user of a key */
/** @typedef {{roles: string[], unlimited: boolean}} Held */

/** The path of a holder. @param {Holder} holder */
export const pathOf = (holder) => `/${holder.kind}/${segment(holder.name)}`

/**
 * Reads what a holder has in the fabric of an api.
 * @param {any} api @param {Holder} holder @param {AbortSignal} signal @returns {Promise<Held>}
 */
export async function heldBy(api, holder, signal) {
  const reply = await api.call('GET', `${pathOf(holder)}/roles`, { signal })
  return { roles: reply.result ?? [], unlimited: reply.unlimited }
}

/** Lists users and keys, each with its roles. `more` counts those that were left out. */
export async function holders(api, signal) {
  const [users, keys] = await Promise.all(['/user', '/key'].map((path) => api.system.call('GET', path, { signal })))
  const all = [
    ...users.result.map((one) => ({ kind: 'user', name: one.user })),
    ...keys.result.map((one) => ({ kind: 'key', name: one.keyid, of: one.user })),
  ]
  const list = await Promise.all(all.slice(0, maxHolders).map(async (one) => ({ ...one, ...await heldBy(api, one, signal) })))
  return { list, more: all.length - list.length }
}
