// The choice of the region in which a page works.

import { h, replace } from './dom.js'
import { enter, firstOf, listRegions } from './regions.js'
import { busy, failure } from './states.js'

/** @typedef {import('./regions.js').Region} Region */

/**
 * A list of regions with a line that says who answers. It is hidden until it has something to offer.
 * @param {(name: string) => void} choose
 */
export function regionBar(choose) {
  const select = h('select', { data: { testid: 'region-choice' }, onchange: () => choose(select.value) })
  const note = h('span', { class: 'muted', role: 'status', data: { testid: 'region-note' } })
  const node = h('div', { class: 'row region-bar', hidden: true }, h('label', { class: 'row' }, 'Region', select), note)
  return {
    node,
    /** @param {Region[]} regions @param {string} chosen @param {string} none the label of the choice of no region, if there is one */
    offer(regions, chosen, none) {
      replace(select, none ? h('option', { value: '' }, none) : null, regions.map(({ name, locations }) => h('option', { value: name }, `${name} (${firstOf(locations, 3)})`)))
      select.value = chosen
      node.hidden = regions.length === 0
    },
    /** @param {string} text */
    say: (text) => replace(note, text),
  }
}

/** Says who answers the requests of a context that has entered a region. @param {{region: Region, location: string}} context */
export function routeWords({ region, location }) {
  return region.locations.includes(location) ? `Requests go to the member ${location}.` : `Requests go through ${location}.`
}

/**
 * Gives a page the choice of a region, and mounts it again for each choice. In a fabric without regions it adds nothing.
 * @param {(root: HTMLElement, context: any) => {unmount: () => void, changed: (route: any) => void}} mount
 * @param {string} without says what the page covers while no region is chosen
 */
export function withRegions(mount, without) {
  return (root, context) => new RegionalPage(root, context, mount, without)
}

class RegionalPage {
  constructor(root, context, mount, without) {
    this.root = root
    this.context = context
    this.mount = mount
    this.without = without
    this.route = context.route
    this.storageKey = `selvedge.region.${context.fabric}.${context.route.page}`
    this.bar = regionBar((name) => this.choose(name))
    this.open(context.route.query.get('region') ?? this.remembered())
  }

  remembered() {
    try {
      return sessionStorage.getItem(this.storageKey) ?? ''
    } catch {
      return ''
    }
  }

  remember(name) {
    try {
      if (name) sessionStorage.setItem(this.storageKey, name)
      else sessionStorage.removeItem(this.storageKey)
    } catch {
      // Without storage the choice lasts until the page is left.
    }
  }

  /** Drops the parameters of the address, because they may hold keys of the previous region. @param {string} name */
  choose(name) {
    this.unmount()
    this.context.navigate(this.route.page, this.route.path, {}, { replace: true })
    this.open(name)
  }

  /** @param {string} name */
  async open(name) {
    this.unmount()
    this.name = name
    this.remember(name)
    this.life = new AbortController()
    const { context } = this
    const own = { ...context, get location() { return context.location }, signal: AbortSignal.any([context.signal, this.life.signal]) }
    if (name) this.show(busy(`Connecting to region ${name}`))
    else this.start(own)
    this.bar.say(name ? '' : this.without)
    try {
      const regions = await listRegions(own)
      this.bar.offer(regions, name, 'none')
      if (regions.length > 0 && !this.bar.node.isConnected) this.root.prepend(this.bar.node)
      if (!name) return
      const region = regions.find((one) => one.name === name)
      if (!region) return this.choose('')
      const inside = await enter(own, region)
      own.signal.throwIfAborted()
      this.bar.say(routeWords(inside))
      this.start(inside)
    } catch (error) {
      if (name && !own.signal.aborted) this.show(failure(error, () => this.open(name)))
    }
  }

  /** Replaces all but the bar, which may have the focus. @param {HTMLElement} node */
  show(node) {
    this.content?.remove()
    this.content = node
    this.root.append(node)
  }

  start(context) {
    this.show(h('div', { class: 'region-content' }))
    this.page = this.mount(this.content, Object.assign(context, { route: this.route }))
  }

  changed(route) {
    this.route = route
    const name = route.query.get('region') ?? this.name
    if (name === this.name) this.page?.changed(route)
    else this.open(name)
  }

  unmount() {
    this.life?.abort()
    this.page?.unmount()
    this.page = null
  }
}
