// The entry point `/offline`. Its modules take values of the main entry point only through shared.ts, from index.js, which the build does not bundle again.

import { ResultCache } from './cache.js'
import { cachedQuery, ownersOf, type Writers } from './cachedquery.js'
import type { Call, Core, Offline, OfflineHooks, OpenQuery } from './core.js'
import { DeviceQueue } from './devicequeue.js'
import type { Follower } from './follower.js'
import { Journal } from './journal.js'
import { planOf } from './listplan.js'
import type { Operation } from './operation.js'
import { effectsOf, idOf, type QueueEntry, type Write } from './overlay.js'
import type { Statement } from './query.js'
import { fileWrite, queueable, snapshot, withKey } from './queueable.js'
import type { QueuedFile, RefusedWrite } from './queued.js'
import { SeenDocuments } from './seen.js'
import { coverSettled, Sender } from './sender.js'
import { internals, SelvedgeError } from './shared.js'
import { browserStorage, type OfflineStorage } from './storage.js'
import { ignore, Store } from './store.js'
import { member } from './values.js'
import { View } from './view.js'

export type { Queue, QueuedFile, QueuedWrite, QueueStatus, RefusedWrite } from './queued.js'
export { canPersist, memoryStorage, type OfflineStorage } from './storage.js'

const maxReadWaitMs = 5_000
/** The query of `search`, whose hits are whole documents. */
const searchPattern = /^FOR d IN @@collection SEARCH .* @limit RETURN d$/

export interface OfflineOptions {
  /** The owner of the cache and the queue: the `sub` of the tokens, the attribute `user` of the tickets, or the name of a database user. */
  user: string
  /** Separates the data of installations that one origin uses with the same tenant, database and user. */
  name?: string
  /** IndexedDB if left out. */
  storage?: OfflineStorage
  /** Takes a write that the server has refused. The write stays stored until this function has returned, or its promise has resolved. */
  onRefused?: (write: RefusedWrite) => unknown
  /** For each function, the writes that live queries show while a call of it is pending. They are never sent. */
  predict?: Record<string, (event: never) => Operation[]>
  /** The characters of JSON that cached results may take together; 16 million if left out. */
  cacheSize?: number
}

/**
 * offline makes a client keep its live results and its writes on the device.
 *
 *     const db = connect(url, { token, offline: offline({ user }) })
 */
export function offline(options: OfflineOptions): Offline {
  const known = ['user', 'name', 'storage', 'onRefused', 'predict', 'cacheSize']
  for (const name in options) if (!known.includes(name)) throw new TypeError(`offline has no option ${name}: want ${known.join(', ')}`)
  if (typeof options?.user !== 'string' || !options.user) throw new TypeError('offline needs the option user: the name of the signed-in user')
  if (!((options.cacheSize ?? 0) >= 0)) throw new RangeError('cacheSize must be 0 or more')
  return {
    user: options.user,
    attach(core) {
      const hooks = new Interceptor(core, options)
      return core.with({ offline: hooks, verify: hooks.sender.verify })
    },
  }
}

const statementOf = (call: Call): Statement | undefined => (call.path === '/cursor' ? call.body as Statement : undefined)

/** mayWrite errs on the side of true: such a call only waits for the queue. */
function mayWrite(call: Call): boolean {
  if (call.method === 'GET' || call.repeat === 'read') return false
  const statement = statementOf(call)
  return !statement || /\b(insert|update|replace|remove|upsert)\b/i.test(statement.query)
}

/** Interceptor decides which calls of a client go through the queue and the cache. */
class Interceptor implements OfflineHooks {
  readonly sender: Sender
  readonly queue: DeviceQueue
  private readonly journal: Journal
  private readonly seen = new SeenDocuments()
  private readonly writers: Writers = new Map()
  /** The entries that wait for their bases until the cache has been read. */
  private early: QueueEntry[] | undefined = []

  constructor(private readonly core: Core, private readonly options: OfflineOptions) {
    const { user, name = '', storage = browserStorage(), cacheSize = 16e6, onRefused } = options
    const store = new Store(storage, JSON.stringify([name, core.settings.tenant ?? '', core.settings.fabric, user]))
    const journal = this.journal = new Journal(store, new ResultCache(store, cacheSize), this.seen)
    const { retryNow } = this.sender = new Sender(core, journal, user)
    this.queue = new DeviceQueue(journal, this.sender, onRefused)
    const refresh = (): void => { journal.refresh().catch(ignore) } // the next call reports a broken storage
    journal.closed.addEventListener('abort', storage.watch?.(refresh) ?? ignore)
    globalThis.addEventListener?.('online', retryNow, { signal: journal.closed })
    journal.locked(async () => {
      // The time -1 puts the rows in doubt until a query shows them, because they may be old.
      const { list } = core.locations
      if (journal.isCacheFor(list)) this.seen.record(await journal.cache.documents(journal.shownAt(list, 0)), -1)
      for (const entry of this.early!) this.seen.prepare(entry)
      this.early = undefined
    }).catch(() => this.early = undefined)
  }

  async call<T>(core: Core, call: Call, send: (core: Core) => Promise<T>): Promise<T> {
    const plain = core.with({ offline: undefined })
    if (call.anonymous || core.settings.bound) return send(plain) // a transaction or cursor has waited at its beginning
    const queued = this.queues(core) && queueable(call)
    if (queued) {
      await this.enqueue(core, queued.entries, call.signal)
      return queued.result as T
    }
    if (!mayWrite(call)) return this.read(core, call, () => send(plain))
    await this.queue.drained(call.signal)
    coverSettled(core, this.journal)
    return send(plain).finally(() => { if (!/^\/(streams|kv)\//.test(call.path)) this.seen.doubt() })
  }

  queues({ settings }: Core): boolean {
    const own = this.core.settings
    return !settings.direct && !settings.bound && settings.fabric === own.fabric && settings.durability === own.durability && settings.consistency === own.consistency
  }

  async upload(core: Core, { collection, key, name, data }: QueuedFile, signal?: AbortSignal): Promise<void> {
    const { size, type } = data
    const writes = [fileWrite(collection, key, name, { id: '', size, type, sha256: '' })]
    await this.enqueue(core, [{ seq: 0, writes, file: { collection, key, name, type } }], signal, data)
  }

  live<T>(core: Core, statement: Statement, open: OpenQuery<T>, signal?: AbortSignal): Follower<T[]> | undefined {
    if (core.settings.direct || core.settings.fabric !== this.core.settings.fabric) return undefined
    return cachedQuery((connected) => new View(this.journal, core, statement, open as OpenQuery<unknown>, connected), this.writers, signal) as Follower<T[]>
  }

  /** enqueue does not wait before it appends, so that the queue has the order of the calls. */
  private enqueue(core: Core, entries: QueueEntry[], signal?: AbortSignal, data?: Blob): Promise<void> {
    if (signal?.aborted) throw signal.reason
    const owners = ownersOf(this.writers)
    for (const entry of entries) {
      entry.region = core.settings.region
      entry.address = core.locations.list[0]
      if (entry.call) {
        const predict = member(this.options.predict, entry.call) as ((event: unknown) => Write[]) | undefined
        if (predict) entry.predicted = snapshot(predict(snapshot(entry.event))).map(withKey)
        else this.seen.doubt()
      }
      if (this.early) this.early.push(entry)
      else this.seen.prepare(entry)
      for (const owner of owners) owner.entries.push(entry)
    }
    return this.journal.append(entries, data)
  }

  /** read waits for earlier writes while the queue moves. Otherwise `get` answers with what the device has seen. */
  private async read<T>(core: Core, call: Call, send: () => Promise<T>): Promise<T> {
    const { journal, seen } = this
    if (core.settings.fabric !== this.core.settings.fabric || call.path.endsWith('/link')) return send()
    const behind = await journal.locked(() => journal.state.settled < journal.state.last) && (!!this.sender.paused || !await this.drainsSoon(call.signal))
    coverSettled(core, journal)
    const { settled } = journal.state
    const id = call.verbatim || !call.path.startsWith('/document/') ? undefined : decodeURIComponent(call.path.slice('/document/'.length))
    const known = id && this.queues(core) ? seen.get(id) : undefined
    if (known !== undefined && behind) return found(known) as T
    try {
      const reply = await send()
      const statement = statementOf(call)
      if (id) this.record([reply], true, settled)
      else if (statement) this.record((reply as { result?: unknown[] }).result ?? [], !!planOf(statement) || searchPattern.test(statement.query), settled)
      if (statement && member(reply, 'hasMore')) seen.doubt() // later batches may show newer versions
      return reply
    } catch (error) {
      if (known !== undefined && error instanceof SelvedgeError && error.status === 0) return found(known) as T
      if (id) seen.forget(id)
      throw error
    }
  }

  private drainsSoon(signal?: AbortSignal): Promise<boolean> {
    const control = new AbortController()
    const abort = (): void => { control.abort() }
    signal?.addEventListener('abort', abort, { signal: control.signal })
    internals.pause(maxReadWaitMs, control.signal).then(abort, ignore)
    return this.queue.drained(control.signal).then(() => true, () => false).finally(abort)
  }

  /** record notes rows that include the entries up to `through`. A row that is not a whole document only proves the known version outdated. */
  private record(rows: unknown[], whole: boolean, through: number): void {
    const written = new Set(this.journal.between(through).flatMap(effectsOf).map(idOf))
    for (const row of rows) {
      const id = member(row, '_id') as string
      if (written.has(id)) continue
      if (whole) this.seen.record([row], Date.now())
      else if (member(row, '_rev') !== this.seen.get(id)?._rev) this.seen.forget(id)
    }
  }
}

function found(document: object | null): object {
  if (!document) throw internals.refusal(404, { errorNum: 1202, errorCode: 'document-not-found', message: 'document not found: this device has removed it' })
  return document
}
