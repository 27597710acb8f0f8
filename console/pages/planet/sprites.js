// Caches the moving shapes of the map, because hundreds of strokes with soft edges cost more than the rest of a frame. Each
// picture is drawn on first use. It is stored as a bitmap, because a canvas would be copied each time it is drawn.

const fades = [0.62, 0.44, 0.28, 0.16, 0.07] // the thread behind a dot, piece by piece
const sizes = [1.6, 2.2, 3.4] // radius by entries: few, some, many
const grain = 6 // pixels; threads that end this close together are one picture
const longest = 120 // pixels of a thread
const maxPixels = 4_000_000 // limit for all pictures on a plain screen; beyond it the cache is cleared
const steps = 24 // of a ring from its first to its last moment

export class Sprites {
  constructor(ratio, colours) {
    this.ratio = ratio
    this.colours = colours
    this.dots = new Map()
    this.rings = new Map()
    this.pixels = 0
    this.canvas = new OffscreenCanvas(1, 1)
    this.context = this.canvas.getContext('2d')
  }

  close() {
    for (const kind of [this.dots, this.rings]) {
      for (const { image } of kind.values()) image.close()
      kind.clear()
    }
    this.pixels = 0
  }

  /** A dot and its thread, which ends dx and dy pixels from it: {image, x, y}, its middle within the picture. */
  dot(late, entries, dx, dy) {
    const scale = Math.min(1, longest / Math.hypot(dx, dy)) / grain
    const u = Math.round(dx * scale)
    const v = Math.round(dy * scale)
    const size = entries >= 100 ? 2 : entries >= 8 ? 1 : 0
    const key = (((u + 64) * 128 + v + 64) * 2 + late) * sizes.length + size
    return this.dots.get(key) ?? this.keep(this.dots, key, this.drawDot(late ? this.colours.warn : this.colours.accent, sizes[size], u * grain, v * grain))
  }

  /** A ring at t of its time, 0 to 1. */
  ring(arrival, t) {
    const step = Math.floor(t * steps)
    const key = 2 * step + arrival
    return this.rings.get(key) ?? this.keep(this.rings, key, this.drawRing(arrival, (step + 0.5) / steps))
  }

  keep(kind, key, one) {
    if (this.pixels > maxPixels * this.ratio ** 2) this.close()
    this.pixels += one.image.width * one.image.height
    kind.set(key, one)
    return one
  }

  drawDot(colour, radius, dx, dy) {
    return this.draw([Math.min(0, dx), Math.min(0, dy), Math.max(0, dx), Math.max(0, dy)], radius + 1, (c) => {
      c.strokeStyle = c.fillStyle = colour
      for (let k = 0; k < fades.length && (dx !== 0 || dy !== 0); k++) {
        c.globalAlpha = fades[k]
        c.lineWidth = 1.9 - k * 0.2
        c.beginPath()
        c.moveTo(dx * k / fades.length, dy * k / fades.length)
        c.lineTo(dx * (k + 1) / fades.length, dy * (k + 1) / fades.length)
        c.stroke()
      }
      c.globalAlpha = 1
      c.beginPath()
      c.arc(0, 0, radius, 0, 2 * Math.PI)
      c.fill()
    })
  }

  drawRing(arrival, t) {
    const radius = 5 + t * (arrival ? 7 : 13)
    return this.draw([0, 0, 0, 0], radius + 2, (c) => {
      c.globalAlpha = (1 - t) * (arrival ? 0.45 : 0.9)
      c.strokeStyle = this.colours.accent
      c.lineWidth = arrival ? 1 : 2
      c.beginPath()
      c.arc(0, 0, radius, 0, 2 * Math.PI)
      c.stroke()
    })
  }

  // draw makes the picture of a box around 0, 0, in pixels of the page.
  draw([left, top, right, bottom], margin, paint) {
    const { ratio, canvas, context } = this
    const x = Math.ceil((margin - left) * ratio)
    const y = Math.ceil((margin - top) * ratio)
    canvas.width = x + Math.ceil((right + margin) * ratio)
    canvas.height = y + Math.ceil((bottom + margin) * ratio)
    context.setTransform(ratio, 0, 0, ratio, x, y)
    paint(context)
    return { image: canvas.transferToImageBitmap(), x, y }
  }
}
