// The data flow of a fabric as a diagram, below the causes of its stalls.

import { h, replace, svg, uniqueId } from '../../app/dom.js'
import { busy, empty, failure } from '../../app/states.js'
import { bytes, count, short, time, visible } from '../../app/text.js'
import { layout } from './flowlayout.js'
import { filtered, graphOf, stallOf } from './flowmodel.js'
import { perSecond, runsFor, Workers } from './model.js'
import { input } from './parts.js'

/** @import {FlowEdge, FlowNode, Graph, Worker} from './flowmodel.js' */

const kindLabels = { http: 'HTTP', mqtt: 'MQTT', kafka: 'Kafka', sse: 'SSE', s3: 'S3', 'query-worker': 'saved query' }
const minScale = 0.6 // smaller names cannot be read, so the diagram scrolls instead
const scrollbarWidth = 20 // kept free, so that the page's scrollbar can come and go without a new layout

/** @param {any} context @returns {{node: HTMLElement, close: () => void}} */
export function flow(context) {
  /** @type {Worker[] | null} */
  let workers = null
  const [trouble, stalls, body] = [h('div'), h('div'), h('div', {}, busy())]
  const filter = input('flow-filter', { type: 'search', placeholder: 'Filter by name', aria: { label: 'Filter by name' }, oninput: () => workers && show() })
  const fit = h('input', { type: 'checkbox', checked: true, onchange: () => workers && show() })
  let room = 0
  const sizes = new ResizeObserver(() => {
    if (Math.abs(body.clientWidth - scrollbarWidth - room) < scrollbarWidth) return
    room = body.clientWidth - scrollbarWidth
    if (workers) requestAnimationFrame(show) // a change of size inside the observer would notify it again
  })
  sizes.observe(body)
  // The lists and the diagram are rebuilt only when they change, so that a poll costs neither the focus nor a click.
  const shown = { stalls: '', shape: '', diagram: null }

  function show() {
    const graph = filtered(graphOf(workers), filter.value.trim())
    const causes = new Map([...graph.nodes.values()].filter((node) => node.worker).map((node) => [node.id, stallOf(node.worker, context.live.last?.locations ?? [], Date.now())]))
    const stalled = [...causes].filter(([, cause]) => cause)
    if (shown.stalls !== JSON.stringify(stalled)) replace(stalls, stalled.length > 0 && stallList(context, graph, stalled))
    shown.stalls = JSON.stringify(stalled)
    const shape = JSON.stringify([workers.length > 0, room, fit.checked, ...graph.nodes.keys(), ...graph.edges.map((edge) => edge.id)])
    if (shape !== shown.shape) {
      const { scrollLeft = 0, scrollTop = 0 } = shown.diagram?.node ?? {}
      Object.assign(shown, { shape, diagram: diagram(context, graph, room, fit.checked) })
      replace(body, graph.nodes.size > 0 ? shown.diagram.node : nothing(context, workers.length > 0))
      shown.diagram.node.scrollTo(scrollLeft, scrollTop)
    }
    shown.diagram.update(graph, causes)
  }

  const work = new Workers(context, (now, silent) => {
    workers = now
    replace(trouble, silent.length > 0 && h('p', { class: 'muted' }, `Not shown: the rates at ${visible(silent.join(', '))}.`))
    show()
  }, (error) => replace(workers ? trouble : body, failure(error, () => work.poll())), { everyHome: true })
  work.poll()

  const title = h('div', { class: 'col compute-title grow' }, h('a', { href: context.href('compute') }, 'Functions and pipelines'), h('h1', {}, 'Data flow'))
  return {
    node: h('section', { class: 'col compute' }, h('div', { class: 'toolbar' }, title, h('label', { class: 'check' }, fit, 'Fit to the width'), filter), trouble, stalls, body),
    close() {
      work.close()
      sizes.disconnect()
    },
  }
}

/** @param {any} context @param {boolean} isFiltered */
function nothing(context, isFiltered) {
  if (isFiltered) return empty({ title: 'No name contains this text' })
  return empty({
    title: 'No functions or pipelines yet', text: 'They appear here with the streams and collections that they read and write.',
    action: h('a', { class: 'button', href: context.href('compute', ['samples']) }, 'Samples'),
  })
}

/** @param {any} context @param {Graph} graph @param {string[][]} stalled pairs of id and cause */
function stallList(context, graph, stalled) {
  return h('ul', { class: 'compute-why flow-stalls', aria: { label: 'Stalls' }, data: { testid: 'flow-stalls' } }, stalled.map(([id, cause]) => {
    const node = graph.nodes.get(id)
    return h('li', {}, h('a', { href: linkOf(context, node) }, h('bdi', {}, visible(node.name))), ': ', h('bdi', {}, visible(short(cause, 500))))
  }))
}

/** @param {any} context @param {FlowNode} node @returns {string | null} */
function linkOf(context, { kind, name, worker }) {
  if (worker) return context.href('compute', [`${kind}s`, name])
  return kind === 'stream' || kind === 'collection' ? context.href('data', [name]) : null
}

/**
 * Draws a graph. update takes one with the same nodes and edges.
 * @param {any} context @param {Graph} graph @param {number} room the available width @param {boolean} shrinks to that width
 */
function diagram(context, graph, room, shrinks) {
  const { boxes, routes, width, height } = layout(graph, room)
  const scale = shrinks ? Math.min(1, Math.max(minScale, room / width)) : 1
  const arrow = uniqueId('flow-arrow')
  const at = (/** @type {import('./flowlayout.js').Area} */ box) => ({ left: `${box.x}px`, top: `${box.y - box.height / 2}px`, width: `${box.width}px`, height: `${box.height}px` })
  const cards = new Map([...graph.nodes].map(([id, node]) => {
    const href = linkOf(context, node)
    return [id, h(href ? 'a' : 'div', { class: 'flow-node', href, style: at(boxes.get(id)), data: { node: id, kind: node.kind } }, h('bdi', {}, visible(node.name)), h('small'))]
  }))
  const lines = new Map(graph.edges.map(({ id, use }) => {
    const { path, backward } = routes.get(id)
    return [id, svg('path', { class: 'flow-edge', d: path, data: { use }, [backward ? 'marker-start' : 'marker-end']: `url(#${arrow})` })]
  }))
  const labels = new Map(graph.edges.map(({ id }) => [id, h('div', { class: ['flow-label', routes.get(id).vertical && 'flow-on-edge'], role: 'img', style: at(routes.get(id).label), data: { edge: id } })]))
  /** Marks the edges of a node, which are hard to follow where many run side by side. @param {string} [id] */
  const trace = (id) => graph.edges.forEach((edge) => lines.get(edge.id).classList.toggle('flow-traced', edge.from === id || edge.to === id))
  for (const [id, card] of cards) {
    for (const event of ['pointerenter', 'focus']) card.addEventListener(event, () => trace(id))
    for (const event of ['pointerleave', 'blur']) card.addEventListener(event, () => trace())
  }
  const marker = svg('marker', { id: arrow, markerUnits: 'userSpaceOnUse', markerWidth: 8, markerHeight: 8, refX: 8, refY: 4, orient: 'auto-start-reverse' }, svg('path', { d: 'M0,0L8,4L0,8z' }))
  return {
    node: h('div', { class: 'flow', tabindex: 0, role: 'group', aria: { label: 'Data flow' } },
      h('div', { class: 'flow-sheet', style: { zoom: String(scale) } },
        svg('svg', { width, height, aria: { hidden: true } }, marker, [...lines.values()]), [...cards.values()], [...labels.values()])),
    /** @param {Graph} now @param {Map<string, string>} causes by the id of the worker */
    update(now, causes) {
      for (const [id, node] of now.nodes) updateCard(cards.get(id), node, causes.get(id) ?? '')
      for (const edge of now.edges) updateEdge(lines.get(edge.id), labels.get(edge.id), edge)
    },
  }
}

/** @param {HTMLElement} card @param {FlowNode} node @param {string} cause */
function updateCard(card, { kind, name, worker }, cause) {
  const state = cause && worker.state === 'running' ? 'waiting' : worker?.state ?? ''
  card.dataset.state = state
  const trigger = kind === 'function' && triggerLabel(worker.about)
  const caption = [trigger || (kindLabels[kind] ?? kind), trigger && state === 'running' ? perSecond(worker.rate) : state].filter(Boolean).join(', ')
  if (card.lastChild.textContent !== caption) card.lastChild.textContent = caption
  const p = kind === 'pipeline' ? worker.about : null
  const facts = p ? [`State: ${bytes(p.bytes)}`, p.watermark > 0 && `Watermark: ${time(p.watermark)}`, `Late events: ${count(p.late)}`] : [worker && `Runs for: ${runsFor(worker.about)}`]
  card.title = [name, ...facts, worker && `Errors: ${count(worker.errors)}`, cause].filter(Boolean).map((line) => visible(line)).join('\n')
}

/** Names a trigger that has no node. @param {{schedule?: string, stream?: string}} deployment */
const triggerLabel = ({ schedule, stream }) => (schedule ? 'schedule' : stream ? '' : 'HTTP calls')

/** @param {SVGElement} line @param {HTMLElement} label @param {FlowEdge} edge */
function updateEdge(line, label, { from, to, use, rate, backlog }) {
  const above = use === 'input' || use === 'output' ? perSecond(rate) : use
  const below = backlog > 0 ? `${count(backlog)} waiting` : ''
  line.dataset.state = backlog > 0 ? 'waiting' : rate > 0 ? 'running' : ''
  label.setAttribute('aria-label', visible(`${from} to ${to}: ${above} ${below}`))
  replace(label, h('span', {}, above), h('strong', {}, below))
}
