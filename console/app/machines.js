// How pages show the machines of a location that has several.

import { h } from './dom.js'
import { count, visible } from './text.js'

const tones = { owner: 'good', joining: 'warn', drained: 'warn', down: 'bad' }

export const machineBadge = (machine) => h('span', { class: ['badge', tones[machine.state]] }, visible(machine.state))

export function machineSummary(machines) {
  const down = machines.filter((m) => m.state === 'down').length
  return down === 0 ? 'All machines are up.' : `${down} of ${machines.length} machines ${down === 1 ? 'is' : 'are'} down.`
}

/**
 * Returns the terms of a list of machines. Those of several replica sets are counted by state, because they are many and may share names.
 * @param {{name: string, state: string, set?: string}[]} machines
 */
export function machineTerms(machines) {
  if (!machines[0]?.set) return machines.flatMap((m) => [h('dt', null, visible(m.name)), h('dd', null, machineBadge(m))])
  return [...new Set(machines.map((m) => m.state))].sort()
    .flatMap((state) => [h('dt', null, machineBadge({ state })), h('dd', null, count(machines.filter((m) => m.state === state).length))])
}

const shownFabrics = 3

// fabricSummary keeps the row of a machine short, however many fabrics it runs.
export function fabricSummary(fabrics) {
  const names = fabrics.slice(0, shownFabrics).map((name) => visible(name)).join(', ')
  return fabrics.length > shownFabrics ? `${names} and ${count(fabrics.length - shownFabrics)} more` : names || '–'
}
