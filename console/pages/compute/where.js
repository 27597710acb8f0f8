// At which locations a function or pipeline runs, on the map and as a table, and the way to move a pipeline.

import { aborted, segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { bytes, count, visible } from '../../app/text.js'
import { placesOf } from './home.js'
import { perSecond } from './model.js'
import { workMap } from './workmap.js'

const placements = {
  origin: 'Each location handles the messages that were published there.',
  key: 'Messages with the same key are handled at one location, in 16 groups of keys.',
  one: 'One location handles all messages.',
  everywhere: 'Each location handles the messages of all locations.',
}

/** {set(worker), close()} in a panel. */
export function whereView(panel, context, now, kind) {
  const stopping = new AbortController()
  const picture = h('div', { class: 'compute-map', data: { testid: 'compute-map' } })
  const rows = h('tbody')
  const isPipeline = kind === 'pipeline'
  const titles = ['Location', 'Rate', 'Waiting', 'Errors', isPipeline ? 'Size of state' : 'Refused', 'State']
  const words = isPipeline ? placements[now.placement] ?? '' : now.stream ? 'Each location handles the messages that were published there.' : 'The location that receives a call runs it, on its own data.'
  const move = isPipeline ? mover(context, now.name, stopping.signal) : null
  panel.append(h('div', { class: 'col' }, h('p', { data: { testid: 'compute-placement' } }, words, isPipeline ? [' ', h('a', { href: '/docs/pipelines/locations#where-events-meet', target: '_blank' }, 'Other placements')] : null), picture,
    h('div', { class: 'data-scroll', tabindex: 0, role: 'group', aria: { label: 'Locations' } }, h('table', { class: 'compute-table', data: { testid: 'compute-places' } },
      h('thead', {}, h('tr', {}, isPipeline ? h('th', { scope: 'col' }, 'Runs here') : null, titles.map((one, i) => h('th', { scope: 'col', class: i > 0 && i < titles.length - 1 ? 'right' : '' }, one)))), rows)), move?.node))
  const map = workMap(picture, stopping.signal)
  const cells = new Map() // by location; they are updated in place, so that a click is not lost to a redraw
  return {
    set(worker) {
      const places = placesOf(context, [worker])
      map.set(places)
      if (String(places.map((one) => one.name)) !== String([...cells.keys()])) {
        cells.clear()
        move?.clear()
        replace(rows, places.map(({ name, city }) => {
          const figures = titles.slice(1).map((title) => h('td', { class: title === 'State' ? '' : 'right' }))
          cells.set(name, figures)
          return h('tr', { data: { place: name } }, move ? h('td', {}, move.box(name, city || name)) : null, h('th', { scope: 'row' }, visible(city || name)), figures)
        }))
      }
      for (const [name, figures] of cells) {
        const at = worker.at.get(name)
        const texts = at ? [perSecond(at.rate), count(at.waiting), count(at.errors), isPipeline ? bytes(at.bytes) : count(at.refused)] : figures.slice(1).map(() => '')
        texts.push(at?.why ? visible(at.why) : at?.failing ? 'the last call failed' : at ? '' : 'nothing to do here')
        figures.forEach((cell, i) => {
          if (cell.textContent !== texts[i]) cell.textContent = texts[i]
        })
      }
      move?.set(worker.about.locations ?? [])
    },
    close: () => stopping.abort(),
  }
}

// mover is the control for where a pipeline runs: {node, box(location, label), clear(), set(locations)}. An empty list means
// all locations.
function mover(context, name, signal) {
  const boxes = new Map() // by location
  let is = [] // the locations that the server reported last
  const chosen = () => [...boxes].filter(([, box]) => box.checked).map(([place]) => place)
  const listed = () => (is.length > 0 ? [...boxes.keys()].filter((place) => is.includes(place)) : [...boxes.keys()])
  const button = h('button', { class: 'button primary', type: 'button', data: { testid: 'compute-move', needs: 'admin' }, onclick: () => run() }, 'Move it')
  const hint = h('span', { class: 'muted' }, 'Choose the locations where it runs. What it has counted moves with it.')
  let changed = false
  const show = () => {
    changed = String(chosen()) !== String(listed())
    button.disabled = !changed || chosen().length === 0
  }

  async function run() {
    const to = chosen()
    button.disabled = true
    try {
      const { result } = await context.api.call('PUT', `/pipelines/${segment(name)}/locations`, { body: { locations: to.length === boxes.size ? [] : to }, signal })
      is = result.locations
      context.toast('good', [`${visible(name)} moves to ${to.length === boxes.size ? 'all locations' : to.map((one) => visible(one)).join(', ')}`, ...result.warnings.map((one) => visible(one))].join('. '))
    } catch (error) {
      if (!aborted(error)) context.toast('bad', `${error.message}. ${error.next ?? ''}`)
    }
    show()
  }

  return {
    node: h('div', { class: 'toolbar' }, button, hint),
    box(place, label) {
      const box = h('input', { type: 'checkbox', data: { needs: 'admin' }, aria: { label: `Runs at ${visible(label)}` }, onchange: show })
      box.checked = is.length === 0 || is.includes(place)
      boxes.set(place, box)
      return box
    },
    clear: () => boxes.clear(),
    set(locations) {
      is = locations
      if (!changed) for (const [place, box] of boxes) box.checked = is.length === 0 || is.includes(place)
      show()
    },
  }
}
