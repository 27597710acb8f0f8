// What a role allows, in words.

import { short, visible } from '../../app/text.js'

/** What the roles allow that every fabric has. */
export const builtIn = {
  read: 'Reads everything in the fabric: collections, graphs and query workers.',
  write: 'Reads and writes all documents, but creates and drops no collections.',
  admin: 'Does everything in the fabric: also collections, indexes, query workers, and who has which role.',
}

/** Rights to a collection, as the editor offers them. */
export const levels = [['read', 'Read'], ['read write', 'Read and write'], ['write', 'Write, but not read'], ['admin', 'Everything, also drop it'], ['', 'Nothing']]

/** The level of a list of rights. @param {string[]} rights */
export function levelOf(rights) {
  if (rights.includes('admin')) return 'admin'
  return ['read', 'write'].filter((one) => rights.includes(one)).join(' ')
}

const did = { read: 'reads', 'read write': 'reads and writes', write: 'writes, but does not read,', admin: 'does everything in', '': 'sees nothing of' }
const nameOf = (collection, others) => (collection === '*' ? `all ${others}` : visible(collection))

/** The rules of a role as the server answers it, without its name and the server's remarks. @param {Record<string, any>} role */
export function rulesOf(role) {
  return Object.fromEntries(Object.entries(role).filter(([name]) => !['name', 'implied', 'warnings'].includes(name)))
}

/** The rights to a collection that a role speaks of. An entry under fields or rows alone grants read access. @returns {string[]} */
export function rightsTo(rules, collection) {
  if (rules.fabric?.includes('admin')) return ['admin']
  return rules.collections?.[collection] ?? rules.collections?.['*'] ?? rules.fabric ?? ['read']
}

/**
 * The wildcard's entry under fields or rows, if it covers the collection. It applies unless the collection has its own entry.
 * @param {Record<string, any> | undefined} entries @param {string} collection
 */
export const wildcardFor = (entries, collection) => (collection === '*' || collection.startsWith('_') ? undefined : entries?.['*'])

/** The entry under fields or rows that applies to a collection. @param {Record<string, any> | undefined} entries @param {string} collection */
export const entryFor = (entries, collection) => entries?.[collection] ?? wildcardFor(entries, collection)

/** The collections that a role mentions, named ones before the wildcard. */
export function collectionsOf(rules) {
  const all = new Set([...Object.keys(rules.collections ?? {}), ...Object.keys(rules.fields ?? {}), ...Object.keys(rules.rows ?? {})])
  return [...all].sort((a, b) => Number(a === '*') - Number(b === '*') || (a < b ? -1 : 1))
}

/** The sentences that say what a role allows. @returns {string[]} */
export function sentences(rules) {
  const out = rules.fabric ? [`${did[levelOf(rules.fabric)]} everything in the fabric`.replace('in everything in', 'in')] : []
  const named = collectionsOf(rules)
  for (const of of named) {
    const { hide = [], change } = entryFor(rules.fields, of) ?? {}
    const condition = entryFor(rules.rows, of)
    out.push([
      `${did[levelOf(rightsTo(rules, of))]} ${nameOf(of, named.length > 1 ? 'other collections' : 'collections')}`,
      hide.length > 0 && `without ${hide.map((one) => visible(one)).join(', ')}`,
      change && `changes only ${change.map((one) => visible(one)).join(', ') || 'nothing'}`,
      condition && `only where ${visible(short(condition, 120))}`,
    ].filter(Boolean).join(', '))
  }
  for (const name of Object.keys(rules.memberships ?? {})) {
    const { collection, select, where } = rules.memberships[name]
    const terms = Object.entries(where).map(([field, value]) => `${field} is ${value}`).join(' and ')
    out.push(visible(`takes @${name} from ${select} of ${collection} where ${short(terms, 120)}`))
  }
  const workers = Object.keys(rules.workers ?? {})
  if (workers.length > 0) out.push(`runs ${workers.map((one) => (one === '*' ? 'all query workers' : visible(one))).join(', ')}`)
  for (const pattern of Object.keys(rules.topics ?? {})) {
    const verbs = [['publish', 'publishes'], ['subscribe', 'subscribes']].filter(([right]) => rules.topics[pattern].includes(right))
    out.push(`${verbs.map(([, verb]) => verb).join(' and ')} to the MQTT topics ${visible(short(pattern, 120))}`)
  }
  if (rules.operations?.deny?.length > 0) out.push(`is denied ${visible(rules.operations.deny.join(', '))}`)
  return (out.length > 0 ? out : ['allows nothing']).map((one) => one[0].toUpperCase() + one.slice(1))
}
