// The bar above the page while the console is viewed as a role.

import { h, replace } from './dom.js'
import { icon } from './icons.js'
import { visible } from './text.js'

// viewingBar returns {node, set(as)}. `as` is {role, fabric, attributes}, or nothing to hide the bar.
export function viewingBar(back) {
  const words = h('span', { class: 'grow', role: 'status' })
  const leave = h('button', { class: 'button', type: 'button', data: { testid: 'viewing-back' }, onclick: back }, 'Back to your own view')
  const node = h('div', { class: 'banner viewing', hidden: true, data: { testid: 'viewing' } }, icon('access'), words, leave)
  return {
    node,
    set(as) {
      node.hidden = !as
      if (!as) return
      const given = Object.entries(as.attributes ?? {}).map(([name, value]) => `${name} = ${typeof value === 'string' ? value : JSON.stringify(value)}`)
      replace(words, 'Viewing as ', h('strong', {}, visible(as.role)), given.length > 0 ? ` with ${visible(given.join(', '))}` : '', '. ', h('span', { class: 'wide-only' }, 'What you change is really changed.'))
    },
  }
}
