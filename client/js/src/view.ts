import { type CachedResult, cacheKey } from './cache.js'
import type { Core, OpenQuery } from './core.js'
import type { Connected, Update } from './follower.js'
import type { Journal } from './journal.js'
import { type ListPlan, planOf } from './listplan.js'
import { overlay, type QueueEntry, writesTo } from './overlay.js'
import type { Statement } from './query.js'
import { digester } from './resume.js'
import { coverSettled } from './sender.js'
import { SelvedgeError } from './shared.js'
import { ignore } from './store.js'
import { throttled } from './throttle.js'
import { identical } from './values.js'

/** Prediction is a call of `optimistic`. Its update takes the place of the entries that it has queued. */
export interface Prediction {
  update: Update<unknown[]>
  entries: { seq: number }[]
  /** It is `starting` until its write function first returns. */
  state: 'starting' | 'writing' | 'written' | 'failed'
}

/** Round is one opening of the query. Its session covers the entries up to `through`, and the writes of the predictions in `covered`. */
interface Round { control: AbortController, through: number, covered: Set<Prediction>, answered: boolean }

/**
 * View is one subscription to a live query: the last result, with the entries that it lacks applied. A result may or may not include an entry that
 * was sent after the query opened. If applying that entry twice would show, the view skips the result, and reopens the query once the entry is settled.
 */
export class View {
  readonly predictions = new Set<Prediction>()
  private readonly digest = digester()
  private readonly key: string
  private readonly plan: ListPlan | undefined
  private result: CachedResult | undefined
  /** The query resumes from it even if it may not show, because the client checks the installation before it sends anything. */
  private cached: CachedResult | undefined
  private shown: { rows: unknown[], through: number } | undefined
  /** The predictions that `shown` includes, and those that `result` includes. */
  private shownPredictions: Prediction[] = []
  private absorbed = new Set<Prediction>()
  private round: Round | undefined
  /** The last result of the round was ambiguous. */
  private skipped = false
  /** The query has been without a connection. */
  private disconnected = false
  private ended: { error?: unknown } | undefined
  private wake: () => void = ignore
  private saving: Promise<void> | undefined

  constructor(private readonly journal: Journal, private readonly core: Core, statement: Statement, private readonly open: OpenQuery<unknown>,
    private readonly connected: Connected) {
    this.key = cacheKey(statement, core.settings.region)
    this.plan = planOf(statement)
  }

  async* results(until: AbortSignal): AsyncGenerator<unknown[], void, undefined> {
    const stop = (): void => { this.end({}) }
    until.addEventListener('abort', stop)
    try {
      await this.journal.locked(() => this.restore())
      if (until.aborted) return
      this.journal.listeners.add(this.changed)
      this.reopen()
      this.render()
      for (let last: unknown[] | undefined; !this.ended;) {
        if (this.shown && this.shown.rows !== last) yield last = this.shown.rows
        else await new Promise<void>((resolve) => { this.wake = resolve })
      }
      if ('error' in this.ended) throw this.ended.error
    } finally {
      stop()
      until.removeEventListener('abort', stop)
    }
  }

  readonly changed = throttled(() => {
    if (this.journal.closed.aborted) this.end({})
    if (this.ended || !this.round) return
    try {
      this.render()
      if (this.outdated(this.round)) this.reopen()
    } catch (error) {
      this.end({ error })
    }
  })

  /** save stores the result. A failure only leaves an older result in the cache. */
  save(): Promise<void> {
    return this.saving ??= this.journal.locked(async () => {
      this.saving = undefined
      if (!this.result) return
      if (this.predictions.size > 0) this.render()
      const predicts = [...this.predictions].some(({ entries }) => entries.some(({ seq }) => seq > 0))
      await this.journal.cache.put(this.key, { ...this.result, predicted: predicts ? this.shown : undefined }, this.journal.state.settled)
    }).catch(() => this.saving = undefined)
  }

  private end(how: { error?: unknown }): void {
    this.ended ??= how
    this.journal.starved.delete(this)
    this.journal.listeners.delete(this.changed)
    this.round?.control.abort()
    this.wake()
  }

  private async restore(): Promise<void> {
    this.cached = await this.journal.cache.get(this.key)
    if (this.journal.isCacheFor(this.core.locations.list)) this.result = this.cached
    if (!this.result?.predicted) return
    const { through, predicted } = this.result
    const entries = Array.from({ length: predicted.through - through }, (_, i) => ({ seq: through + 1 + i }))
    this.predictions.add({ update: () => predicted.rows, entries, state: 'written' })
  }

  private render(): void {
    const { journal, plan, shown } = this
    const { pruned, last } = journal.state
    if (this.result && shown && this.result.through < pruned) { // the entries are gone, but the page shows them
      this.result = { rows: shown.rows, through: Math.max(shown.through, pruned), readAt: this.result.readAt }
      this.absorbed = new Set(this.shownPredictions)
    }
    for (const prediction of this.predictions) {
      if (prediction.state === 'failed' || prediction.entries.some(({ seq }) => seq > pruned && !journal.entries.has(seq))) this.predictions.delete(prediction)
    }
    const rows = this.result ? this.apply(this.result.rows, this.result.through) : this.withoutResult()
    if (!rows) return
    if (plan) journal.seen.record(rows, this.result?.readAt ?? 0)
    this.shown = { rows: shown && identical(rows, shown.rows) ? shown.rows : rows, through: last }
    this.shownPredictions = [...this.predictions]
    this.wake()
  }

  /** withoutResult returns what the device knows of a query that it has never run, if it knows anything. */
  private withoutResult(): unknown[] | undefined {
    const { plan, journal } = this
    if (!plan || !this.disconnected) return undefined
    const known = plan.key === undefined ? undefined : journal.seen.get(`${plan.collection}/${plan.key}`)
    const rows = known ? [known] : this.apply([], this.round!.through)
    return rows.length > 0 || this.shown ? rows : undefined
  }

  /** apply applies the entries after `through` and the predictions, in the order of the queue. */
  private apply(rows: unknown[], through: number): unknown[] {
    const { region } = this.core.settings
    const waiting = new Set(this.predictions)
    const owners = new Map([...waiting].flatMap((prediction) => prediction.entries.map(({ seq }) => [seq, prediction] as const)))
    for (const prediction of this.absorbed) waiting.delete(prediction)
    const others: QueueEntry[] = []
    for (const entry of this.journal.shownAt(this.core.locations.list, through)) {
      const owner = owners.get(entry.seq)
      if (!owner) others.push(entry)
      else if (waiting.delete(owner)) rows = owner.update(overlay(this.plan, rows, others.splice(0), region))
    }
    return [...waiting].reduce((before, { update }) => update(before), overlay(this.plan, rows, others, region))
  }

  private settledPredictions(): Prediction[] {
    return [...this.predictions].filter(({ state, entries }) => state === 'written' && entries.every(({ seq }) => seq <= this.journal.state.settled))
  }

  /** outdated reports whether a new round would cover more. A round gets the time to answer, so that frequent writes do not starve the query. */
  private outdated({ through, covered, answered }: Round): boolean {
    const { pruned, settled } = this.journal.state
    return answered && (through < pruned || this.settledPredictions().some((prediction) => !covered.has(prediction)) ||
      this.journal.between(through, settled).some((entry) => writesTo(this.plan, entry).length > 0) || (this.skipped && !this.ambiguous(this.round!)))
  }

  /** ambiguous reports whether a result of the round may include a write that the view would add again. */
  private ambiguous({ through, covered }: Round): boolean {
    const { pruned, pinned } = this.journal.state
    const unsent = ({ state, entries }: Prediction): boolean => state === 'written' && entries.length > 0 && entries.every(({ seq }) => seq > pinned)
    return through < pruned || [...this.predictions].some((prediction) => !covered.has(prediction) && !unsent(prediction)) ||
      this.journal.between(through, pinned).some((entry) => writesTo(this.plan, entry).some(({ op }) => op === 'insert' || op === 'upsert'))
  }

  private reopen(): void {
    this.round?.control.abort()
    this.skipped = false
    coverSettled(this.core, this.journal)
    const round = this.round = { control: new AbortController(), through: this.journal.state.settled, covered: new Set(this.settledPredictions()), answered: false }
    this.follow(round).catch(async (error: unknown) => {
      if (round.control.signal.aborted) return
      if (error instanceof SelvedgeError && error.number !== 0 && [403, 404].includes(error.status)) { // the user may no longer see these rows
        await this.journal.locked(() => this.journal.cache.put(this.key, this.result = undefined)).catch(ignore)
      }
      this.end(this.journal.closed.aborted ? {} : { error })
    })
  }

  private async follow(round: Round): Promise<void> {
    const { signal } = round.control
    const held = { rows: (this.result ?? this.cached)?.rows }
    const connected = (yes: boolean): void => {
      if (signal.aborted) return
      this.connected(yes)
      this.disconnected ||= !yes
      this.changed()
    }
    for await (const rows of this.open(held, this.digest)(signal, connected)) {
      await this.journal.refresh() // another tab may have sent entries
      if (signal.aborted) return
      round.answered = true
      this.skipped = this.ambiguous(round)
      this.journal.starved[this.skipped ? 'add' : 'delete'](this)
      if (!this.skipped) {
        this.absorbed.clear()
        this.cached = undefined
        for (const prediction of round.covered) this.predictions.delete(prediction)
        if (this.plan && this.journal.seen.forgetMissing(this.result?.rows ?? [], rows)) this.journal.notify() // other views may show them
        this.result = { rows, through: round.through, readAt: Date.now() }
        this.render()
        void this.save()
      } else if (!this.shown) { // a result that may lack some entries is better than none
        this.result = { rows, through: this.journal.state.pinned, readAt: 0 }
      }
      this.changed()
    }
  }
}
