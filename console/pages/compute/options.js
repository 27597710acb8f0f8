// The deployment options of a function that its draft holds as the REST API has them: strict, action, runAs, tickets, limits and scheduleIn.

import { h } from '../../app/dom.js'
import { field, input, listOf } from './parts.js'

const limits = { requestsPerSecond: 'Calls per second', queryMillisPerSecond: 'Query milliseconds per second', streams: 'Calls in flight' }

/** The controls, which edit the options in place. @param {Record<string, any>} options @param {() => void} onChange @returns {HTMLElement[]} */
export function optionFields(options, onChange) {
  /** @param {string} name @param {string} label @param {unknown} value what the option is when the box is ticked */
  const flag = (name, label, value = true) => h('label', { class: 'check' }, h('input', {
    type: 'checkbox', checked: options[name] === value, data: { testid: `compute-${name}` },
    onchange: (event) => {
      options[name] = event.target.checked ? value : undefined
      onChange()
    },
  }), label)
  const tickets = input('compute-tickets', { value: (options.tickets ?? []).join(', '), placeholder: 'none', oninput: () => { options.tickets = listOf(tickets.value) } })
  return [
    flag('strict', 'Strict: unhandled rejections and unsupported locale options fail the call'),
    flag('action', 'Action: may await fetch, and is not one transaction'),
    flag('runAs', 'Run with the rights of the caller', 'caller'),
    field('Ticket roles', tickets, 'Roles for which it may issue tickets.'),
  ]
}

const scheduleIn = [['', 'Default of the edition'], ['once', 'Once'], ['regions', 'In each region and shard'], ['auto', 'Once if it can']]

/** Where a schedule runs. @param {Record<string, any>} options @param {() => void} onChange @returns {HTMLElement} */
export function scheduleInField(options, onChange) {
  return field('Runs', h('select', { value: options.scheduleIn ?? '', data: { testid: 'compute-schedule-in' }, onchange: (event) => {
    options.scheduleIn = event.target.value || undefined
    onChange()
  } }, scheduleIn.map(([value, words]) => h('option', { value }, words))))
}

/** The limits of a public function. @param {Record<string, any>} options @returns {HTMLElement} */
export function limitFields(options) {
  return h('div', { class: 'compute-settings' }, Object.entries(limits).map(([name, label]) => field(label, input(`compute-${name}`, {
    type: 'number', min: 0, step: 1, value: options.limits?.[name] || '', placeholder: 'no limit',
    oninput: (event) => { options.limits = { ...options.limits, [name]: Number(event.target.value) } },
  }))))
}
