// The graph of the data flow: which streams and collections each function and pipeline uses, and why one is stalled.

import { time } from '../../app/text.js'

/**
 * @typedef {{use: string, kind: string, name: string, rate: number | null, backlog: number}} Connection
 * @typedef {{kind: string, name: string, state: string, why: string, rate: number | null, waiting: number, errors: number, about: any, connections: Connection[]}} Worker
 * @typedef {{id: string, kind: string, name: string, worker?: Worker}} FlowNode
 * @typedef {{id: string, from: string, to: string, use: string, rate: number | null, backlog: number}} FlowEdge
 * @typedef {{nodes: Map<string, FlowNode>, edges: FlowEdge[]}} Graph
 */

const changesSuffix = ':events'
const staleWatermarkMs = 60_000

/** @param {Worker[]} workers @returns {Graph} */
export function graphOf(workers) {
  /** @type {Graph} */
  const graph = { nodes: new Map(), edges: [] }
  const read = new Set(workers.flatMap(connectionsOf).filter((one) => one.use === 'input').map((one) => one.name))
  for (const worker of workers) {
    const id = `${worker.kind} ${worker.name}`
    graph.nodes.set(id, { id, kind: worker.kind, name: worker.name, worker })
    const faults = { use: 'faults', kind: 'stream', name: `${worker.name}-faults`, rate: null, backlog: 0 }
    const hasFaults = (worker.about.figures ?? worker.about).faultMessages > 0 || read.has(faults.name)
    for (const { use, kind, name, rate, backlog } of [...connectionsOf(worker), ...(hasFaults ? [faults] : [])]) {
      const other = kind === 'stream' || kind === 'collection' ? `${kind} ${name}` : `${kind} ${name} of ${id}` // other names are local to the worker
      graph.nodes.set(other, { id: other, kind, name })
      const [from, to] = use === 'input' || use === 'lookup' ? [other, id] : [id, other]
      graph.edges.push({ id: `${use}: ${from} > ${to}`, from, to, use, rate, backlog })
    }
  }
  return graph
}

/** Adds the stream that triggers a function to what the locations report. Calls and schedules get no node, to save room. @param {Worker} worker @returns {Connection[]} */
function connectionsOf({ kind, about, connections, rate, waiting }) {
  if (kind === 'pipeline' || about.schedule || !about.stream) return connections
  return [{ use: 'input', ...sourceOf(about.stream), rate, backlog: waiting }, ...connections]
}

/** @param {string} stream */
function sourceOf(stream) {
  return stream.endsWith(changesSuffix) ? { kind: 'collection', name: stream.slice(0, -changesSuffix.length) } : { kind: 'stream', name: stream }
}

/** Keeps the nodes whose name contains a text, and all that is upstream or downstream of them. @param {Graph} graph @param {string} text @returns {Graph} */
export function filtered(graph, text) {
  const matches = [...graph.nodes.values()].filter((node) => node.name.toLowerCase().includes(text.toLowerCase())).map((node) => node.id)
  const kept = new Set([...reachable(matches, neighbours(graph.edges.map((e) => [e.from, e.to]))), ...reachable(matches, neighbours(graph.edges.map((e) => [e.to, e.from])))])
  return { nodes: new Map([...graph.nodes].filter(([id]) => kept.has(id))), edges: graph.edges.filter((edge) => kept.has(edge.from) && kept.has(edge.to)) }
}

/** Turns pairs of ids into adjacency lists. @param {string[][]} pairs @returns {(id: string) => string[]} */
export function neighbours(pairs) {
  const lists = new Map(pairs.map(([from]) => [from, []]))
  for (const [from, to] of pairs) lists.get(from).push(to)
  return (id) => lists.get(id) ?? []
}

/** @param {string[]} starts @param {(id: string) => string[]} next */
export function reachable(starts, next) {
  const found = new Set(starts)
  for (const id of found) for (const other of next(id)) found.add(other)
  return found
}

/**
 * Says why a worker makes no progress, or returns ''.
 * @param {Worker} worker @param {{name: string, state: string}[]} locations @param {number} now Unix milliseconds
 */
export function stallOf(worker, locations, now) {
  if (worker.state === 'stopped') return worker.waiting > 0 ? 'It is stopped. Its messages wait until it is started.' : ''
  if (worker.why) return worker.why
  if (worker.state === 'failing') return worker.kind === 'function' ? 'Its calls fail. Its log has the error.' : `Events or rows fail. The stream ${worker.name}-faults has the errors.`
  const { heldBy, watermark } = worker.about
  if (!heldBy || worker.connections.some((one) => one.use === 'output' && one.rate !== 0)) return ''
  const held = `Its watermark ${watermark > 0 ? `is at ${time(watermark)} and ` : ''}waits for the stream ${heldBy.stream}`
  if (locations.some((one) => one.name === heldBy.location && one.state !== 'up')) return `${held} of ${heldBy.location}, which is unreachable.`
  if (!(worker.rate > 0) || now - watermark < staleWatermarkMs) return ''
  return `It reads events and writes no rows. ${held}${heldBy.location ? ` of ${heldBy.location}` : ''}.`
}
