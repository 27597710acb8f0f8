// The tree of a location: by which other locations its writes spread. A full mesh has no tree worth showing, so all
// of this appears only in fabrics with many locations.

import { aborted } from '../../app/api.js'
import { h, svg } from '../../app/dom.js'
import { count, ms, plural, visible } from '../../app/text.js'
import { icon } from '../../app/icons.js'
import { lineOf } from './marks.js'
import { mark, say, show } from './paint.js'
import { groupedAbove, isWrong } from './regions.js'
import { placeName } from './words.js'

/** Makes {origin, nodes} of the answer of GET /mesh/tree: nodes by name, each with its children and the number of locations behind it. */
function treeOf(answer) {
  const origin = { name: answer.location, children: [], behind: 0 }
  const nodes = new Map(answer.result.map((one) => [one.name, { ...one, children: [], behind: 0 }]))
  for (const node of [...nodes.values()].reverse()) {
    const feeder = nodes.get(node.feeder) ?? origin
    feeder.children.push(node)
    feeder.behind += node.behind + 1
  }
  for (const node of [origin, ...nodes.values()]) node.children.sort((p, q) => q.behind - p.behind || p.oneWayMs - q.oneWayMs)
  return { origin, nodes }
}

/** The branches of a tree as lines, thicker where more locations are behind them. arc(from, to) gives the points between two names, or null. */
export function branches(tree, arc) {
  return [...tree.nodes.values()].flatMap((node) => {
    const points = arc(node.feeder, node.name)
    const width = 0.9 + 2.6 * Math.sqrt(node.behind / tree.nodes.size)
    return points ? [svg('path', { class: 'planet-branch', d: lineOf(points), 'stroke-width': width.toFixed(2), data: { from: node.feeder, to: node.name } })] : []
  })
}

/** The part of a location's panel that shows its tree. */
export class TreeSection {
  /** tools: {model, context, choose, drawTree}; signal ends the requests. */
  constructor(name, tools, signal) {
    this.name = name
    this.tools = tools
    this.signal = signal
    this.tree = null
    this.members = '' // for which the tree was requested
    this.summary = h('p', { data: { testid: 'planet-tree-summary' } })
    this.rows = h('ul', { class: 'planet-tree', data: { testid: 'planet-tree' } })
    this.onMap = h('input', { type: 'checkbox', checked: true, data: { testid: 'planet-tree-on-map' }, onchange: () => this.draw() })
    this.content = h('div', { class: 'col' }, this.summary, this.rows, h('label', { class: 'row' }, this.onMap, 'Show on the map, in place of the links'))
    this.problem = h('p', { class: 'error', role: 'status', data: { testid: 'planet-tree-error' } })
    this.retry = h('button', { class: 'button small', type: 'button', onclick: () => this.load() }, 'Try again')
    this.node = h('div', { class: 'col planet-spread', hidden: true }, h('h3', null, 'How its writes spread'), this.content, this.problem, this.retry)
  }

  /** Requests the tree again when the members have changed. */
  update() {
    const members = this.tools.model.members().map((one) => `${one.name} ${one.incarnation} ${one.look === 'leaving'}`).join()
    this.draw()
    if (members === this.members) return
    this.members = members
    this.load()
  }

  async load() {
    const { model, context } = this.tools
    const turn = (this.turn = {})
    let [tree, failure] = [null, null]
    try {
      const answer = model.locations.get(this.name)?.member && await context.api.call('GET', '/mesh/tree', { query: { location: this.name }, signal: this.signal })
      if (answer && !answer.direct) tree = treeOf(answer)
    } catch (error) {
      if (aborted(error)) return
      if (error.status !== 404 && model.totals.members > groupedAbove) failure = error // 404: it is joining or leaving
    }
    if (turn !== this.turn || this.signal.aborted) return
    this.tree = tree
    show(this.node, Boolean(tree ?? failure))
    show(this.content, Boolean(tree))
    for (const node of [this.problem, this.retry]) show(node, Boolean(failure))
    if (failure) say(this.problem, visible(`The tree could not be loaded: ${failure.message}.`))
    if (tree) this.describe(tree)
    this.draw()
  }

  describe({ origin, nodes }) {
    const most = (field) => Math.max(...[...nodes.values()].map((node) => node[field]))
    say(this.summary, `It sends to ${plural(origin.children.length, 'location')}. They reach all ${count(nodes.size)} in at most ${plural(most('hops'), 'hop')} and about ${ms(Math.round(most('oneWayMs')))}, while no link fails.`)
    this.rows.replaceChildren(...origin.children.map((node) => this.row(node)))
  }

  // The rows of the children are made when they are first shown.
  row(node) {
    const name = placeName(this.tools.model.locations.get(node.name) ?? node)
    const children = h('ul', { hidden: true })
    const toggle = () => {
      if (!children.firstChild) children.append(...node.children.map((child) => this.row(child)))
      show(children, children.hidden)
      mark(more, 'aria-expanded', String(!children.hidden))
    }
    const more = node.behind > 0 && h('button', {
      class: 'button quiet small', type: 'button', title: `${plural(node.behind, 'location')} behind ${name}`, aria: { expanded: false, label: `${plural(node.behind, 'location')} behind ${name}` },
      data: { testid: `planet-tree-more-${node.name}` }, onclick: toggle,
    }, `+${node.behind}`, icon('down'))
    const open = h('button', { class: 'planet-row', type: 'button', data: { testid: `planet-tree-${node.name}` }, onclick: () => this.tools.choose({ location: node.name }) },
      h('span', { class: 'grow planet-row-name' }, name), h('span', { class: 'mono muted' }, ms(Math.round(node.oneWayMs))))
    return h('li', null, h('div', { class: 'planet-tree-row' }, open, more), children)
  }

  // The writes of a location in trouble do not spread by the plan, so the map shows its links.
  draw() {
    const wrong = isWrong(this.tools.model.locations.get(this.name) ?? {})
    this.onMap.disabled = wrong
    this.tools.drawTree(this.onMap.checked && !wrong ? this.tree : null)
  }
}
