// The building blocks of the application's page.

import { aborted } from '../../app/api.js'
import { append, h, replace } from '../../app/dom.js'
import { busy, failure } from '../../app/states.js'
import { count, visible } from '../../app/text.js'

/** @typedef {{kind: string, name: string}} Named */
/** @typedef {Named & {action: string, details?: string[], destructive?: string}} Change */

const firstItems = 20
const moreItems = 500

/**
 * Shows the reply to a GET request, or its failure. Each part of a page loads alone, since a role can deny single operations.
 * @param {any} context @param {string} path @param {AbortSignal} signal @param {(reply: any) => unknown} render @returns {HTMLElement}
 */
export function loaded(context, path, signal, render) {
  const node = h('div', { class: 'col' }, busy())
  async function load() {
    try {
      replace(node, await render(await context.api.call('GET', path, { signal })))
    } catch (error) {
      if (!aborted(error)) replace(node, failure(error, load))
    }
  }
  load()
  return node
}

/** @param {string} title @param {string} about @param {unknown} content */
export function section(title, about, content) {
  return h('section', { class: 'card col compute-findings', aria: { label: title } }, h('h2', {}, title), about ? h('p', { class: 'muted' }, about) : null, content)
}

/** Lists the first items, and the others on request. @template T @param {T[] | undefined} items @param {(item: T, index: number) => unknown} render */
export function itemList(items, render) {
  if (!items?.length) return h('p', {}, 'None.')
  const list = h('ul', { class: 'col application-items' })
  const more = h('button', { class: 'button small application-more', type: 'button', onclick: () => extend(moreItems) })
  /** @param {number} n */
  function extend(n) {
    const from = list.children.length
    append(list, items.slice(from, from + n).map((item, i) => h('li', {}, render(item, from + i))))
    const left = items.length - list.children.length
    more.hidden = left === 0
    more.textContent = `Show more (${count(left)} left)`
  }
  extend(firstItems)
  return [list, more]
}

/** @param {Change} change */
export function changeItem(change) {
  return [
    actionBadge(change.action), ' ', named(change),
    change.details?.map((text) => h('p', { class: text.startsWith('warning: ') ? 'compute-note' : 'muted' }, visible(text))),
    change.destructive ? h('p', { class: 'bad' }, `Destructive: ${visible(change.destructive)}`) : null,
  ]
}

/** @param {string} text @param {string} [colour] */
export const badge = (text, colour) => h('span', { class: ['badge', colour] }, visible(text))

/** @param {string} action */
export const actionBadge = (action) => badge(action, { create: 'good', update: 'warn', remove: 'bad' }[action])

/** @param {string} text */
export const code = (text) => h('code', {}, h('bdi', {}, visible(text)))

/** @param {string[]} names */
export const codes = (names) => names.map((name, i) => [i > 0 ? ', ' : '', code(name)])

/** @param {Named} object */
export const named = ({ kind, name }) => [`${visible(kind)} `, name ? code(name) : null]
