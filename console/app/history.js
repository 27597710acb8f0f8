// The history of a location's figures, which the location stores across restarts.

import { h } from './dom.js'

// spans are the available time ranges, each with the label that follows "last".
export const spans = [['minutes', '10 min'], ['hour', 'hour'], ['day', 'day'], ['month', 'month']]

const least = 30 // steps that a chart shows, even for a new location

// history requests a span and returns {at, figures}, with times in seconds. It starts at the first known value.
export async function history(api, span, signal) {
  const reply = await api.call('GET', '/mesh/history', { query: { span }, signal, timeout: 10_000 })
  const known = reply.figures.memoryBytes.findIndex((one) => one !== null)
  const from = Math.min(known < 0 ? Infinity : known, reply.at.length - least)
  return {
    at: reply.at.slice(from).map((ms) => ms / 1000),
    figures: Object.fromEntries(Object.entries(reply.figures).map(([name, values]) => [name, values.slice(from)])),
  }
}

// spanPicker is the control that selects a span.
export function spanPicker(selected, testid, changed, all = spans) {
  const node = h('select', { aria: { label: 'Time shown' }, data: { testid }, onchange: () => changed(node.value) },
    all.map(([value, words]) => h('option', { value }, `last ${words}`)))
  node.value = selected
  return node
}
