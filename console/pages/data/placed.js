// A placed collection is shown one region at a time, and from a member, so that its keys and rows reach no outsider.
import { h, replace } from '../../app/dom.js'
import { regionBar, routeWords } from '../../app/regionbar.js'
import { enter, includes, listRegions, placementWords, regionOfKey, shardOf } from '../../app/regions.js'
import { busy } from '../../app/states.js'
import { visible } from '../../app/text.js'
import { collectionView } from './collection.js'
import { problem, scope } from './parts.js'
import { Store } from './store.js'

/** @typedef {import('../../app/regions.js').Region} Region */

const DEFINITION = { tries: 20, pauseMs: 250 } // a new collection takes a moment to reach the member

/** The view of a placed collection: {node, changed(route), close()}. */
export class PlacedView {
  /** @param {Store} store @param {string} name @param {any} route */
  constructor(store, name, route) {
    this.store = store
    this.name = name
    this.route = route
    this.info = store.collections.get(name)
    this.bar = regionBar((region) => this.choose(region))
    this.body = h('div', { class: 'region-content' })
    this.node = h('div', { class: 'col data-collection' }, this.bar.node, this.body)
    this.open()
  }

  /** The region of the open document or the address, else the chosen one: '' for all, undefined before the first choice. */
  get wanted() {
    return regionOfKey(this.route.path[1] ?? '') || this.route.query.get('region') || this.store.regions.get(this.name)
  }

  /** Leaves the filter behind, because it may hold values of the previous region. @param {string} region */
  choose(region) {
    this.store.regions.set(this.name, region)
    this.store.go([this.name], { tab: this.route.query.get('tab'), region: region || null })
  }

  changed(route) {
    this.route = route
    if (this.view && this.wanted === this.shown) this.view.changed(route)
    else this.open()
  }

  async open() {
    this.close()
    const { signal } = this.life = scope(this.store.context.signal)
    replace(this.body, busy('Connecting to the region'))
    this.bar.say('')
    try {
      const regions = await listRegions({ ...this.store.context, signal })
      const region = this.select(regions.filter((one) => includes(this.info.placement, one.name)))
      const context = region ? await enter(this.store.context, region) : this.store.context
      const inner = await this.load(context, signal)
      const hidden = regions.filter((one) => includes(this.info.placement, one.name) && !one.member && one.outside !== 'forward').map((one) => one.name)
      const route = region ? routeWords(context) : `Requests go through ${context.location}.${hidden.length > 0 ? ` A policy hides ${hidden.join(', ')} from it.` : ''}`
      this.bar.say(visible(`${this.name}: ${placementWords(this.info.placement)}. ${route}`))
      this.show(inner)
    } catch (error) {
      if (!signal.aborted) replace(this.body, problem(error, () => this.open()))
    }
  }

  /** Returns the region to show, or undefined for all. @param {Region[]} regions */
  select(regions) {
    const { placement } = this.info
    const together = Boolean(placement.shards) // users do not choose the shard of a row
    const named = regions.filter((one) => Boolean(placement.shards) === shardOf(one.name).of > 0)
    if (!this.store.regions.has(this.name)) this.store.regions.set(this.name, together ? '' : (named.find((one) => one.member) ?? named[0])?.name ?? '')
    this.shown = this.wanted
    this.bar.offer(regions, this.shown, 'all regions')
    const region = regions.find((one) => one.name === this.shown)
    if (this.shown && !region) throw Object.assign(new Error(`${this.name} has no region ${this.shown}.`), { next: 'A key begins with its region. Check the key, or choose a region above.' })
    if (!together) this.store.regions.set(this.name, this.shown)
    return region
  }

  /** Returns a store whose counts are those of the context's region. @param {any} context @param {AbortSignal} signal */
  async load(context, signal) {
    const inner = new Store(context, this.store)
    await inner.load(signal)
    for (let i = 0; i < DEFINITION.tries && !inner.collections.has(this.name); i++) {
      await new Promise((resolve) => setTimeout(resolve, DEFINITION.pauseMs))
      await inner.load(signal)
    }
    return inner
  }

  /** @param {Store} inner */
  show(inner) {
    const { store, name } = this
    this.inner = inner
    inner.file = store.file
    store.file = null
    // Restore sends the removed document, so other regions must not offer it.
    if (regionOfKey(store.removed?.key ?? '') === this.shown || (this.info.placement.shards && !this.shown)) inner.removed = store.removed
    inner.subscribe(() => {
      if (store.collections.get(name)?.count !== undefined) store.count(name).catch(() => {}) // the list at the side has the total
    })
    inner.count(name).catch(() => {}) // the view reports a member that does not answer
    this.view = collectionView(inner, name, this.route)
    replace(this.body, this.view.node)
  }

  close() {
    if (this.view) this.store.removed = this.inner.removed
    this.view?.close()
    this.view = null
    this.life?.close()
  }
}
