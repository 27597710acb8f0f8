// The layer Replication: how far the locations are in step.
//
// A layer is one view of the planet on the map. `sentence` summarises its state, `figures` appear beneath that, `side`
// makes the list beside the map, and `legend` explains the marks.

import { ms } from '../../app/text.js'
import { verdict } from './blame.js'
import { legend } from './legend.js'
import { Overview } from './overview.js'
import { meanings, perSecond } from './words.js'

export const replication = {
  sentence: verdict,
  // A figure that the sentence already contains is only for screen readers; `quiet` decides that. A `lead` label precedes its
  // figure.
  figures: [
    { name: 'up', label: 'Locations reached', lead: true, of: (t) => `${t.up} of ${t.members}`, bad: (t) => t.up < t.members, quiet: (t) => t.up === t.members },
    { name: 'writes', label: 'Writes', meaning: meanings.writes, of: (t) => perSecond(t.writes) },
    { name: 'arrivals', label: 'Arrivals', meaning: meanings.arrivals, of: (t) => perSecond(t.arrivals) },
    { name: 'worst', label: 'Worst lag', of: (t) => ms(t.lagMs) },
    { name: 'troubles', label: 'Links in trouble', lead: true, of: (t) => String(t.trouble), bad: (t) => t.trouble > 0, quiet: (t) => t.trouble === 0 },
  ],
  side: (tools) => new Overview(tools),
  legend,
}
