// A layered layout. Nodes are in the even columns. An edge has a box in each column that it crosses, the first one for its label, so that
// it never runs through a node or another label. Connected components are packed in rows.
//
// A component is arranged from left to right. If that is too wide, it is arranged with the sizes exchanged and then mirrored at the
// diagonal, so that it runs from top to bottom: a page has more room downwards.

import { neighbours, reachable } from './flowmodel.js'

/**
 * @typedef {import('./flowmodel.js').Graph} Graph
 * @typedef {{x: number, y: number, width: number, height: number}} Area y is its middle
 * @typedef {Area & {before: Box[]}} Box before has its neighbours to the left
 * @typedef {{path: string, label: Area, backward: boolean, vertical: boolean}} Route the path runs right or down even if the edge does not
 * @typedef {{node: number[], label: number[], vertical: boolean}} Direction the sizes along the flow and across it
 * @typedef {{boxes: Map<string, Box>, chains: {id: string, backward: boolean, chain: Box[]}[], vertical: boolean, width: number, height: number}} Block an arranged component
 */

const [gapAlong, gapAcross, margin] = [18, 8, 16]
const rightwards = { node: [140, 44], label: [44, 32], vertical: false }
const downwards = { node: [44, 140], label: [24, 56], vertical: true }

/**
 * @param {Graph} graph @param {number} room the width that the rows fill; only a wider component exceeds it
 * @returns {{boxes: Map<string, Area>, routes: Map<string, Route>, width: number, height: number}}
 */
export function layout(graph, room = Infinity) {
  const blocks = componentsOf(graph).map((component) => {
    const level = arrange(component, rightwards)
    if (level.width + 2 * margin <= room) return level
    const upright = arrange(component, downwards)
    return upright.width < level.width ? upright : level
  }).sort((a, b) => b.height - a.height)
  const limit = blocks.reduce((most, block) => Math.max(most, block.width + 2 * margin), room)
  const out = { boxes: new Map(), routes: new Map(), width: 0, height: margin }
  let [left, top] = [margin, margin]
  for (const { boxes, chains, vertical, width, height } of blocks) {
    if (left + width + margin > limit) [left, top] = [margin, out.height]
    const point = (/** @type {number} */ x, /** @type {number} */ y) => (vertical ? `${left + y},${top + x}` : `${left + x},${top + y}`)
    const area = (/** @type {Area} */ box) => (vertical
      ? { x: left + box.y - box.height / 2, y: top + box.x + box.width / 2, width: box.height, height: box.width }
      : { x: left + box.x, y: top + box.y, width: box.width, height: box.height })
    for (const [id, box] of boxes) out.boxes.set(id, area(box))
    for (const { id, backward, chain } of chains) out.routes.set(id, { path: pathOf(chain, backward, point), label: area(chain[1]), backward, vertical })
    left += width + margin
    out.width = Math.max(out.width, left)
    out.height = Math.max(out.height, top + height + margin)
  }
  return out
}

/** @param {Graph} graph @returns {Graph[]} */
function componentsOf({ nodes, edges }) {
  const adjacent = neighbours(edges.flatMap(({ from, to }) => [[from, to], [to, from]]))
  /** @type {Map<string, Graph>} by the id of each node */
  const components = new Map()
  for (const [id, node] of nodes) {
    if (!components.has(id)) {
      const component = { nodes: new Map(), edges: [] }
      for (const member of reachable([id], adjacent)) components.set(member, component)
    }
    components.get(id).nodes.set(id, node)
  }
  for (const edge of edges) components.get(edge.from).edges.push(edge)
  return [...new Set(components.values())]
}

/** @param {Graph} component @param {Direction} direction @returns {Block} */
function arrange(component, { node, label, vertical }) {
  const ranks = ranksOf(component)
  /** @type {Box[][]} */
  const columns = []
  /** @param {number} column @param {number} height @param {Box[]} before */
  function addBox(column, height, before) {
    const x = Math.ceil(column / 2) * (node[0] + gapAlong) + Math.floor(column / 2) * (label[0] + gapAlong)
    const box = { x, y: 0, width: column % 2 === 0 ? node[0] : label[0], height, before }
    columns[column] ??= []
    columns[column].push(box)
    return box
  }
  const boxes = new Map([...component.nodes.keys()].map((id) => [id, addBox(2 * ranks.get(id), node[1], [])]))
  const chains = component.edges.map(({ id, from, to }) => {
    const backward = ranks.get(from) > ranks.get(to)
    const [left, right] = backward ? [to, from] : [from, to]
    const chain = [boxes.get(left)]
    for (let column = 2 * ranks.get(left) + 1; column < 2 * ranks.get(right); column++) chain.push(addBox(column, chain.length === 1 ? label[1] : 0, [chain.at(-1)]))
    boxes.get(right).before.push(chain.at(-1))
    return { id, backward, chain: [...chain, boxes.get(right)] }
  })
  const [along, across] = [columns.at(-1)[0].x + node[0], stack(columns) - gapAcross]
  return { boxes, chains, vertical, width: vertical ? across : along, height: vertical ? along : across }
}

/** Gives each node the length of the longest path to it, ignoring the edges that close a cycle. @param {Graph} graph */
function ranksOf({ nodes, edges }) {
  const next = neighbours(edges.map(({ from, to }) => [from, to]))
  const targets = new Set(edges.map((edge) => edge.to))
  const sources = [...nodes.keys()].filter((id) => !targets.has(id))
  /** @type {Map<string, number>} */
  const ranks = new Map()
  const postorder = []
  const visit = (/** @type {string} */ id) => {
    if (ranks.has(id)) return
    ranks.set(id, 0)
    next(id).forEach(visit)
    postorder.push(id)
  }
  for (const id of [...sources, ...nodes.keys()]) visit(id)
  const done = new Set()
  for (const id of postorder.reverse()) {
    done.add(id)
    for (const other of next(id)) if (!done.has(other)) ranks.set(other, Math.max(ranks.get(other), ranks.get(id) + 1))
  }
  for (const id of sources) { // a source goes next to its first reader
    if (next(id).length > 0) ranks.set(id, Math.min(...next(id).map((other) => ranks.get(other))) - 1)
  }
  return ranks
}

/**
 * Orders each column by the neighbours to the left, then moves boxes down to their highest neighbour to the right. Returns the lower edge.
 * @param {Box[][]} columns
 */
function stack(columns) {
  const ordered = columns.filter(Boolean).map((column) => {
    const linked = column.filter((box) => box.before.length > 0)
    for (const box of linked) box.y = Math.min(...box.before.map((other) => other.y))
    const sorted = [...linked.sort((a, b) => a.y - b.y), ...column.filter((box) => box.before.length === 0)]
    separate(sorted)
    return sorted
  })
  let bottom = 0
  /** @type {Map<Box, number>} */
  const wanted = new Map()
  for (const column of ordered.reverse()) {
    for (const box of column) box.y = Math.max(box.y, wanted.get(box) ?? 0)
    bottom = Math.max(bottom, separate(column))
    for (const box of column) for (const other of box.before) if (!wanted.has(other)) wanted.set(other, box.y)
  }
  return bottom
}

/** Moves boxes down until none overlap, and returns the lower edge. @param {Box[]} column */
function separate(column) {
  let free = 0
  for (const box of column) {
    box.y = Math.max(box.y, free + box.height / 2)
    free = box.y + box.height / 2 + gapAcross
  }
  return free
}

/**
 * A backward edge meets its nodes beside the others, so that they share no arrowhead.
 * @param {Box[]} chain @param {boolean} backward @param {(x: number, y: number) => string} point
 */
function pathOf(chain, backward, point) {
  const last = chain.length - 1
  const ys = chain.map((box, i) => box.y - (backward && (i === 0 || i === last) ? box.height / 4 : 0))
  return chain.map(({ x, width }, i) => {
    if (i === 0) return `M${point(x + width, ys[0])}`
    return `C${point(x - gapAlong / 2, ys[i - 1])} ${point(x - gapAlong / 2, ys[i])} ${point(x, ys[i])}${i === last ? '' : `L${point(x + width, ys[i])}`}`
  }).join('')
}
