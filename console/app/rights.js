// The escrow of bounded counters: by how much each location can change one without coordination.

import { segment } from './api.js'

/**
 * What a location knows of the bounded counters of a document: {FIELD: {value, min, max, locations: {NAME: {down, up}}}}.
 * A location that is left out has no rights.
 */
export async function rightsOf(api, collection, key, signal) {
  return (await api.call('GET', `/rights/${segment(collection)}/${segment(key)}`, { signal })).counters
}
