// Follows the log of one function, or of all, with one long poll for each location.

import { aborted, segment } from './api.js'
import { h, replace } from './dom.js'
import { empty, failure } from './states.js'
import { places } from './subscriptions.js'
import { clock, count, short, visible } from './text.js'

/** @typedef {{number: number, at: string, level: string, text: string, function?: string, region?: string}} Line */
/** @typedef {Line & {key: string, place: string, searched: string, node?: HTMLElement}} Entry */

const maxKept = 5000 // lines that the filter searches
const maxShown = 500
const maxPerPoll = 1000
const pauseMs = 250 // between the polls of a busy log
const retryMs = 3000 // after a location did not answer
const waitSeconds = 20

const levels = [['', 'All levels'], ['warn error', 'Warnings and errors'], ['error', 'Errors']]

/** @param {any} context @param {string} name of a function; empty for all @param {AbortSignal} signal @returns {HTMLElement} */
export const liveLog = (context, name, signal) => new LiveLog(context, name, signal).node

class LiveLog {
  /** @param {any} context @param {string} name @param {AbortSignal} signal */
  constructor(context, name, signal) {
    this.context = context
    this.name = name
    this.signal = signal
    /** @type {Entry[]} in the order of time */
    this.entries = []
    /** @type {Entry[] | null} the entries when the user stopped following */
    this.frozen = null
    this.followed = new Set()
    this.unreachable = new Set()
    this.overrun = false
    this.build()
    this.discover()
  }

  build() {
    this.filter = h('input', { type: 'search', autocomplete: 'off', spellcheck: 'false', data: { testid: 'log-filter' }, class: 'grow', placeholder: this.name ? 'Location or text' : 'Function, location or text', aria: { label: 'Filter' }, oninput: () => this.draw() })
    this.level = h('select', { aria: { label: 'Level' }, onchange: () => this.draw() }, levels.map(([value, words]) => h('option', { value }, words)))
    const follow = h('input', { type: 'checkbox', checked: true, onchange: () => {
      this.frozen = follow.checked ? null : this.entries
      if (follow.checked) this.list.scrollTop = this.list.scrollHeight
      this.draw()
    } })
    this.list = h('ol', { class: 'compute-log compute-lines', tabindex: 0, aria: { label: 'Log' }, data: { testid: 'compute-log' } })
    this.nothing = empty({ title: 'Nothing is logged yet', text: 'What a function writes with console.log appears here as it runs, and so do its errors.' })
    this.note = h('p', { class: 'muted' })
    this.node = h('div', { class: 'col' }, h('div', { class: 'toolbar compute-log-filter' }, this.filter, this.level, h('label', { class: 'check' }, follow, 'Follow')), this.nothing, this.list, this.note)
  }

  // discover repeats because the list of locations can arrive after the page has opened.
  discover() {
    if (this.signal.aborted) return
    for (const place of places(this.context)) {
      if (!this.followed.has(place.name)) this.follow(place)
      this.followed.add(place.name)
    }
    setTimeout(() => this.discover(), pauseMs)
  }

  /** @param {{name: string, api: any}} place */
  async follow(place) {
    const { signal } = this
    const path = this.name ? `/functions/${segment(this.name)}/logs` : '/application/logs'
    for (let after = 0, wait = 0; !signal.aborted;) {
      try {
        const { result } = await place.api.call('GET', path, { query: { after, limit: maxPerPoll, wait }, signal })
        this.unreachable.delete(place.name)
        this.overrun ||= wait > 0 && result.length === maxPerPoll
        this.add(place.name, result)
        after = result.at(-1)?.number ?? after
        wait = waitSeconds
      } catch (error) {
        if (aborted(error) || signal.aborted) return
        if (error.status === 403 && place.name === this.context.location) {
          replace(this.node, failure(error))
          return
        }
        this.unreachable.add(place.name)
        after = wait = 0 // a restarted location counts from the beginning
      }
      this.draw()
      await new Promise((resolve) => setTimeout(resolve, wait > 0 ? pauseMs : retryMs))
    }
  }

  /** Skips known lines, which a location repeats after a failed poll. @param {string} location @param {Line[]} lines */
  add(location, lines) {
    const known = new Set(this.entries.map((one) => one.key))
    const added = lines.map((line) => {
      const place = line.region ? `${location}/${line.region}` : location
      const text = short(line.text, 4000)
      return { ...line, place, text, key: `${place} ${line.number} ${line.at}`, searched: `${place} ${this.name ? '' : line.function} ${text}`.toLowerCase() }
    }).filter((one) => !known.has(one.key))
    this.entries = [...this.entries, ...added].sort((a, b) => Number(a.at > b.at) - Number(a.at < b.at)).slice(-maxKept)
  }

  draw() {
    const entries = this.frozen ?? this.entries
    const words = this.filter.value.toLowerCase().split(/\s+/)
    const level = this.level.value
    const matches = entries.filter((one) => (!level || level.includes(one.level)) && words.every((word) => one.searched.includes(word)))
    this.show(matches.slice(-maxShown).map((one) => (one.node ??= this.row(one))))
    this.nothing.hidden = entries.length > 0
    this.note.textContent = [
      entries.length > 0 && matches.length === 0 && 'No line matches.',
      matches.length > maxShown && `These are the last ${maxShown} of ${count(matches.length)} lines.`,
      this.overrun && 'Lines may be missing: they were logged faster than this page reads them.',
      this.unreachable.size > 0 && `Not shown: the log of ${visible([...this.unreachable].join(', '))}.`,
    ].filter(Boolean).join(' ')
  }

  /** Leaves existing rows in place, so that they keep the selection and the focus. @param {HTMLElement[]} rows */
  show(rows) {
    const { list } = this
    const atEnd = list.scrollTop + list.clientHeight >= list.scrollHeight - 8
    const wanted = new Set(rows)
    for (const row of [...list.children]) if (!wanted.has(row)) row.remove()
    let next = list.firstElementChild
    for (const row of rows) {
      if (row === next) next = next.nextElementSibling
      else list.insertBefore(row, next)
    }
    if (atEnd) list.scrollTop = list.scrollHeight
  }

  /** @param {Entry} entry */
  row({ level, at, place, text, function: name }) {
    return h('li', { data: { level } }, h('time', { datetime: at, title: at }, clock(new Date(at))), h('span', { class: 'compute-line-place' }, visible(place)),
      this.name ? null : h('a', { href: this.context.href('compute', ['functions', name]) }, visible(name)),
      h('span', { class: 'compute-line-text' }, visible(text, { lines: true })))
  }
}
