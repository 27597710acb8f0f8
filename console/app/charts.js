// Cards with charts of figures over a span of time. They reload while the page is visible.
//
// A group is {id, title, unit, bytes, lines: [{label, color, of}], total}. `of` is the name of a figure. `total`, if given, reduces a
// line's values to the number above the chart, which is otherwise the latest.

import { aborted } from './api.js'
import { chart } from './chart.js'
import { dataOf, latest } from './chartdata.js'
import { h, replace } from './dom.js'
import { spanPicker } from './history.js'
import { busy, failure } from './states.js'
import { bytes } from './text.js'

const pollMs = 5_000

export class Charts {
  /** @param {{groups: any[], read: (span: string, signal: AbortSignal) => Promise<any>, testid: string, title?: string, spans?: string[][], beside?: any}} what @param {AbortSignal} signal */
  constructor({ groups, read, testid, title = 'Charts', spans, beside = null }, signal) {
    this.read = read
    this.testid = testid
    this.signal = signal
    this.span = 'hour'
    this.kept = null
    this.drawn = new Map()
    /** @type {any} */
    this.timer = 0
    this.turn = {}
    this.trouble = h('div')
    const grid = h('div', { class: 'charts', data: { testid: `${testid}-metrics` } }, groups.map((group) => this.card(group)))
    const picker = spanPicker(this.span, `${testid}-span`, (span) => {
      this.span = span
      this.load()
    }, spans)
    this.node = h('section', { class: 'col', aria: { label: title } }, h('div', { class: 'toolbar' }, h('h2', { class: 'grow' }, title), beside, picker), this.trouble, grid)
    signal.addEventListener('abort', () => this.end(), { once: true })
  }

  card(group) {
    const waiting = busy('Loading')
    const now = h('p', { class: 'charts-now' })
    const card = h('section', { class: 'card charts-one', aria: { label: group.title }, data: { testid: `${this.testid}-chart-${group.id}` } }, h('h3', {}, group.title), now, waiting)
    this.draw(group, card, now).then(() => waiting.remove(), (error) => replace(waiting, failure(error, null)))
    return card
  }

  async draw(group, card, now) {
    const write = writer(group)
    const drawn = await chart(card, { label: group.title, height: 130, compact: true, binary: group.bytes, series: group.lines.map(({ label, color }) => ({ label, color })), format: write })
    if (this.signal.aborted) {
      drawn.destroy()
      return
    }
    const set = (kept) => {
      const data = dataOf(group, kept)
      drawn.set(data)
      replace(now, data.slice(1).map((values, i) => h('span', { class: 'charts-line' }, mark(group.lines[i].color), `${group.lines[i].label} `, h('strong', {}, write(group.total ? group.total(values) : latest(values))))))
    }
    this.drawn.set(group.id, { set, destroy: () => drawn.destroy() })
    if (this.kept) set(this.kept)
  }

  // load requests the span, and polls while the page is visible.
  async load() {
    clearTimeout(this.timer)
    const turn = (this.turn = {})
    try {
      const kept = await this.read(this.span, this.signal)
      if (turn !== this.turn) return
      this.kept = kept
      replace(this.trouble)
      for (const one of this.drawn.values()) one.set(kept)
    } catch (error) {
      if (this.signal.aborted || turn !== this.turn || aborted(error)) return
      replace(this.trouble, failure(error, () => this.load()))
    }
    if (!this.signal.aborted) this.timer = setTimeout(() => this.again(), pollMs)
  }

  again() {
    if (document.hidden) document.addEventListener('visibilitychange', () => this.load(), { once: true, signal: this.signal })
    else this.load()
  }

  end() {
    clearTimeout(this.timer)
    for (const one of this.drawn.values()) one.destroy()
  }
}

// mark shows the colour of a line; the colour is a token, so that it follows the theme.
function mark(color) {
  return h('span', { class: 'charts-mark', aria: { hidden: 'true' }, style: { backgroundColor: `var(${color})` } })
}

function writer(group) {
  const rest = group.unit === 'bytes/s' ? '/s' : ''
  return (value) => {
    if (value === null || value === undefined) return '–'
    if (group.bytes) return bytes(value) + rest
    const digits = Math.abs(value) >= 100 ? 0 : Math.abs(value) >= 10 ? 1 : 2
    return `${Number(value.toFixed(digits))}${group.unit === '/s' ? '/s' : group.unit ? ` ${group.unit}` : ''}`
  }
}
