// The aircraft of the flights demo, positioned by a live query. They are drawn a few times a second, which is enough because they move
// only a few pixels in that time.

import { colour, onTheme } from '../../app/appearance.js'
import { ask } from '../../app/asked.js'
import { h } from '../../app/dom.js'
import { plural } from '../../app/text.js'
import { watchMotion } from './motion.js'
import { say, show } from './paint.js'

const demo = ['aircraft', 'airports', 'routes'] // collections
const text = 'FOR a IN aircraft LIMIT 300 RETURN [a._key, a.position.coordinates[0], a.position.coordinates[1], a.heading]'
const whole = 'FOR a IN aircraft\n  RETURN a\n'
const stepMs = 100
const stillMs = 10_000 // between two pictures without motion
const [shortest, longest] = [300, 3000] // milliseconds from one place to the next
const wing = [[0, -6], [4, 5], [0, 2.5], [-4, 5]] // pixels, to the north

export class Flights {
  constructor(context) {
    this.context = context
    this.planes = new Map() // key -> {from, to, since, took, heading}
    this.canvas = h('canvas', { class: 'planet-flights', aria: { hidden: true } })
    this.words = h('span')
    this.note = h('a', { class: 'planet-aircraft', href: context.href('query', [], { text: whole }), hidden: true, title: 'Open the live query', data: { testid: 'planet-aircraft' }, onclick: (event) => {
      if (event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return
      event.preventDefault()
      ask(whole)
      context.navigate('query', [], { text: whole, live: 1 })
    } }, this.words)
    this.stops = [watchMotion((on) => { this.still = !on }), onTheme(() => { this.ink = '' })]
  }

  /** Follows the aircraft as long as the collections of the demo are there. */
  found(collections) {
    const there = demo.every((name) => collections.some((one) => one.name === name))
    if (there === Boolean(this.following)) return
    this.following?.abort()
    this.following = there ? new AbortController() : null
    if (!there) return this.clear()
    const { signal } = this.following
    this.follow(AbortSignal.any([signal, this.context.signal])).catch(() => this.clear())
  }

  async follow(signal) {
    const { liveQuery } = await import('../../app/livequery.js') // loaded late, because the first view does not need it
    if (!signal.aborted) liveQuery(this.context.api, { query: text }, { signal, onRows: (rows, fresh) => this.take(rows, fresh), onError: () => this.clear() })
  }

  take(rows, fresh) {
    const now = performance.now()
    for (const [key, longitude, latitude, heading] of fresh ?? rows) {
      if (typeof longitude !== 'number' || typeof latitude !== 'number') continue
      const before = this.planes.get(key)
      const to = [longitude, latitude]
      this.planes.set(key, { from: before ? placeAt(before, now) : to, to, since: now, took: before ? Math.min(longest, Math.max(shortest, now - before.since)) : shortest, heading })
    }
    if (this.planes.size > rows.length) {
      const there = new Set(rows.map(([key]) => key))
      for (const key of this.planes.keys()) if (!there.has(key)) this.planes.delete(key)
    }
    say(this.words, `${plural(this.planes.size, 'aircraft', 'aircraft')}, live`)
    show(this.note, this.planes.size > 0)
    this.later()
  }

  /** Draws on a map view from now on. */
  attach(view) {
    this.view = view
    view.canvas.before(this.canvas)
    this.later()
  }

  later() {
    if (this.timer || !this.view) return
    this.timer = setTimeout(() => requestAnimationFrame(() => {
      this.timer = 0
      if (this.planes.size === 0 || this.context.signal.aborted) return
      if (!document.hidden) this.draw(performance.now())
      this.later()
    }), this.still && this.drawn ? stillMs : stepMs)
  }

  draw(now) {
    const { canvas, view: { width, height, project } } = this
    if (!width) return
    const ratio = Math.min(2, globalThis.devicePixelRatio || 1)
    const [w, t] = [Math.round(width * ratio), Math.round(height * ratio)]
    if (canvas.width !== w || canvas.height !== t) Object.assign(canvas, { width: w, height: t })
    const c = canvas.getContext('2d')
    c.setTransform(1, 0, 0, 1, 0, 0)
    c.clearRect(0, 0, w, t)
    const size = ratio * (width < 700 ? 0.7 : 1)
    this.ink ||= colour('--muted') || '#667085'
    c.fillStyle = this.ink
    c.beginPath()
    for (const one of this.planes.values()) {
      const at = project(...placeAt(one, now))
      if (!at) continue
      const turn = (one.heading ?? 0) * Math.PI / 180
      const [sin, cos] = [Math.sin(turn) * size, Math.cos(turn) * size]
      wing.forEach(([x, y], i) => c[i === 0 ? 'moveTo' : 'lineTo'](at[0] * ratio + x * cos - y * sin, at[1] * ratio + x * sin + y * cos))
      c.closePath()
    }
    c.fill()
    this.drawn = true
  }

  clear() {
    this.planes.clear()
    show(this.note, false)
    this.canvas.width = 0 // this clears the canvas
  }

  close() {
    clearTimeout(this.timer)
    this.following?.abort()
    for (const stop of this.stops) stop()
  }
}

/** Where an aircraft is between two places; the short way round the globe. */
function placeAt({ from, to, since, took }, now) {
  const part = Math.min(1, (now - since) / took)
  const east = ((to[0] - from[0] + 540) % 360) - 180
  return [((from[0] + east * part + 540) % 360) - 180, from[1] + (to[1] - from[1]) * part]
}
