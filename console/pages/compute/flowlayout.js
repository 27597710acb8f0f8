// A layered layout from left to right. Nodes are in the even columns. An edge has a box in each column that it crosses, the first
// one for its label, so that it never runs through a node or another label. Connected components are stacked.

import { neighbours, reachable } from './flowmodel.js'

/**
 * @typedef {import('./flowmodel.js').Graph} Graph
 * @typedef {{x: number, y: number, width: number, height: number, before: Box[]}} Box y is its middle, and before its neighbours to the left
 * @typedef {{path: string, label: Box, backward: boolean}} Route the path runs from left to right even if the edge does not
 */

const [nodeWidth, nodeHeight, labelWidth, labelHeight, gapX, gapY, margin] = [136, 50, 84, 36, 22, 10, 16]

/** @param {Graph} graph @returns {{boxes: Map<string, Box>, routes: Map<string, Route>, width: number, height: number}} */
export function layout(graph) {
  const ranks = ranksOf(graph)
  const adjacent = neighbours(graph.edges.flatMap(({ from, to }) => [[from, to], [to, from]]))
  /** @type {Map<string, Box[][]>} the columns of each node's component */
  const components = new Map()
  for (const id of graph.nodes.keys()) {
    if (components.has(id)) continue
    const columns = []
    for (const member of reachable([id], adjacent)) components.set(member, columns)
  }
  const boxes = new Map([...graph.nodes.keys()].map((id) => [id, addBox(components.get(id), 2 * ranks.get(id), nodeHeight, [])]))
  const chains = graph.edges.map(({ id, from, to }) => {
    const backward = ranks.get(from) > ranks.get(to)
    const [left, right] = backward ? [to, from] : [from, to]
    const chain = [boxes.get(left)]
    for (let column = 2 * ranks.get(left) + 1; column < 2 * ranks.get(right); column++) {
      chain.push(addBox(components.get(left), column, chain.length === 1 ? labelHeight : 0, [chain.at(-1)]))
    }
    boxes.get(right).before.push(chain.at(-1))
    return { id, backward, chain: [...chain, boxes.get(right)] }
  })
  let height = margin
  for (const columns of new Set(components.values())) height = stack(columns, height) + margin
  const routes = new Map(chains.map(({ id, backward, chain }) => [id, { path: pathOf(chain, backward), label: chain[1], backward }]))
  return { boxes, routes, height, width: [...boxes.values()].reduce((most, box) => Math.max(most, box.x), 0) + nodeWidth + margin }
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

/** @param {Box[][]} columns @param {number} column @param {number} height @param {Box[]} before @returns {Box} */
function addBox(columns, column, height, before) {
  const x = margin + Math.ceil(column / 2) * (nodeWidth + gapX) + Math.floor(column / 2) * (labelWidth + gapX)
  const box = { x, y: 0, width: column % 2 === 0 ? nodeWidth : labelWidth, height, before }
  columns[column] ??= []
  columns[column].push(box)
  return box
}

/**
 * Orders each column by the neighbours to the left, then moves boxes down to their highest neighbour to the right. Returns the lower edge.
 * @param {Box[][]} columns @param {number} top
 */
function stack(columns, top) {
  const ordered = columns.filter(Boolean).map((column) => {
    const linked = column.filter((box) => box.before.length > 0)
    for (const box of linked) box.y = Math.min(...box.before.map((other) => other.y))
    const sorted = [...linked.sort((a, b) => a.y - b.y), ...column.filter((box) => box.before.length === 0)]
    separate(sorted, top)
    return sorted
  })
  let bottom = top
  /** @type {Map<Box, number>} */
  const wanted = new Map()
  for (const column of ordered.reverse()) {
    for (const box of column) box.y = Math.max(box.y, wanted.get(box) ?? 0)
    bottom = Math.max(bottom, separate(column, top))
    for (const box of column) for (const other of box.before) if (!wanted.has(other)) wanted.set(other, box.y)
  }
  return bottom
}

/** Moves boxes down until none overlap, and returns the lower edge. @param {Box[]} column @param {number} top */
function separate(column, top) {
  let free = top
  for (const box of column) {
    const half = box.height > 0 ? nodeHeight / 2 : 0 // labels are spaced like nodes, which keeps edges level
    box.y = Math.max(box.y, free + half)
    free = box.y + half + gapY
  }
  return free
}

/** A backward edge meets its nodes above the others, so that they share no arrowhead. @param {Box[]} chain @param {boolean} backward */
function pathOf(chain, backward) {
  const last = chain.length - 1
  const ys = chain.map((box, i) => box.y - (backward && (i === 0 || i === last) ? nodeHeight / 4 : 0))
  return chain.map(({ x, width }, i) => {
    if (i === 0) return `M${x + width},${ys[0]}`
    return `C${x - gapX / 2},${ys[i - 1]} ${x - gapX / 2},${ys[i]} ${x},${ys[i]}${i === last ? '' : `h${width}`}`
  }).join('')
}
