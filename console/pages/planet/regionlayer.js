// The layer Regions: a ring around each member, with one segment for each of its regions. An outline around the members would
// also enclose outsiders.

import { h, svg } from '../../app/dom.js'
import { firstOf, listRegions, shardOf } from '../../app/regions.js'
import { count, plural, short } from '../../app/text.js'
import { verdict } from './blame.js'
import { say, show } from './paint.js'
import { RegionPanel } from './regionpanel.js'

/** @typedef {import('../../app/regions.js').Region} Region */
/** @typedef {{label: string, names: string[], locations: string[], outside: string, colour?: number}} Entry a line of the legend */

const ringRadius = 10.5
const noteLength = 10 // characters up to which two regions are named below a location
const segmentGap = 0.03 // of a turn

export class Regions {
  name = 'regions'
  title = 'Regions'
  /** @type {Region[]} */
  subjects = []
  /** @type {Entry[]} */
  entries = []
  /** @type {Entry[]} */
  drawn = []
  collections = []
  typed = '' // the key that is looked up
  figures = [
    { name: 'regions-total', label: 'regions', of: () => count(this.subjects.length) },
    { name: 'regions-placed', label: 'placed collections', of: () => count(this.collections.filter((one) => one.placement).length) },
  ]

  /** @param {any} context @param {() => void} open shows this layer */
  constructor(context, open) {
    this.context = context
    this.rings = svg('g', { class: 'planet-rings', 'aria-hidden': 'true', data: { testid: 'planet-rings' } })
    this.opener = h('button', { class: 'button small', type: 'button', data: { testid: 'planet-regions-open' }, onclick: open })
    this.hint = h('p', { class: 'row muted planet-regions-hint', hidden: true }, 'Figures cover global collections.', this.opener)
  }

  /** Reads the regions. After a failure the last ones stay, and the page tries again. @param {any[]} collections */
  async load(collections) {
    this.collections = collections
    const regions = await listRegions(this.context).catch(() => this.subjects)
    this.subjects = regions
    this.entries = entriesOf(regions)
    say(this.opener, `Show ${plural(regions.length, 'region')}`)
    show(this.hint, regions.length > 0)
  }

  attach(view) {
    this.view = view
    view.above.prepend(this.rings)
    view.onLayout = () => this.drawn.length > 0 && this.paint()
  }

  sentence(model) {
    return verdict(model)
  }

  side(tools) {
    return new RegionPanel(this, tools)
  }

  /** Marks the members of some regions on the map. @param {Entry[]} entries */
  draw(entries) {
    if (JSON.stringify(entries) === JSON.stringify(this.drawn)) return
    this.drawn = entries
    if (this.view) this.paint()
  }

  paint() {
    const notes = new Map()
    this.rings.replaceChildren()
    for (const [name, { x, y }] of this.view.places) {
      const own = this.drawn.filter((entry) => entry.locations.includes(name))
      if (own.length === 0) continue
      const labels = own.map((entry) => short(entry.label, 18))
      notes.set(name, firstOf(labels, labels.slice(0, 2).join('').length > noteLength ? 1 : 2))
      this.rings.append(svg('g', { transform: `translate(${x.toFixed(1)} ${y.toFixed(1)}) rotate(-90)`, data: { name } }, own.map(segment)))
    }
    this.view.note(notes)
  }
}

/** @param {Entry} entry @param {number} i @param {Entry[]} all */
function segment({ colour }, i, { length }) {
  const dashes = length > 1 ? { 'stroke-dasharray': `${1 / length - segmentGap} 1`, transform: `rotate(${360 * i / length})` } : {}
  return svg('circle', { r: ringRadius, pathLength: 1, data: { colour: String(colour) }, ...dashes })
}

/** Shards with the same members and policy share one entry. @param {Region[]} regions @returns {Entry[]} */
function entriesOf(regions) {
  const entries = new Map()
  for (const { name, locations, outside } of regions) {
    const { of } = shardOf(name)
    const id = of > 0 ? `${of} ${outside} ${[...locations].sort()}` : name
    if (!entries.has(id)) entries.set(id, { label: name, names: [], locations, outside })
    const entry = entries.get(id)
    const n = entry.names.push(name)
    if (n > 1) entry.label = n === of ? `${of} shards` : `${n} of ${of} shards`
  }
  return [...entries.values()]
}
