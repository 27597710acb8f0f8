// The sold-out concert demo: all locations sell the same seats concurrently, one of them is cut off midway and returns, and
// each seat is sold exactly once. This module runs the sale; concertview.js shows it.

import { aborted, segment } from '../../app/api.js'
import { rightsOf } from '../../app/rights.js'
import { plural, visible } from '../../app/text.js'
import { toCutOff } from './bend.js'
import { kilometres } from './arc.js'
import { consoleOf } from './words.js'

export const seats = 1000
export const key = 'tonight'
const field = 'seats'
const maxShops = 10

const saleMs = 18_000 // the duration of the sale without waits
const cutAfter = 0.3 // of the seats
const healAfter = 0.7
const cutMs = 9_000 // a limit, because sales slow down once a location needs escrow from the others
const timeoutMs = 120_000
const pollMs = 400
const comeBackMs = 700 // until the next buyer tries at a location that could not reach the others
const lastBuyers = 3 // that each location turns away at the end
const demand = [1.4, 0.6, 1, 1.2, 0.8] // uneven demand forces transfers of escrow
const maxTries = 20

/** Why the concert cannot be sold on this planet now, or null. */
export function whyNoConcert(model) {
  if (!model.dev) return 'Links can be cut only in selvedge dev.'
  return shopsOf(model).length < 2 ? 'This needs two locations that are up.' : null
}

const shopsOf = (model) => model.members().filter((one) => one.look === 'up' && consoleOf(one.url)).slice(0, maxShops)

export class Concert {
  /** tools: {model, context, bender}; changed is called after every change. */
  constructor({ model, context, bender }, changed) {
    this.model = model
    this.context = context
    this.bender = bender
    this.changed = changed
    this.shops = shopsOf(model).map((location, i) => ({
      location, api: location.name === context.location ? context.api : context.api.at(location.url), demand: demand[i % demand.length],
      sold: 0, refused: 0, left: null, state: 'closed', // closed, open, waiting, sold out
    }))
    const [near] = this.shops
    this.far = [...this.shops].sort((p, q) => kilometres(near.location, q.location) - kilometres(near.location, p.location))[0]
    this.phase = 'ready' // ready, opening, selling, cut, healed, counting, done, failed
    this.collection = ''
    this.cut = []
    this.soldWhileCut = 0
    this.unsure = 0 // buyers that got no answer
    this.counter = NaN // what the database says is left at the end
    this.stopped = new AbortController()
    this.signal = AbortSignal.any([context.signal, this.stopped.signal])
  }

  get sold() { return this.shops.reduce((sum, shop) => sum + shop.sold, 0) }
  get refused() { return this.shops.reduce((sum, shop) => sum + shop.refused, 0) }
  /** Whether each seat was sold once: the replies to buyers and the database's counter agree. */
  get exact() { return this.sold === seats && this.counter === 0 && this.unsure === 0 }

  enter(phase) {
    this.phase = phase
    this.changed()
  }

  call(shop, method, path, options = {}) {
    return shop.api.call(method, path, { signal: this.signal, timeout: 15_000, ...options })
  }

  /** Runs the whole sale. */
  async run() {
    this.enter('opening')
    await this.open()
    this.enter('selling')
    const watching = this.watch()
    await Promise.all([this.direct(), ...this.shops.map((shop) => this.sellAt(shop))])
    this.enter('counting')
    await this.count()
    this.enter('done')
    await watching
  }

  /** Makes a collection of its own, with a stock that never goes below 0, and waits until each location knows it. */
  async open() {
    const [first] = this.shops
    for (let n = 1; this.collection === ''; n++) {
      const name = n === 1 ? 'concert' : `concert-${n}`
      try {
        await this.call(first, 'POST', '/collection', { body: { name, crdt: { [field]: { type: 'counter', min: 0 } } } })
        this.collection = name
      } catch (error) {
        if (error.code !== 'collection-exists' || n === 100) throw error
      }
    }
    await this.call(first, 'POST', `/document/${this.collection}`, { body: { _key: key, [field]: seats } })
    await this.everywhere('all locations know the seats', (left) => left === seats)
  }

  /** Cuts off the location that is farthest away, and lets it come back. */
  async direct() {
    await this.until(() => this.sold >= cutAfter * seats)
    const { name } = this.far.location
    const cut = toCutOff(this.model, name)
    const before = this.far.sold
    this.cut = cut // set first, so that a partly applied cut is healed too
    await this.bender.setState(cut, 'cut', `Cut off ${name} from all others`)
    this.enter('cut')
    const end = performance.now() + cutMs
    await this.until(() => this.sold >= healAfter * seats || performance.now() > end)
    this.soldWhileCut = this.far.sold - before
    await this.heal()
    this.enter('healed')
  }

  async heal() {
    if (this.cut.length === 0) return
    await this.bender.setState(this.cut, 'up', `Healed the links of ${this.far.location.name}`)
    this.cut = []
  }

  /** Sends buyers one after another, until several find the concert sold out. */
  async sellAt(shop) {
    shop.state = 'open'
    const all = this.shops.reduce((sum, one) => sum + one.demand, 0)
    const pace = saleMs / seats * all / shop.demand
    let next = performance.now()
    for (let late = 0; late < lastBuyers;) {
      await this.rest(next - performance.now())
      next = Math.max(next, performance.now() - 10 * pace) + pace
      const answer = await this.buy(shop)
      if (answer === 'sold') shop.sold++
      else shop.refused++
      if (answer === 'sold out') late++
      if (answer === 'waiting') next = performance.now() + comeBackMs
      shop.state = answer === 'sold' ? 'open' : answer
      this.changed()
    }
  }

  /** One buyer wants one seat: 'sold', 'sold out', or 'waiting' when other locations would have to be asked and cannot be. */
  async buy(shop) {
    const query = `FOR d IN \`${this.collection}\` FILTER d._key == @key UPDATE d WITH {${field}: d.${field} - 1} IN \`${this.collection}\` RETURN 1`
    for (let tries = 1; ; tries++) {
      try {
        // Without a deadline of its own, a purchase is refused at once during a cut, and a slow commit does not leave it undecided.
        const { result } = await this.call(shop, 'POST', '/cursor', { body: { query, bindVars: { key } }, timeout: timeoutMs })
        if (result.length === 1) return 'sold'
        throw Object.assign(new Error(`The seats are gone: somebody removed ${this.collection}/${key}`), { next: 'Start again.' })
      } catch (error) {
        if (error.code === 'out-of-bounds') return 'sold out'
        if (error.code === 'rights-unreachable') return 'waiting'
        if (error.status === 0 && !aborted(error)) this.unsure++ // it may have been sold
        if (!['write-conflict', 'overloaded'].includes(error.code) || tries === maxTries) throw error
      }
      await this.rest(20 * tries)
    }
  }

  /** Compares the replies to buyers with the counter at every location. */
  async count() {
    await this.everywhere('all locations have the same number of seats', (left, all) => all.every((one) => one === left) && left + this.sold <= seats)
  }

  async everywhere(what, agreed) {
    let all = []
    await this.until(async () => {
      all = await Promise.all(this.shops.map((shop) => this.leftAt(shop)))
      return all.every((left) => agreed(left, all))
    }, what)
    this.counter = all[0]
  }

  async leftAt(shop) {
    try {
      return (await this.call(shop, 'GET', `/document/${segment(this.collection)}/${key}`))[field]
    } catch (error) {
      if (error.status === 404) return null // the collection has not reached this location yet
      throw error
    }
  }

  /** Reads what each location has left of its share, while it sells. */
  async watch() {
    while (!this.signal.aborted && !['done', 'failed'].includes(this.phase)) {
      await Promise.all(this.shops.map(async (shop) => {
        try {
          const { locations } = (await rightsOf(shop.api, this.collection, key, this.signal))[field]
          shop.left = locations[shop.location.name]?.down ?? 0
        } catch {
          shop.left = null // the sale itself says what is wrong
        }
      }))
      this.changed()
      await this.rest(pollMs).catch(() => {})
    }
  }

  async until(check, what = '') {
    const end = performance.now() + timeoutMs
    while (!(await check())) {
      if (performance.now() > end) throw Object.assign(new Error(`Timed out after ${timeoutMs / 1000} s${what && `, waiting until ${what}`}`), { next: 'Look for links in trouble, heal them, and start again.' })
      await this.rest(100)
    }
  }

  /** Waits, and fails when the sale was stopped. */
  rest(ms) {
    return new Promise((resolve, reject) => {
      const stop = () => { clearTimeout(timer); reject(this.signal.reason) }
      const timer = setTimeout(() => { this.signal.removeEventListener('abort', stop); resolve(null) }, Math.max(0, ms))
      if (this.signal.aborted) stop()
      else this.signal.addEventListener('abort', stop, { once: true })
    })
  }

  /** Ends the sale wherever it is. */
  stop() {
    this.stopped.abort()
  }

  /** Leaves nothing behind. It also runs after the sale was stopped, and with `keepalive` after the page was left. */
  async cleanUp(options = {}) {
    if (this.collection === '') return
    try {
      await this.context.api.call('DELETE', `/collection/${segment(this.collection)}`, options)
    } catch (error) {
      if (error.status !== 404) throw error
    }
    this.collection = ''
  }

  /** Summarises the outcome in a sentence. */
  verdict() {
    if (this.exact) return `Exactly ${seats.toLocaleString('en')} seats are sold, each one once.`
    const told = `${plural(this.sold, 'sale')} confirmed, ${plural(this.counter, 'seat')} left`
    return visible(this.unsure > 0 ? `${told}, and ${plural(this.unsure, 'buyer')} got no answer.` : `This is wrong: ${told}, of ${seats}.`)
  }
}
