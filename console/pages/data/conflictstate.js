// The current state of conflicts. The feed of conflicts reports only the outcome at the time, so the documents are read
// to see which value is still in use.
import { elements, kind, member, members } from './scan.js'
import { at, canonical, parsePath, read, write } from './tree.js'

/**
 * @typedef {{value?: string, partial?: boolean}} Side
 * @typedef {{collection: string, key: string, path: string, kept: Side, lost: Side, state?: string}} Conflict
 */

const QUERY = 'FOR c IN @conflicts LET d = DOCUMENT(c.id) RETURN d == null ? null : KEEP(d, c.names)'

/** The members of a document that tell about a conflict. @param {Conflict} c */
function namesOf(c) {
  if (c.path !== '') return [parsePath(c.path)[0]]
  return [...new Set([c.kept, c.lost].flatMap(side => (isObject(side.value) ? members(side.value).map(m => m.name) : [])))]
}

/** @param {string | undefined} text */
const isObject = text => text !== undefined && kind(text) === 'object'

/** Is this what stands there now? @param {Conflict} c @param {Side} side @param {string} now */
function stands(c, side, now) {
  if (now === 'null') return side.value === undefined
  const value = at(read(now), parsePath(c.path))
  if (side.value === undefined || value === undefined) return side.value === value
  if (c.path !== '' && !side.partial) return write(value) === canonical(side.value)
  return isObject(side.value) && members(side.value).every(m => canonical(m.text) === canonical(member(write(value), m.name) ?? 'null'))
}

/**
 * Sets the state of each conflict: 'kept', 'lost' when that value is in use
 * again, 'changed' when neither is.
 * @param {{call: Function}} api @param {Conflict[]} conflicts @param {AbortSignal} signal
 */
export async function learnStates(api, conflicts, signal) {
  conflicts = conflicts.filter(c => c.key !== '') // the others concern no document
  if (conflicts.length === 0) return
  const list = conflicts.map(c => ({ id: `${c.collection}/${c.key}`, names: namesOf(c) }))
  const text = await api.call('POST', '/cursor', { body: { query: QUERY, bindVars: { conflicts: list }, batchSize: list.length }, raw: true, signal })
  elements(member(text, 'result') ?? '[]').forEach((now, i) => {
    const c = conflicts[i]
    c.state = stands(c, c.kept, now) ? 'kept' : stands(c, c.lost, now) ? 'lost' : 'changed'
  })
}
