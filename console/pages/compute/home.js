// All functions and pipelines of the fabric, how they are doing, and where they run.

import { h, replace } from '../../app/dom.js'
import { busy, failure } from '../../app/states.js'
import { table } from '../../app/table.js'
import { count, plural, visible } from '../../app/text.js'
import { kindWords, sampleCards } from './gallery.js'
import { looks, perSecond, Workers } from './model.js'
import { workMap } from './workmap.js'

const pathOf = (worker) => [`${worker.kind}s`, worker.name]

// These figures are updated within the existing cells, so that a click is not lost to a redraw.
const figures = {
  state: (one) => stateBadge(one),
  access: (one) => accessBadge(one),
  rate: (one) => perSecond(one.rate),
  waiting: (one) => count(one.waiting),
  scheduled: (one) => (one.kind === 'function' ? h('span', { title: 'Timers and delayed messages that are not due yet' }, count(one.scheduled)) : null),
  refused: (one) => (one.kind === 'function' ? h('span', { title: 'Calls that it has declined with a FunctionError of status 400 to 499' }, count(one.refused)) : null),
  errors: (one) => h('span', { class: one.errors > 0 ? 'bad' : '' }, count(one.errors)),
}

const idOf = (one) => `${one.kind} ${one.name}`

export function home(context) {
  let [workers, kept] = [[], '']
  const latest = new Map() // by id
  const figure = (name) => (one) => h('span', { data: { figure: name, worker: idOf(one) } }, figures[name](latest.get(idOf(one)) ?? one))
  const grid = table({
    label: 'Functions and pipelines', testid: 'compute-workers', rowId: idOf, onOpen: (one) => context.navigate('compute', pathOf(one)),
    columns: [
      { name: 'name', title: 'Name', width: 'minmax(6.5rem, 1.2fr)', cell: (one) => h('a', { href: context.href('compute', pathOf(one)) }, h('bdi', {}, visible(one.name))) },
      { name: 'kind', title: 'Kind', width: '6.5rem', wide: true, cell: (one) => h('span', { class: 'compute-kind', data: { kind: one.kind } }, kindWords[one.kind]) },
      { name: 'state', title: 'State', width: '6rem', cell: figure('state') },
      { name: 'access', title: 'Access', width: '5.5rem', wide: true, cell: figure('access') },
      { name: 'runs', title: 'Runs for', width: 'minmax(8rem, 1.2fr)', wide: true },
      { name: 'rate', title: 'Rate', width: '5rem', align: 'right', cell: figure('rate') },
      { name: 'waiting', title: 'Waiting', width: '5rem', align: 'right', wide: true, cell: figure('waiting') },
      { name: 'scheduled', title: 'Scheduled', width: '6rem', align: 'right', wide: true, cell: figure('scheduled') },
      { name: 'refused', title: 'Refused', width: '5rem', align: 'right', wide: true, cell: figure('refused') },
      { name: 'errors', title: 'Errors', width: '5rem', align: 'right', cell: figure('errors') },
    ],
  })
  const summary = h('p', { class: 'muted grow', role: 'status', data: { testid: 'compute-summary' } })
  const trouble = h('div')
  const body = h('div', { class: 'col' }, busy())
  const stopping = new AbortController()
  const picture = h('div', { class: 'compute-map', data: { testid: 'compute-map' } })
  const map = { set: null }

  const work = new Workers(context, (now, silent) => {
    workers = now
    replace(trouble, silent.length > 0 && workers.length > 0 ? h('p', { class: 'muted', data: { testid: 'compute-silent' } }, `Not shown: the calls at ${silent.map((name) => visible(name)).join(', ')}.`) : null)
    const is = workers.length > 0 ? 'list' : 'none'
    if (kept !== is) {
      replace(body, is === 'list' ? [grid.node, h('section', { class: 'col' }, h('h2', {}, 'Where they run'), picture)] : nothing(context))
      if (is === 'list') map.set ??= workMap(picture, stopping.signal).set
    }
    kept = is
    show()
  }, (error) => replace(kept ? trouble : body, failure(error, () => work.poll())))

  function show() {
    replace(summary, words(workers))
    latest.clear()
    for (const one of workers) latest.set(idOf(one), one)
    if (grid.rows.length !== workers.length || workers.some((one, i) => idOf(one) !== idOf(grid.rows[i]))) grid.setRows(workers)
    for (const node of grid.node.querySelectorAll('[data-figure]')) replace(node, figures[node.dataset.figure](latest.get(node.dataset.worker)))
    map.set?.(placesOf(context, workers))
  }
  work.poll()

  return {
    node: h('section', { class: 'col compute' }, h('div', { class: 'toolbar' }, h('h1', {}, 'Functions and pipelines'), summary,
      h('a', { class: 'button quiet', href: context.href('compute', ['flow']), data: { testid: 'compute-flow' } }, 'Data flow'),
      h('a', { class: 'button quiet', href: context.href('compute', ['samples']), data: { testid: 'compute-gallery' } }, 'Samples'),
      h('a', { class: 'button', href: context.href('compute', ['pipelines']), data: { testid: 'compute-new-pipeline', needs: 'admin' } }, 'New pipeline'),
      h('a', { class: 'button primary', href: context.href('compute', ['functions']), data: { testid: 'compute-new-function', needs: 'admin' } }, 'New function')), trouble, body),
    close() {
      work.close()
      stopping.abort()
    },
  }
}

export function stateBadge(worker) {
  const [word, colour] = looks[worker.state]
  return h('span', { class: ['badge', colour], title: worker.why ? visible(worker.why) : null, data: { state: worker.state } }, word)
}

/** @param {{kind: string, about: {public?: boolean}}} worker */
export function accessBadge({ kind, about }) {
  if (kind !== 'function') return null
  return about.public ? h('span', { class: 'badge warn', title: 'Anyone can call it, without credentials' }, 'public') : h('span', { class: 'badge', title: 'A call needs credentials' }, 'private')
}

function words(workers) {
  if (workers.length === 0) return ''
  return Object.entries(looks).map(([state, [word]]) => [workers.filter((one) => one.state === state).length, word])
    .filter(([n]) => n > 0).map(([n, word]) => `${count(n)} ${word}`).join(', ')
}

function nothing(context) {
  return [h('div', { class: 'compute-intro' }, h('h2', {}, 'Run code where your data is'),
    h('p', { class: 'muted' }, 'Functions in JavaScript and pipelines in a streaming SQL run at every location of the fabric, and handle each message exactly once. Begin with a sample: each one works as it is.')),
  sampleCards(context)]
}

// placesOf returns the data of the map: the members of the fabric, with their calls and messages.
export function placesOf(context, workers) {
  return (context.live.last?.locations ?? []).filter((one) => one.member !== false).map((one) => {
    const here = workers.map((worker) => worker.at.get(one.name) && { ...worker.at.get(one.name), state: worker.state }).filter(Boolean)
    const total = (name) => here.reduce((n, of) => n + (of[name] ?? 0), 0)
    const [rate, waiting] = [total('rate'), total('waiting')]
    const look = here.some((of) => of.why) ? 'waiting' : here.some((of) => of.failing) ? 'failing' : here.length > 0 ? 'running' : ''
    const figure = [rate > 0 ? perSecond(rate) : '', waiting > 0 ? `${plural(waiting, 'message')} ${waiting === 1 ? 'waits' : 'wait'}` : ''].filter(Boolean).join(', ')
    return { name: one.name, city: one.city, longitude: one.longitude, latitude: one.latitude, look, figure }
  })
}
