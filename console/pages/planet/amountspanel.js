// The side panel of a layer with numbers: the chosen subject, and the number of each location.

import { h } from '../../app/dom.js'
import { count, visible } from '../../app/text.js'
import { paged } from './paged.js'
import { say, show } from './paint.js'
import { placeName } from './words.js'

export class AmountsPanel {
  /**
   * layer has {name, one, title, words(subject) -> {name, unit, about, keyed}} besides what Amounts has; tools: {model, choose}.
   */
  constructor(layer, tools) {
    this.layer = layer
    this.tools = tools
    const id = `planet-${layer.name}`
    this.heading = h('h2', { tabindex: '-1', class: 'grow' }, layer.title)
    this.unit = h('span', { class: 'muted planet-unit' })
    this.subject = h('select', { 'aria-label': 'What to show', data: { testid: `${id}-subject` }, onchange: () => this.choose() })
    this.key = h('input', { type: 'text', autocomplete: 'off', spellcheck: 'false', data: { testid: `${id}-key` }, onchange: () => layer.choose(layer.subject, this.key.value.trim()) })
    this.keyField = h('label', { class: 'field' }, h('span', null, 'Key of the document'), this.key)
    this.about = h('p', { class: 'muted' })
    this.problem = h('p', { class: 'bad', role: 'alert', data: { testid: `${id}-error` } })
    const rows = h('ul', { class: 'planet-locations', data: { testid: id } })
    this.list = paged(rows, { size: 20, noun: 'location', testid: id, key: (one) => one.name, make: (one) => this.row(one), update: (row, one) => row.refresh(one) })
    this.node = h('section', { class: 'planet-panel col', 'aria-label': layer.title, data: { testid: `${id}-panel` } },
      h('header', { class: 'row' }, this.heading, this.unit), this.subject, this.keyField, this.problem, rows, this.list.nav, this.about)
    this.update()
  }

  choose() {
    this.layer.choose(this.layer.subjects[this.subject.selectedIndex])
    this.update()
  }

  row(one) {
    const amount = h('span', { class: 'mono' })
    const row = h('li', null, h('button', { type: 'button', class: 'planet-row', data: { testid: `planet-${this.layer.one}-${one.name}` }, onclick: () => this.tools.choose({ location: one.name }) },
      h('span', { class: 'grow planet-row-name' }, placeName(one)), amount))
    return Object.assign(row, { refresh: (now) => say(amount, count(this.layer.amounts.get(now.name) ?? 0)) })
  }

  update() {
    const { subjects, subject, amounts, failure, key } = this.layer
    const names = subjects.map((one) => this.layer.words(one).name)
    if (names.join('\n') !== this.names) {
      this.names = names.join('\n')
      this.subject.replaceChildren(...names.map((name) => h('option', null, visible(name))))
    }
    this.subject.selectedIndex = subjects.findIndex((one) => one.id === subject?.id)
    const { unit, about, keyed } = this.layer.words(subject ?? {})
    show(this.keyField, Boolean(keyed))
    if (document.activeElement !== this.key) this.key.value = key
    say(this.unit, unit)
    say(this.problem, failure ? visible(`${failure.message}. ${failure.next ?? ''}`) : '')
    show(this.problem, Boolean(failure))
    say(this.about, about)
    const members = this.tools.model.members()
    this.list.set([...members].sort((p, q) => (amounts.get(q.name) || 0) - (amounts.get(p.name) || 0)))
  }

  focus() {
    this.heading.focus()
  }

  destroy() {}
}
