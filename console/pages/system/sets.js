// The replica sets of a location on the Overview tab: loads them, and keeps the search and the open lists between updates.

import { h, replace } from '../../app/dom.js'
import { empty, failure } from '../../app/states.js'
import { plural } from '../../app/text.js'
import { moveList, setCard } from './setcard.js'

export class SetsView {
  constructor() {
    /** @type {import('./setcard.js').ReplicaSet[]} */
    this.sets = []
    /** @type {Set<string>} */
    this.opened = new Set()
    const label = 'Find a fabric, region or shard'
    this.search = h('input', { type: 'search', size: label.length, placeholder: label, aria: { label }, oninput: () => this.render() })
    this.summary = h('span', { class: 'muted grow' })
    this.body = h('div', { class: 'col' })
    this.node = h('section', { class: 'col system-sets', hidden: true, aria: { label: 'Replica sets' } },
      h('div', { class: 'row' }, h('h2', {}, 'Replica sets'), this.summary, this.search), this.body)
  }

  hide() {
    this.node.hidden = true
  }

  /**
   * Shows the sets if the location has several. A failure is shown only where sets are known to exist.
   * @param {ReturnType<typeof import('../../app/api.js').api>} api @param {AbortSignal} signal @param {boolean} expected
   */
  async load(api, signal, expected) {
    try {
      const { result } = await api.system.call('GET', '/sets', { signal, timeout: 10_000 })
      if (signal.aborted) return
      this.sets = result
      this.node.hidden = result.length < 2
      this.render()
    } catch (error) {
      if (signal.aborted) return
      this.sets = []
      this.node.hidden = !expected || error.status === 403
      replace(this.summary)
      replace(this.body, !this.node.hidden && failure(error))
    }
  }

  render() {
    if (this.sets.length < 2) return
    const words = this.search.value.trim().toLowerCase()
    const view = this.view(words)
    const down = this.sets.filter((set) => set.state !== 'up')
    const found = [...new Set([...down, ...this.sets])].filter((set) => !words || set.scopes.some(view.matches))
    this.summary.textContent = `${plural(this.sets.length, 'set')}, ${down.length > 0 ? `${down.length} down` : 'all up'}`
    const focused = document.activeElement?.getAttribute('data-fold')
    patch(this.body, h('div', { class: 'col' }, moveList(this.sets, view),
      found.length > 0 ? h('div', { class: 'system-cards' }, found.map((set) => setCard(set, view))) : empty({ title: 'No scope found. Change the search.' })))
    if (focused) this.body.querySelector(`[data-fold="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true })
  }

  /** @param {string} words @returns {import('./setcard.js').View} */
  view(words) {
    const tenants = new Set(this.sets.flatMap((set) => set.scopes.map((scope) => scope.tenant)))
    const nameOf = (/** @type {import('./setcard.js').Scope} */ scope) => (tenants.size > 1 ? `${scope.tenant}/${scope.fabric}` : scope.fabric)
    return {
      nameOf,
      matches: (scope) => nameOf(scope).toLowerCase().includes(words),
      fold: (key, summary, content) => h('details', {
        open: this.opened.has(key),
        data: { key }, // so that patch does not keep the listener of another list
        ontoggle: ({ target }) => (target.open ? this.opened.add(key) : this.opened.delete(key)),
      }, h('summary', { data: { fold: key } }, summary), content),
    }
  }
}

/**
 * Gives a node the children of another. Those that have not changed stay, so that an update does not end a click or a selection.
 * @param {Element} node @param {Node} wanted
 */
function patch(node, wanted) {
  const children = [...wanted.childNodes]
  if (node.childNodes.length !== children.length) return node.replaceChildren(...children)
  children.forEach((child, i) => {
    const old = node.childNodes[i]
    if (old.isEqualNode(child)) return
    if (old instanceof Element && old.cloneNode().isEqualNode(child.cloneNode())) patch(old, child)
    else old.replaceWith(child)
  })
}
