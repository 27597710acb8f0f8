// Conditions of roles, such as d.owner == @user: the attributes that they use, and the documents that they match.

import { parse, stringify } from '../../app/json.js'

/** The attributes that a condition asks for, without those in texts. @param {string} condition @returns {string[]} */
export function attributesIn(condition) {
  const bare = condition.replace(/"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`/g, '""')
  return [...new Set([...bare.matchAll(/@([A-Za-z_]\w*)/g)].map((found) => found[1]))]
}

/** A path as roles and queries write it. @param {string[]} names */
export const pathText = (names) => names.map((one) => (/^[A-Za-z_]\w*$/.test(one) ? one : `\`${one}\``)).join('.')

/** The condition that a field has a value, or equals an attribute such as @user. */
export function equals(field, text, value) {
  return `d.${field} == ${/^@[A-Za-z_]\w*$/.test(text) ? text : stringify(value)}`
}

const most = 10_000 // documents that are counted
const shown = 5

/**
 * Counts the documents of a collection that a condition matches, and returns some of them. It uses an export, which
 * cannot write regardless of the condition's text.
 * @param {any} api @param {string} collection @param {string} condition @param {Record<string, any>} attributes @param {AbortSignal} signal
 * @returns {Promise<{count: string, all: string, some: any[]}>}
 */
export async function matches(api, collection, condition, attributes, signal) {
  // Roles compare missing values and different types more strictly than queries do.
  const { filter } = await api.call('GET', `/role?condition=${encodeURIComponent(condition)}`, { signal })
  const query = `RETURN {
    count: LENGTH(FOR d IN @@of FILTER (
${filter}
) LIMIT ${most + 1} RETURN 1),
    all: LENGTH(FOR d IN @@of LIMIT ${most + 1} RETURN 1),
    some: (FOR d IN @@of FILTER (
${filter}
) LIMIT ${shown} RETURN d) }`
  const bindVars = { '@of': collection, ...Object.fromEntries(attributesIn(condition).map((name) => [name, attributes[name] ?? null])) }
  const { result: [found] } = parse(await api.call('POST', '/export', { body: stringify({ query, bindVars }), raw: true, signal }))
  const words = (n) => (n > most ? `more than ${most}` : String(n))
  return { count: words(found.count), all: words(found.all), some: found.some }
}
