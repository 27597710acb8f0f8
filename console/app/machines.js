// How pages show the machines of a location that has several.

import { h } from './dom.js'
import { visible } from './text.js'

const tones = { owner: 'good', joining: 'warn', drained: 'warn', down: 'bad' }

export const machineBadge = (machine) => h('span', { class: ['badge', tones[machine.state]] }, visible(machine.state))

export function machineSummary(machines) {
  const down = machines.filter((m) => m.state === 'down').length
  return down === 0 ? 'All machines are up.' : `${down} of ${machines.length} machines ${down === 1 ? 'is' : 'are'} down.`
}
