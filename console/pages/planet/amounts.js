// A layer that shows one number for each location, of a subject that can be chosen: homes.js and backlogs.js are such layers, and say
// what they count. See replication.js for what a layer is.

import { aborted } from '../../app/api.js'
import { count } from '../../app/text.js'
import { AmountsPanel } from './amountspanel.js'
import { legend } from './legend.js'

const pollMs = 2_000 // the minimum time between polls
const pauseFactor = 4 // the pause is at least this many times the duration of a poll

export class Amounts {
  /** changed() is called when there are other numbers. */
  constructor(context, changed) {
    this.context = context
    this.changed = changed
    this.subjects = [] // {id, ...}
    this.subject = null
    this.key = '' // of a document, where the subject needs one
    this.amounts = new Map() // by location; NaN where it is not known
    this.failure = null
    this.shown = false
    this.legend = legend
  }

  get total() { return [...this.amounts.values()].reduce((sum, n) => sum + (n || 0), 0) }

  /** Sets the subjects that can be chosen. */
  offer(subjects) {
    if (subjects.map((one) => one.id).join('\n') === this.subjects.map((one) => one.id).join('\n')) return
    this.subjects = subjects
    if (!subjects.some((one) => one.id === this.subject?.id)) this.choose(subjects[0] ?? null)
  }

  choose(subject, key = '') {
    this.subject = subject
    this.key = key
    this.amounts = new Map()
    this.failure = null
    if (this.shown) this.poll()
  }

  /** Shows the numbers on the map, by note(texts), until stop. */
  start(note) {
    this.shown = true
    this.note = note
    this.poll()
  }

  stop() {
    this.shown = false
    clearTimeout(this.timer)
    this.note?.(null)
  }

  async poll() {
    clearTimeout(this.timer)
    const { subject } = this
    const began = performance.now()
    try {
      if (subject && !document.hidden) await /** @type {any} */ (this).read(subject) // each layer has its own
      if (subject === this.subject) this.failure = null
    } catch (error) {
      if (aborted(error)) return
      if (subject === this.subject) this.failure = error
    }
    if (!this.shown || subject !== this.subject) return
    this.note(new Map([...this.amounts].map(([name, n]) => [name, count(n)])))
    this.changed()
    this.timer = setTimeout(() => this.poll(), Math.max(pollMs, pauseFactor * (performance.now() - began)))
  }

  side(tools) {
    return new AmountsPanel(this, tools)
  }
}
