// The Usage tab: what a tenant used at the location that is shown, and how much of each of its limits.

import { aborted } from '../../app/api.js'
import { Charts } from '../../app/charts.js'
import { h, replace } from '../../app/dom.js'
import { spans } from '../../app/history.js'
import { failure } from '../../app/states.js'
import { bytes, count, visible } from '../../app/text.js'

const line = (label, color, of) => ({ label, color, of })
const sum = (values) => values.reduce((all, one) => all + (one ?? 0), 0)
const most = (values) => values.reduce((all, one) => Math.max(all, one ?? 0), 0)

const groups = [
  { id: 'requests', title: 'Requests', unit: '', total: sum, lines: [line('reads', '--accent', 'reads'), line('writes', '--good', 'writes'), line('queries', '--warn', 'queries'), line('others', '--muted', 'calls')] },
  { id: 'processor', title: 'Processor time', unit: 's', total: sum, lines: [line('used', '--accent', 'processorS')] },
  { id: 'traffic', title: 'Traffic', unit: 'bytes', bytes: true, total: sum, lines: [line('received', '--good', 'bytesIn'), line('sent', '--accent', 'bytesOut')] },
  { id: 'stored', title: 'Peak storage', unit: 'bytes', bytes: true, total: most, lines: [line('documents', '--accent', 'storedBytes')] },
  { id: 'streams', title: 'Peak open streams', unit: '', total: most, lines: [line('open', '--accent', 'openStreams')] },
]

/** What limits are called, by their name in plans. */
const names = {
  'stored-bytes': 'Stored data', 'requests-per-minute': 'Requests in this minute', 'processor-per-minute': 'Processor time in this minute', streams: 'Open streams',
  'egress-per-day': 'Sent today (UTC)', fabrics: 'Fabrics', collections: 'Collections of a fabric',
}

/** @param {HTMLElement} panel @param {any} context */
export function usageTab(panel, context) {
  const stop = new AbortController()
  const signal = AbortSignal.any([context.signal, stop.signal])
  const limits = h('div', { class: 'col', data: { testid: 'access-limits' } })
  const nothing = h('p', { class: 'muted', hidden: true, data: { testid: 'access-usage-none' } }, 'This tenant has made no requests here in this time.')
  const state = { tenant: '' }
  const ask = async (span) => {
    try {
      return await context.api.system.call('GET', '/usage', { query: { span, ...(state.tenant && { tenant: state.tenant }) }, signal, timeout: 10_000 })
    } catch (error) {
      replace(limits)
      if (error.status === 403 && !signal.aborted) { // a retry would be refused too
        stop.abort()
        replace(panel, failure(error))
      }
      throw error
    }
  }
  const read = async (span) => {
    const reply = await ask(span)
    replace(limits, limitsOf(reply))
    nothing.hidden = ['calls', 'reads', 'writes', 'queries', 'streams'].some((name) => reply.total[name] > 0)
    return { at: reply.at.map((ms) => ms / 1000), figures: { ...reply.figures, processorS: reply.figures.processorMs.map((ms) => ms === null ? null : ms / 1000) } }
  }
  const picker = h('select', { hidden: true, aria: { label: 'Tenant' }, data: { testid: 'access-usage-tenant' }, onchange: () => {
    state.tenant = picker.value
    replace(limits)
    charts.load()
  } })
  const charts = new Charts({ groups, read, testid: 'access-usage', title: 'Used', spans: spans.slice(1), beside: picker }, signal)
  replace(panel, limits, nothing, charts.node)
  charts.load()
  fillTenants(context, picker, signal)
  return () => stop.abort()
}

/** Offers all tenants to callers who may list them. Other callers get only their own, and need no choice. */
async function fillTenants(context, picker, signal) {
  try {
    const { result } = await context.api.system.call('GET', '/tenants', { signal })
    if (result.length < 2) return
    replace(picker, result.map(({ tenant }) => h('option', { value: tenant }, visible(tenant))))
    picker.value = context.tenant
    picker.hidden = false
  } catch (error) {
    if (!aborted(error)) picker.hidden = true
  }
}

/** @param {any} reply */
function limitsOf({ tenant, plan, location, limits }) {
  const none = limits.every((one) => one.most === 0)
  return h('section', { class: 'card col', aria: { label: 'Limits' } },
    h('div', { class: 'row' }, h('h2', { class: 'grow' }, `Limits of ${visible(tenant)} at ${visible(location)}`), plan && h('span', { class: 'badge', data: { testid: 'access-plan' } }, `plan ${visible(plan)}`)),
    none && h('p', { class: 'muted', data: { testid: 'access-limits-none' } }, 'This tenant has no limits here. The figures are what it uses now.'),
    h('ul', { class: 'access-limits' }, limits.map(limitItem)))
}

function limitItem({ name, unit, used, most }) {
  const write = unit === 'bytes' ? bytes : unit === 'milliseconds' ? (ms) => `${count(Math.round(ms / 100) / 10)} s` : count
  const words = names[name] ?? visible(name)
  const full = most > 0 && used >= most
  return h('li', { data: { testid: `access-limit-${name}` } },
    h('span', {}, words),
    h('span', { class: ['access-used', full && 'warn'] }, most > 0 ? `${write(used)} of ${write(most)}${full ? ', at the limit' : ''}` : write(used)),
    most > 0 && h('meter', { min: 0, max: most, high: most * 0.8, optimum: 0, value: Math.min(used, most), aria: { label: `${words}: ${write(used)} of ${write(most)}` } }))
}
