// What runs in the fabric: its functions and pipelines, with figures of all locations.
//
// A worker is {kind, name, runs, state, why, rate, waiting, scheduled, refused, errors, at, connections}. runs describes its trigger, state is a key of `looks`, and rate is
// calls or messages a second (null until the second poll). at has the figures of each location: a Map from its name to {rate, waiting, refused,
// errors, why, bytes}. Messages and timers that are not due are scheduled, not waiting. Calls that a function has refused on purpose are no errors.

import { aborted } from '../../app/api.js'
import { places } from '../../app/subscriptions.js'

const pollMs = 2000
const recentMs = 60_000 // a worker counts as failing for this long after an error

// looks maps each state to its label and colour.
export const looks = {
  running: ['running', 'good'],
  failing: ['failing', 'bad'],
  waiting: ['waiting', 'warn'],
  stopped: ['stopped', ''],
}

export class Workers {
  /**
   * @param {any} context @param {(workers: any[], silent: string[]) => void} shown @param {(error: any) => void} failed
   * @param {{everyHome?: boolean}} options everyHome asks all locations that run a pipeline, which the rates of its connections need
   */
  constructor(context, shown, failed, { everyHome = false } = {}) {
    this.everyHome = everyHome
    this.context = context
    this.shown = shown
    this.failed = failed
    this.before = new Map() // the counters at the last poll: {at, done, errors, failedAt}
    /** @type {any} */
    this.timer = 0
    this.stopping = new AbortController()
    context.signal.addEventListener('abort', () => this.close(), { once: true })
  }

  // poll asks all locations, and repeats while the page is visible.
  async poll() {
    clearTimeout(this.timer)
    const began = performance.now()
    const { signal } = this.stopping
    try {
      const { workers, silent } = await this.read(signal)
      if (!signal.aborted) this.shown(workers, silent)
    } catch (error) {
      if (signal.aborted || aborted(error)) return
      this.failed(error)
    }
    if (signal.aborted) return
    if (document.hidden) document.addEventListener('visibilitychange', () => this.poll(), { once: true, signal })
    else this.timer = setTimeout(() => this.poll(), Math.max(pollMs, 4 * (performance.now() - began))) // a planet that is large or busy is asked less often
  }

  async read(signal) {
    const [here, ...others] = places(this.context)
    const functionsOf = (place, options) => place.api.call('GET', '/functions', { query: { figures: true, backlog: place === here }, signal, ...options }).then((reply) => reply.result)
    const [own, pipelines, rest] = await Promise.all([
      functionsOf(here), here.api.call('GET', '/pipelines', { signal }).then((reply) => reply.result),
      Promise.all(others.map((place) => functionsOf(place, { timeout: 8000 }).catch((error) => {
        signal.throwIfAborted()
        return error.status === 404 ? [] : null // a member that does not have the fabric yet runs nothing
      }))),
    ])
    // Only the owner of a partition knows why it is stalled. With the placement everywhere, each location also counts for
    // itself.
    const asked = others.filter((place) => pipelines.some((one) => one.placement === 'everywhere' || one.slices.some((slice) => slice.home === place.name && (this.everyHome || slice.backlog > 0))))
    const elsewhere = await Promise.all(asked.map((place) => place.api.call('GET', '/pipelines', { signal, timeout: 8000 })
      .then((reply) => ({ name: place.name, list: reply.result }), () => ({ name: place.name, list: [] }))))
    const counted = [{ name: here.name, list: pipelines }, ...elsewhere]
    const told = [{ name: here.name, list: own }, ...others.map((place, i) => ({ name: place.name, list: rest[i] }))]
    const workers = [...own.map((one) => this.functionWorker(one, told)), ...pipelines.map((one) => this.pipelineWorker(one, counted))]
    return { workers: workers.sort((a, b) => (a.name < b.name ? -1 : 1)), silent: told.filter((one) => one.list === null).map((one) => one.name) }
  }

  functionWorker(f, told) {
    const at = new Map()
    for (const { name, list } of told) {
      const figures = list?.find((one) => one.name === f.name)?.figures
      if (figures) at.set(name, { ...nothing, ...this.counted(`function ${f.name} ${name}`, figures.calls, errorsOf(figures)), refused: figures.refused ?? 0, failing: failing(f, figures), why: figures.waits ?? '' })
    }
    for (const slice of f.figures.slices) add(at, slice.home, { ...nothing, waiting: dueOf(slice), why: obstacle(slice) })
    const connections = this.connections('function', f.name, told)
    const scheduled = (f.figures.delayed ?? 0) + (f.figures.timers ?? 0)
    return { kind: 'function', name: f.name, runs: runsFor(f), about: f, at, connections, scheduled, ...sum(at, dueOf(f.figures), f.figures.faultMessages) }
  }

  pipelineWorker(p, told) {
    const at = new Map()
    for (const { name, list } of p.placement === 'everywhere' ? told : []) {
      const own = list.find((one) => one.name === p.name)
      if (own && (!p.locations?.length || p.locations.includes(name))) add(at, name, { ...nothing, ...this.counted(`pipeline ${p.name} ${name}`, own.events, own.faults), waiting: own.backlog, why: own.waits, bytes: NaN })
    }
    for (const slice of p.slices) { // a partition keeps its counters when it moves to another location
      const stalled = told.find(({ name }) => name === slice.home)?.list.find((one) => one.name === p.name)?.waits
      const why = obstacle(slice) || (stalled ? `at ${slice.home}: ${stalled}` : '')
      add(at, slice.home, { ...this.counted(`pipeline ${p.name} ${slice.name}`, slice.events, slice.faults), waiting: slice.backlog, why, bytes: slice.bytes })
    }
    const all = this.counted(`pipeline ${p.name}`, p.events, p.faults)
    const connections = this.connections('pipeline', p.name, told)
    const worker = { kind: 'pipeline', name: p.name, runs: p.reads ? `messages of ${p.reads}` : 'the clock', about: p, at, connections, ...sum(at, p.backlog, Math.max(p.faults, p.faultMessages ?? 0)), rate: all.rate }
    if (!p.active) return { ...worker, state: 'stopped', why: '' }
    return p.waits ? { ...worker, state: 'waiting', why: p.waits } : worker
  }

  /**
   * Adds up the rates of a worker's connections at all locations. Each location knows the whole backlog, so that is not added up.
   * @param {string} kind @param {string} name @param {{name: string, list: any[] | null}[]} told
   * @returns {import('./flowmodel.js').Connection[]}
   */
  connections(kind, name, told) {
    const all = new Map()
    for (const place of told) {
      const about = place.list?.find((one) => one.name === name)
      for (const one of (about?.figures ?? about)?.connections ?? []) {
        const key = `${one.use} ${one.kind} ${one.name}`
        const { rate } = this.counted(`${kind} ${name} ${place.name} ${key}`, one.count, 0)
        const total = all.get(key) ?? { ...one, rate: null }
        all.set(key, { ...total, rate: rate === null ? total.rate : total.rate + rate, backlog: Math.max(total.backlog, one.backlog) })
      }
    }
    return [...all.values()]
  }

  // counted derives rates from counters. A restarted location begins at 0.
  counted(key, done, errors) {
    const now = performance.now()
    const before = this.before.get(key)
    const failedAt = before && errors > before.errors ? now : before?.failedAt ?? -Infinity
    this.before.set(key, { at: now, done, errors, failedAt })
    const rate = before && done >= before.done ? ((done - before.done) * 1000) / (now - before.at) : null
    return { rate, errors, failing: now - failedAt < recentMs }
  }

  close() {
    this.stopping.abort()
    clearTimeout(this.timer)
  }
}

/** A location of an earlier release reports no refusals. @param {{failed: number, refused?: number}} figures */
const errorsOf = ({ failed, refused = 0 }) => failed - refused

/** The messages of a backlog that are due. @param {{backlog: number, delayed?: number}} figures */
const dueOf = ({ backlog, delayed = 0 }) => backlog - delayed

// failing reports whether a function is broken. A called function may fail for some calls, but a triggered one must handle every message.
function failing(f, figures) {
  return figures.failing && 2 * errorsOf(figures) > (f.stream ? 0 : figures.calls)
}

/** The reason why messages of a slice wait. A home that is away holds nothing up while the slice has no message that is due. @param {{backlog: number, delayed?: number, waits?: string}} slice */
const obstacle = (slice) => (dueOf(slice) > 0 ? slice.waits ?? '' : '')

const nothing = { rate: null, refused: 0, errors: 0, waiting: 0, why: '', bytes: 0, failing: false }

// add adds figures to those of a location.
function add(at, place, more) {
  const one = at.get(place) ?? nothing
  at.set(place, {
    rate: one.rate === null && more.rate === null ? null : one.rate + more.rate, errors: one.errors + more.errors, waiting: one.waiting + more.waiting,
    refused: one.refused + (more.refused ?? 0), bytes: one.bytes + more.bytes, why: one.why || more.why, failing: one.failing || more.failing,
  })
}

/**
 * Adds up the figures of all locations. Their counters miss some faults, such as those of sinks and those from before a restart.
 * @param {Map<string, any>} at @param {number} waiting @param {number} faults
 */
function sum(at, waiting, faults = 0) {
  const all = [...at.values()]
  const rates = all.map((one) => one.rate).filter((rate) => rate !== null)
  const why = all.find((one) => one.why)?.why ?? ''
  return {
    waiting, why, rate: rates.length > 0 ? rates.reduce((a, b) => a + b, 0) : null, errors: Math.max(faults, all.reduce((n, one) => n + one.errors, 0)),
    refused: all.reduce((n, one) => n + one.refused, 0), state: why ? 'waiting' : all.some((one) => one.failing) ? 'failing' : 'running',
  }
}

// runsFor says when a function runs.
export function runsFor(f) {
  if (f.schedule) return f.schedule
  if (f.stream?.endsWith(':events')) return `changes of ${f.stream.slice(0, -7)}`
  return f.stream ? `messages of ${f.stream}` : 'HTTP calls'
}

// perSecond writes a rate.
export function perSecond(rate) {
  if (rate === null || rate === undefined) return '–'
  return `${rate === 0 ? 0 : rate < 10 ? rate.toFixed(1) : Math.round(rate)}/s`
}
