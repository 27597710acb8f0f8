// A live query, whose rows change with the data. It has the interface of a Run, so that all views can show it.

import { liveQuery } from '../../app/livequery.js'
import { clock } from '../../app/text.js'
import { bodyOf, read } from './runner.js'

export class LiveRun {
  /** what: {text, binds}. changed() is called after each change, once per frame at most. */
  constructor(api, { text, binds }, changed) {
    this.api = api
    this.text = text
    this.binds = binds
    this.changed = changed
    this.rows = []
    this.state = 'new' // running until the first result, then done; stopped or failed
    Object.assign(this, { warnings: [], stats: null, count: null, more: false, capped: false, profileText: '' }) // the remaining fields of a Run
    this.live = true
    this.version = 0 // of the rows
    this.fresh = new Set() // rows that are different since they were drawn
    this.connected = false
    this.error = null
    this.control = new AbortController()
    this.first = new Promise((resolve) => { this.arrived = () => resolve(null) })
  }

  get busy() { return this.state === 'running' }
  get following() { return this.live && (this.state === 'running' || this.state === 'done') && !this.control.signal.aborted }

  /** start is fulfilled with the first result, or when there will be none. */
  start() {
    this.begun = performance.now()
    this.state = 'running'
    this.changed()
    liveQuery(this.api, bodyOf({ text: this.text, binds: this.binds }), {
      signal: this.control.signal, read,
      every: /\bDATE_NOW\s*\(/i.test(this.text) ? 1 : undefined, // the only function whose value changes with the time
      onRows: (rows, fresh) => this.take(rows, fresh),
      onState: (state) => {
        this.connected = state === 'open'
        this.draw()
      },
      onError: (error) => {
        this.error = error
        this.end('failed')
      },
    })
    return this.first
  }

  take(rows, fresh) {
    this.rows = rows
    this.version++
    if (fresh) fresh.forEach((row) => this.fresh.add(row))
    else this.fresh.clear()
    this.at = new Date()
    this.connected = true
    if (this.state === 'running') this.tookMs = performance.now() - this.begun
    this.state = 'done'
    this.arrived()
    this.draw()
  }

  draw() {
    this.due ||= requestAnimationFrame(() => {
      this.due = 0
      this.changed()
      this.fresh.clear()
    })
  }

  /** sentence describes the state of the query. */
  sentence() {
    if (!this.at) return ''
    if (!this.following) return `Stopped at ${clock(this.at)}`
    return this.connected ? `Live, last change at ${clock(this.at)}` : `Connecting again; these are the rows of ${clock(this.at)}`
  }

  end(state) {
    this.state = state
    this.control.abort()
    this.arrived()
    this.changed()
  }

  /** stop ends the query and keeps its rows. */
  async stop() {
    if (this.following) this.end(this.at ? 'done' : 'stopped')
  }

  next() {}

  close() {
    this.changed = () => {}
    cancelAnimationFrame(this.due)
    this.control.abort()
    this.arrived()
  }
}
