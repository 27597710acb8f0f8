// The latest attempts of all locations to send the HTTP requests of a function or pipeline.

import { segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { busy, empty, failure } from '../../app/states.js'
import { places } from '../../app/subscriptions.js'
import { ms, time, visible } from '../../app/text.js'

/** @typedef {{at: string, id: string, attempt: number, method: string, server: string, ms: number, status?: number, error?: string, place: string}} Delivery */

const maxRows = 100
const pollMs = 3000
const titles = ['Time', 'Location', 'Request', 'Attempt', 'Took', 'Outcome']
const numeric = ['Attempt', 'Took']

/**
 * Fills a panel, and returns a function that closes it.
 * @param {HTMLElement} panel @param {any} context @param {string} kind @param {string} name
 */
export function deliveriesView(panel, context, kind, name) {
  const stopping = new AbortController()
  const { signal } = stopping
  const silent = h('p', { class: 'muted' })
  const host = h('div', {}, busy())
  panel.append(h('div', { class: 'col' }, host, silent))
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer
  let shown = ''

  async function poll() {
    const began = performance.now()
    const all = places(context)
    const replies = await Promise.allSettled(all.map((place) => place.api.call('GET', `/${kind}s/${segment(name)}/deliveries`, { signal, timeout: 8000 })))
    if (signal.aborted) return
    const [here] = replies
    const missing = all.filter((_, i) => replies[i].status === 'rejected').map((place) => visible(place.name))
    silent.textContent = missing.length > 0 ? `Not shown: the deliveries of ${missing.join(', ')}.` : ''
    /** @type {Delivery[]} */
    const list = replies.flatMap((reply, i) => (reply.status === 'fulfilled' ? reply.value.result.map((one) => ({ ...one, place: all[i].name })) : []))
      .sort((a, b) => Date.parse(b.at) - Date.parse(a.at)).slice(0, maxRows)
    const state = JSON.stringify([here.status, list])
    if (state !== shown) replace(host, here.status === 'rejected' && list.length === 0 ? failure(here.reason) : table(list)) // a redraw would lose focus and selection
    shown = state
    timer = setTimeout(poll, Math.max(pollMs, 4 * (performance.now() - began)))
  }
  poll()
  return () => {
    stopping.abort()
    clearTimeout(timer)
  }
}

/** @param {Delivery[]} list */
function table(list) {
  if (list.length === 0) return empty({ title: 'No request was sent yet', text: 'Each location lists its last 50 attempts to reach another server since it started.' })
  return h('div', { class: 'data-scroll', tabindex: 0, role: 'group', aria: { label: 'Deliveries' } },
    h('table', { class: 'compute-table compute-deliveries', data: { testid: 'compute-deliveries' } },
      h('thead', {}, h('tr', {}, titles.map((title) => h('th', { scope: 'col', class: numeric.includes(title) ? 'right' : '' }, title)))),
      h('tbody', {}, list.map(row))))
}

/** @param {Delivery} one */
function row(one) {
  const accepted = !one.error && one.status >= 200 && one.status < 300
  return h('tr', {}, h('th', { scope: 'row' }, h('time', { datetime: one.at }, time(one.at))), h('td', {}, visible(one.place)),
    h('td', { title: `Message ${one.id}` }, `${one.method} ${visible(one.server)}`), h('td', { class: 'right' }, String(one.attempt)), h('td', { class: 'right' }, ms(one.ms)),
    h('td', {}, h('span', { class: `badge ${accepted ? 'good' : 'bad'}` }, String(one.status ?? 'no answer')), one.error ? ` ${visible(one.error)}` : ''))
}
