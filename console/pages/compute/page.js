// The Compute page: functions and pipelines, which run beside the data.
//   /console/compute                    all of them, and where they run
//   /console/compute/flow               how they connect to streams and collections
//   /console/compute/samples            what to begin with
//   /console/compute/functions/NAME     one of them; ?tab= says which part. Without a name it is a new one, of ?sample= if that is given
//   /console/compute/pipelines/NAME     likewise

import { h, replace } from '../../app/dom.js'
import { firstOf, listRegions } from '../../app/regions.js'
import { detail } from './detail.js'
import { flow } from './flow.js'
import { gallery } from './gallery.js'
import { home } from './home.js'

export const title = 'Compute'

const kinds = { functions: 'function', pipelines: 'pipeline' }
const views = { flow, samples: gallery }

export function mount(root, context) {
  let current = null
  let shown = ''
  let note = null

  listRegions(context).then((regions) => {
    const hidden = regions.filter((one) => !one.member && one.outside !== 'forward').map((one) => `${one.name} (at ${firstOf(one.locations, 3)})`)
    if (hidden.length === 0) return
    note = h('p', { class: 'muted' }, `By policy, backlogs, faults and pipeline counts at this location leave out ${hidden.join(', ')}. Open the console there to see them.`)
    root.prepend(note)
  }, () => {}) // the views report an unreachable location

  function show(route) {
    const [part = '', name = ''] = route.path
    const address = JSON.stringify([part, name, name ? '' : route.query.get('sample')])
    if (address === shown && current.changed) return current.changed(route)
    shown = address
    current?.close?.()
    context.route = route
    current = Object.hasOwn(kinds, part) ? detail(context, kinds[part], name, route) : Object.hasOwn(views, part) ? views[part](context) : home(context)
    replace(root, note, current.node)
  }
  show(context.route)
  return { unmount: () => current.close?.(), changed: show }
}
