// The order of columns. Documents store their members sorted by name, so the console puts first what tells rows apart. For an imported
// file, the browser remembers the order for its session.

import { kind } from './scan.js'

/** @typedef {{n: number, numbers: number, nested: number, vectors: number, length: number}} Field in how many rows it occurs, how often with each shape, and the total length of its values */

const NAMING = /(^|[_ -])(title|name|label|subject|headline|username|email)$/i
const NAMING_SUFFIX = /[a-z](Title|Name)$/
const VECTOR = /^\[(\s*-?\d[\d.eE+-]*\s*,){15}/
const LONG_TEXT = 80 // characters

/** Adds a value to what is known of its field. @param {Field | undefined} field @param {string} text JSON @returns {Field} */
export function observe(field = { n: 0, numbers: 0, nested: 0, vectors: 0, length: 0 }, text) {
  field.n++
  field.length += text.length
  if (kind(text) === 'number') field.numbers++
  if (text[0] === '{' || text[0] === '[') field.nested++
  if (VECTOR.test(text)) field.vectors++
  return field
}

/** Whether a field holds the name of its row. @param {string} name @param {Field} [field] */
export const isNaming = (name, field) => Boolean(field) && (NAMING.test(name) || NAMING_SUFFIX.test(name)) && field.nested + field.numbers === 0

/** Whether a cell would tell a reader nothing: an embedding, or the descriptors of files. @param {string} name @param {Field} field */
const isOpaque = (name, field) => name === '_files' || 2 * field.vectors > field.n

/** Names come first, then short values, long texts, objects and lists. @param {string} name @param {Field} [field] */
function rank(name, field) {
  if (!field) return 1
  if (isOpaque(name, field)) return 4
  if (isNaming(name, field)) return 0
  if (2 * field.nested > field.n) return 3
  return field.length / field.n > LONG_TEXT ? 2 : 1
}

/** Sorts names by rank, and within one by name. @param {string[]} names @param {Map<string, Field>} fields */
export const inReadingOrder = (names, fields) => [...names].sort().sort((a, b) => rank(a, fields.get(a)) - rank(b, fields.get(b)))

/** Chooses the fields that a table shows at first. Common ones beat rare ones. @param {Map<string, Field>} fields @param {number} rows @param {number} most */
export function firstColumns(fields, rows, most) {
  const readable = [...fields].filter(([name, field]) => !isOpaque(name, field))
  const rarity = (/** @type {Field} */ field) => (2 * field.n >= rows ? 0 : rows - field.n)
  const chosen = (readable.length > 0 ? readable : [...fields]).sort((a, b) => rarity(a[1]) - rarity(b[1]) || rank(...a) - rank(...b))
  return inReadingOrder(chosen.slice(0, most).map(([name]) => name), fields)
}

const KEPT = 'selvedge.columns'
const MAX_COLLECTIONS = 50 // collections

/** @returns {[string, string[]][]} collections with their columns, the latest last */
function kept() {
  try {
    return JSON.parse(sessionStorage.getItem(KEPT) ?? '[]')
  } catch {
    return [] // the storage is unavailable, or has another format
  }
}

/** @param {{name: string, context: {fabric: string}}} host */
const idOf = ({ name, context }) => `${context.fabric}/${name}`

/** @param {{name: string, context: {fabric: string}}} host @param {string[]} names */
export function rememberOrder(host, names) {
  const id = idOf(host)
  try {
    sessionStorage.setItem(KEPT, JSON.stringify([...kept().filter(([other]) => other !== id), [id, names.slice(0, 200)]].slice(-MAX_COLLECTIONS)))
  } catch { /* without storage columns keep their usual order */ }
}

/** Names in the order of the file, the others behind. @param {{name: string, context: {fabric: string}}} host @param {string[]} names */
export function inFileOrder(host, names) {
  const order = kept().find(([id]) => id === idOf(host))?.[1] ?? []
  return [...order.filter(name => names.includes(name)), ...names.filter(name => !order.includes(name))]
}
