// The legend of the layer Regions, and the answer to "Where is this document stored?". The typed key stays in the browser.

import { h } from '../../app/dom.js'
import { firstOf, includes, policies, regionOfKey, storedWords } from '../../app/regions.js'
import { visible } from '../../app/text.js'
import { paged } from './paged.js'
import { mark, say, show } from './paint.js'

/** @typedef {import('../../app/regions.js').Region} Region */
/** @typedef {import('./regionlayer.js').Entry} Entry */

const colours = 6 // the map shows one page of the legend, so no colour stands for two regions
const mostMembers = 6 // named in a line that is not selected

const idOf = (/** @type {Entry} */ entry) => entry.names[0]

export class RegionPanel {
  selected = ''

  /** @param {import('./regionlayer.js').Regions} layer @param {{showFound: (names: Set<string> | null) => void}} tools */
  constructor(layer, tools) {
    this.layer = layer
    this.tools = tools
    this.heading = h('h2', { tabindex: '-1' }, 'Regions')
    this.key = h('input', {
      type: 'search', value: layer.typed, placeholder: 'Key or _id', autocomplete: 'off', spellcheck: 'false', data: { testid: 'planet-regions-key' }, oninput: () => this.lookUp(),
    })
    this.answer = h('p', { role: 'status', data: { testid: 'planet-regions-answer' } })
    this.rows = h('ul', { class: 'planet-locations', data: { testid: 'planet-regions-legend' } })
    this.list = paged(this.rows, { size: colours, noun: 'line', testid: 'planet-regions-legend', key: idOf, make: (entry) => this.row(entry), update: (row, entry) => row.refresh(entry) })
    this.list.nav.addEventListener('click', () => this.select(''))
    this.node = h('section', { class: 'planet-panel col', 'aria-label': 'Regions' }, h('header', null, this.heading),
      h('label', { class: 'field' }, h('span', null, 'Where is this document stored?'), this.key), this.answer, this.rows, this.list.nav)
    this.lookUp()
  }

  lookUp() {
    this.layer.typed = this.key.value
    this.selected = ''
    this.update()
  }

  /** @param {string} id */
  select(id) {
    this.layer.typed = this.key.value = ''
    this.selected = id === this.selected ? '' : id
    this.update()
  }

  /** @param {Entry} first */
  row(first) {
    const swatch = h('span', { class: 'planet-swatch' })
    const [name, members, policy, about] = [h('strong'), h('span', { class: 'grow muted' }), h('span', { class: 'badge' }), h('p', { class: 'muted planet-region-about' })]
    const button = h('button', { type: 'button', class: 'planet-row planet-region', data: { testid: `planet-regions-line-${idOf(first)}` }, onclick: () => this.select(idOf(first)) }, swatch, name, members, policy)
    const row = h('li', null, button, about)
    row.refresh = (/** @type {Entry} */ entry) => {
      const selected = idOf(entry) === this.selected
      row.entry = entry
      mark(swatch, 'data-colour', entry.colour)
      mark(button, 'aria-pressed', String(selected))
      say(name, entry.label)
      say(members, visible(firstOf(entry.locations, selected ? Infinity : mostMembers)))
      say(policy, entry.outside)
      say(about, `${entry.names.length > 1 ? `${firstOf(entry.names, 16)}. ` : ''}${policies[entry.outside] ?? ''}`)
      show(about, selected && !this.layer.typed)
    }
    return row
  }

  update() {
    const { layer } = this
    const entries = layer.entries.map((entry, i) => ({ ...entry, colour: i % colours }))
    const { text, region } = locate(layer.typed.trim(), layer.subjects, layer.collections)
    const chosen = entries.find((entry) => entry.names.includes(region?.name ?? this.selected))
    this.selected = chosen ? idOf(chosen) : ''
    say(this.answer, visible(text))
    mark(this.answer, 'class', layer.typed ? null : 'muted')
    this.list.set(entries)
    if (chosen) this.list.reveal(this.selected)
    layer.draw(chosen ? [{ ...chosen, label: region?.name ?? chosen.label }] : [...this.rows.children].map((row) => row.entry))
    this.tools.showFound(chosen ? new Set(chosen.locations) : null)
  }

  focus() {
    this.heading.focus()
  }

  destroy() {
    this.tools.showFound(null)
  }
}

/**
 * Says where a document with this key or _id is stored, if it exists.
 * @param {string} typed @param {Region[]} regions @param {any[]} collections
 * @returns {{text: string, region?: Region}}
 */
function locate(typed, regions, collections) {
  if (typed === '') return { text: 'The key stays in your browser.' }
  const [, name, key] = /^(?:([^/:]+)\/)?(.*)$/s.exec(typed)
  const collection = collections.find((one) => one.name === name)
  if (name && !collection) return { text: `There is no collection ${name} that you can read.` }
  if (collection?.isLocal) return { text: `${name} is local: a document stays at the location that wrote it.` }
  if (collection && !collection.placement) return { text: `${name} is global: every location of the fabric stores it.` }
  const prefix = regionOfKey(key)
  const region = regions.find((one) => one.name === prefix)
  if (!region || (collection && !includes(collection.placement, prefix))) {
    return { text: `This key begins with no region of ${name ?? 'the fabric'}. Enter the whole key, as in REGION:KEY${name ? '' : ', or an _id'}.` }
  }
  return { region, text: storedWords(region) + (collection ? '' : ' This holds if its collection is placed.') }
}
