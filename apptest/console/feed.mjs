// News of a planet that a test writes itself, and planets to write of.

import { readFileSync } from 'node:fs'
import http from 'node:http'
import { after } from 'node:test'

// Feed is a stream of news that a test writes itself, in place of the planet's.
export class Feed {
  constructor(state) {
    this.state = state
    this.readers = new Set()
    this.server = http.createServer((request, response) => {
      response.writeHead(200, { 'Content-Type': 'text/event-stream', 'Cache-Control': 'no-store' })
      this.readers.add(response)
      request.on('close', () => this.readers.delete(response))
      this.tell('state', this.state, new Set([response]))
    })
    after(() => this.close())
  }

  async attach(page) {
    await new Promise((resolve) => { this.server.listen(0, '127.0.0.1', () => resolve(null)) })
    const { port } = /** @type {import('node:net').AddressInfo} */ (this.server.address())
    const url = `http://127.0.0.1:${port}/`
    await page.route('**/mesh/live*', (route) => route.continue({ url }))
    return this
  }

  tell(event, value, to = this.readers) {
    if (event === 'state') this.state = value // a page reconnects after 10 seconds of silence
    for (const one of to) one.write(`event: ${event}\ndata: ${JSON.stringify(value)}\n\n`)
  }

  close() {
    this.server.closeAllConnections()
    this.server.close()
  }
}

export function location(name, latitude, longitude, more = {}) {
  return { name, city: '', country: '', incarnation: '0', url: '', latitude, longitude, state: 'up', ready: true, member: true, clockOffsetMs: 0, commits: 0, applied: 0, ...more }
}

export function direction(from, to, more = {}) {
  return { from, to, state: 'up', oneWayMs: 50, rttMs: 100, jitterMs: 0, lossPercent: 0, delivered: 0, lag: { entries: 0, bytes: 0, ms: 0 }, ...more }
}

export function planetOf(locations, links, more = {}) {
  return { location: 'a', incarnation: '0', anchor: 'a', locations, links, vector: {}, stable: {}, watermark: '0', ...more }
}

export const trio = () => [location('a', 50, 8), location('b', -34, 151), location('c', 35, -97)]

export function manyLocations(n) {
  const names = Array.from({ length: n }, (_, i) => `l${String(i).padStart(3, '0')}`)
  const locations = names.map((name, i) => location(name, -50 + ((i * 37) % 1100) / 10, -170 + ((i * 71) % 3400) / 10))
  return planetOf(locations, names.slice(1).flatMap((name) => [direction(names[0], name), direction(name, names[0])]), { location: names[0], anchor: names[0] })
}

// worldCities is a planet in n real cities, each with links to its four nearest and to some far ones.
export function worldCities(n) {
  const rows = readFileSync(new URL('../../mesh/cities.txt', import.meta.url), 'utf8').split('\n').map((line) => line.split('\t')).filter((row) => row.length === 5)
  const locations = rows.slice(0, n).map(([name, city, country, latitude, longitude]) => location(name, Number(latitude), Number(longitude), { city, country }))
  const pairs = new Map()
  for (const one of locations) {
    const away = (other) => Math.hypot(other.latitude - one.latitude, other.longitude - one.longitude)
    const others = locations.filter((other) => other !== one).sort((p, q) => away(p) - away(q))
    for (const other of others.filter((_, i) => i < 4 || i % 32 === 16)) {
      for (const [from, to] of [[one, other], [other, one]]) pairs.set(`${from.name} ${to.name}`, direction(from.name, to.name))
    }
  }
  return planetOf(locations, [...pairs.values()], { location: locations[0].name, anchor: locations[0].name })
}
