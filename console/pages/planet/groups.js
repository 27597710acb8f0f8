// The regions of a large planet on the map. A region whose locations are too close for their names is closed: one badge
// stands for all of them. It opens when the map is enlarged.

import { svg } from '../../app/dom.js'
import { overlap } from './labels.js'
import { flag, mark, say } from './paint.js'
import { byRegion, groupedAbove, isWrong } from './regions.js'

const minLocations = 4 // of a region that can be closed
const roomForName = 34 // pixels to the nearest other location
const openShare = 0.7 // a region that takes this much of the free room is open; zooming to one fills more
const badgeHeight = 22
const compactBelow = 130 // pixels for 90 degrees

class Badge {
  constructor(name) {
    this.name = name
    this.places = []
    this.compact = false // there is room for the number alone
    this.parts = ['name', 'count', 'wrong'].map((part) => svg('tspan', { class: `planet-group-${part}` }, ''))
    this.rect = svg('rect', { y: -badgeHeight / 2, height: badgeHeight, rx: badgeHeight / 2 })
    this.node = svg('g', { class: 'planet-group', role: 'button', tabindex: '0', data: { region: name, testid: `planet-group-${name}` } }, this.rect, svg('text', { y: 4 }, this.parts))
  }

  /** Writes the figures, and tells whether the width of the badge has changed. */
  update(measure) {
    const wrong = this.places.filter((place) => isWrong(place.location)).length
    const full = [`${this.name} `, String(this.places.length), wrong > 0 ? ` \u00b7 ${wrong} in trouble` : '']
    const texts = this.compact ? ['', full[1], wrong > 0 ? ' !' : ''] : full
    texts.forEach((text, i) => say(this.parts[i], text))
    flag(this.node, 'planet-blamed', wrong > 0)
    mark(this.node, 'aria-label', `${full.join('')}. Zoom to this area`)
    const before = this.width
    this.width = Math.max(badgeHeight, Math.ceil(measure(texts.join(''))) + (this.compact ? 10 : 18))
    mark(this.rect, 'x', -this.width / 2)
    mark(this.rect, 'width', this.width)
    return this.width !== before
  }
}

export class Groups {
  /** measure(text) gives the width of a text in pixels. */
  constructor(measure) {
    this.measure = measure
    this.node = svg('g', { class: 'planet-groups' })
    this.badges = new Map() // of the closed regions
    this.extents = new Map() // region -> {x, y, width, height} in pixels
  }

  /**
   * Decides which regions are closed, and sets `grouped` of each marker. view: {room, quarter, closest}: the part of the
   * map that nothing covers, the pixels of 90 degrees, and whether the map cannot be enlarged further.
   */
  arrange(places, { room, quarter, closest }) {
    const regions = places.length > groupedAbove ? byRegion(places, (place) => place.location) : new Map()
    const closed = new Map()
    this.extents.clear()
    for (const [name, own] of regions) {
      const extent = extentOf(own, quarter)
      this.extents.set(name, extent)
      const large = extent.width > openShare * room.width || extent.height > openShare * room.height
      if (own.length >= minLocations && !large && !closest && median(own.map((place) => place.gap)) < roomForName) closed.set(name, own)
    }
    for (const place of places) place.grouped = false
    for (const [name, badge] of this.badges) {
      if (closed.has(name)) continue
      badge.node.remove()
      this.badges.delete(name)
    }
    for (const [name, own] of closed) {
      if (!this.badges.has(name)) this.node.append(this.badges.set(name, new Badge(name)).get(name).node)
      Object.assign(this.badges.get(name), { places: own, compact: quarter < compactBelow })
      for (const place of own) place.grouped = true
    }
    this.update()
  }

  /** Updates the figures of the badges, and tells whether they have to be placed again. */
  update() {
    return [...this.badges.values()].map((badge) => badge.update(this.measure)).includes(true)
  }

  /** Puts each badge near the middle of its region, clear of other badges and of the boxes given. Returns the boxes of the badges. */
  place(clear, mapWidth) {
    const taken = []
    for (const badge of this.badges.values()) {
      const { width } = badge
      const extent = this.extents.get(badge.name)
      const middle = extent.x + extent.width / 2
      const x = middle < 0 || middle > mapWidth ? middle : Math.min(Math.max(middle, width / 2), mapWidth - width / 2)
      const y = extent.y + extent.height / 2
      const boxes = [0, -1, 1, -2, 2, -3, 3, -4, 4].map((step) => ({ x: x - width / 2, y: y + step * (badgeHeight / 2 + 2) - badgeHeight / 2, width, height: badgeHeight }))
      const box = boxes.find((one) => ![...taken, ...clear].some((other) => overlap(one, other))) ?? boxes.find((one) => !taken.some((other) => overlap(one, other))) ?? boxes[0]
      taken.push(box)
      mark(badge.node, 'transform', `translate(${x.toFixed(1)} ${(box.y + badgeHeight / 2).toFixed(1)})`)
    }
    return taken
  }
}

const median = (numbers) => [...numbers].sort((p, q) => p - q)[numbers.length >> 1]

// The edge of the map may cut a region in two; its extent is that of the larger part.
function extentOf(places, quarter) {
  const middle = median(places.map((place) => place.x))
  const near = places.filter((place) => Math.abs(place.x - middle) <= quarter)
  const [xs, ys] = [near.map((place) => place.x), near.map((place) => place.y)]
  const [x, y] = [Math.min(...xs), Math.min(...ys)]
  return { x, y, width: Math.max(...xs) - x, height: Math.max(...ys) - y }
}
