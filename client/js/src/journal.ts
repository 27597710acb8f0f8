import type { ResultCache } from './cache.js'
import { type KeyChanges, keyChanges, withStoredKeys } from './newkeys.js'
import { effectsOf, idOf, type QueueEntry, rebaseRepeats } from './overlay.js'
import { snapshot } from './queueable.js'
import type { SeenDocuments } from './seen.js'
import { internals } from './shared.js'
import { type Changes, failure, ignore, isFull, type Store } from './store.js'
import { identical } from './values.js'

const format = 1
const pruneAbove = 200
const keptKeyPages = 100
/** So much space is held back, so that a full storage can still record the progress that empties it. */
const reserveSize = 32 << 10

/** State has the positions in the queue: pruned <= settled <= pinned <= last. */
interface State {
  format: number
  device: string
  /** Entries up to here are deleted. Later ones stay after their confirmation, for cached results that lack them. */
  pruned: number
  /** Entries up to here are confirmed or refused. */
  settled: number
  /** Entries up to here may have been sent, and are only ever sent with `pin`. */
  pinned: number
  last: number
  pin?: string
  /** The server's name for the owner of the queue. */
  caller?: string
  /** The server's name for the database, which differs between installations. */
  fabric?: string
  /** They are known to belong to that installation. */
  addresses?: string[]
  /** It covers the settled entries. */
  session: string
  /** It counts the changes of the list of refusals. */
  refusalVersion: number
  /** The value of `settled` when a refusal has last changed pending entries. */
  rebasedAt?: number
  reserved?: boolean
  /** Pending entries that the application has given up. */
  cancelled?: number[]
  /** The stored lists of changed keys: one for each reply that had some. */
  keyPages?: [after: number, through: number]
}

/** ErrorReply is an error as the server sends it. */
export interface ErrorReply { code: number, [member: string]: unknown }
export interface Outcome { seq: number, result?: unknown, error?: ErrorReply }
type Refusal = QueueEntry & { error: ErrorReply }

const range = (after: number, through: number): number[] => Array.from({ length: through - after }, (_, i) => after + 1 + i)
const entryKey = (seq: number): string => `entry/${seq}`
const fileKey = (seq: number): string => `file/${seq}`
const refusalKey = (seq: number): string => `refusal/${seq}`
const pageKeys = ([after, through] = [0, 0]): string[] => range(after, through).map((page) => `keys/${page}`)
const deletions = (keys: string[]): Changes => keys.map((key) => [key, undefined])

/** Journal is the stored queue, and this tab's copy of it. Each change is one atomic write under a lock that the tabs share. */
export class Journal {
  state: State = { format, device: '', pruned: 0, settled: 0, pinned: 0, last: 0, session: '', refusalVersion: 0 }
  /** The entries after `pruned`, without the refused ones. */
  readonly entries = new Map<number, QueueEntry>()
  /** The content of pending and refused uploads. */
  readonly files = new Map<number, Blob>()
  refusals = new Map<number, Refusal>()
  readonly listeners = new Set<() => void>()
  /** The views that need a result before more entries are sent. */
  readonly starved = new Set<object>()
  private readonly changedKeys = new Map<string, string>()
  private readonly control = new AbortController()
  readonly closed = this.control.signal
  /** Concurrent writes share a commit. */
  private group: { items: [QueueEntry, Blob?][], stored: Promise<void> } | undefined

  constructor(readonly store: Store, readonly cache: ResultCache, readonly seen: SeenDocuments) {}

  between(after: number, through = this.state.last): QueueEntry[] {
    return range(Math.max(after, this.state.pruned), through).flatMap((seq) => this.entries.get(seq) ?? []).map((entry) => withStoredKeys(entry, this.changedKeys))
  }

  /** isCacheFor reports whether the cache is known to be of the installation that a client with these addresses reaches. */
  isCacheFor(addresses: readonly string[]): boolean {
    return this.state.addresses?.some((address) => addresses.includes(address)) ?? true
  }

  /** shownAt returns the entries after one, without those that may be meant for another installation than that of the addresses. */
  shownAt(addresses: readonly string[], after: number): QueueEntry[] {
    return this.between(after).filter(({ address }) => !address || addresses.includes(address) || (this.state.addresses?.includes(address) && this.isCacheFor(addresses)))
  }

  /** locked runs a function when the copy is current, and while no other tab can change the journal. */
  locked<T>(run: () => T | Promise<T>): Promise<T> {
    return this.store.lock('journal', async () => {
      await this.load()
      return run()
    })
  }

  /** refresh waits for this tab's earlier writes, and reads those of other tabs. */
  refresh(): Promise<void> {
    return this.locked(ignore)
  }

  notify(): void {
    for (const listener of [...this.listeners]) listener()
  }

  close(): void {
    this.control.abort(failure(410, 'queue-closed', 'the offline queue was closed or cleared: connect again'))
    this.notify()
  }

  append(entries: QueueEntry[], data?: Blob): Promise<void> {
    if (!this.group) {
      const items: [QueueEntry, Blob?][] = []
      const seal = (): void => { if (this.group?.items === items) this.group = undefined }
      const stored = this.locked(async () => {
        seal()
        await this.add(items).catch(async (error: unknown) => {
          if (!isFull(error) || this.state.pruned === this.state.settled) throw error
          await this.prune()
          await this.add(items)
        })
      }).catch((error: unknown) => {
        seal()
        for (const [entry] of items) this.seen.undo(entry)
        this.notify()
        throw error
      })
      this.group = { items, stored }
    }
    for (const entry of entries) this.group.items.push([entry, data])
    return this.group.stored
  }

  /** bind gives the queue to the first caller and database, and notes the addresses of a client that has both. */
  bind(caller: string, fabric: string, addresses: string[]): Promise<void> {
    return this.locked(async () => {
      const { caller: ownCaller = caller, fabric: ownFabric = fabric, addresses: known = [] } = this.state
      // Another database has taken these addresses over, so the cache must not show there again.
      if (ownFabric !== fabric) await this.commit({ addresses: known.filter((address) => !addresses.includes(address)) }, [])
      else if (ownCaller === caller && addresses.some((address) => !known.includes(address))) await this.commit({ caller, fabric, addresses: [...new Set([...known, ...addresses])] }, [])
    })
  }

  /** pin must precede the first sending of entries. It stores those that have got a descriptor or other keys, because they must not change again. */
  pin(pin: string, entries: QueueEntry[], session: string): Promise<void> {
    const changed = entries.filter((entry) => entry !== this.entries.get(entry.seq))
    return this.locked(() => this.commit({ pin, pinned: Math.max(entries.at(-1)!.seq, this.state.pinned), session }, changed.map((entry) => [entryKey(entry.seq), entry])))
  }

  /** settle stores the outcomes of the first pending entries. */
  settle(outcomes: Outcome[], session: string): Promise<void> {
    return this.locked(async () => {
      const settled = outcomes.at(-1)!.seq
      const refused = outcomes.filter(({ error }) => error)
      const changes = deletions(outcomes.filter(({ seq, error }) => !error && this.files.has(seq)).map(({ seq }) => fileKey(seq)))
      for (const { seq, error } of refused) changes.push([entryKey(seq), undefined], [refusalKey(seq), { ...this.between(seq - 1, seq)[0], seen: [], error }])
      if (refused.length > 0) changes.push(['refusals', [...this.refusals.keys(), ...refused.map(({ seq }) => seq)]])
      const rebased = this.rebased(refused.flatMap(({ seq, error }) => (error!.inDoubt ? [] : this.between(seq - 1, seq)))).filter(({ seq }) => seq > settled)
      for (const entry of rebased) changes.push([entryKey(entry.seq), entry])
      await this.commit({
        settled, session, pinned: Math.max(settled, this.state.pinned), refusalVersion: this.state.refusalVersion + refused.length,
        rebasedAt: rebased.length > 0 ? settled : this.state.rebasedAt,
        cancelled: this.state.cancelled?.filter((seq) => seq > settled), keyPages: this.addKeyPage(outcomes, settled === this.state.last, changes),
      }, changes)
      if (settled - this.state.pruned > Math.max(pruneAbove, this.state.last - settled)) await this.prune()
    })
  }

  cancel(seq: number): Promise<void> {
    return this.locked(async () => {
      const { settled, last, cancelled = [] } = this.state
      if (seq > settled && seq <= last) await this.commit({ cancelled: [...cancelled, seq] }, [])
    })
  }

  dismiss(seqs: number[]): Promise<void> {
    return this.locked(() => {
      const taken = new Set(seqs.filter((seq) => this.refusals.has(seq)))
      return this.commit({ refusalVersion: this.state.refusalVersion + 1 },
        [...deletions([...taken].flatMap((seq) => [refusalKey(seq), fileKey(seq)])), ['refusals', [...this.refusals.keys()].filter((seq) => !taken.has(seq))]])
    })
  }

  clear(): Promise<void> {
    return this.locked(async () => {
      const keys = [...this.entries.keys(), ...this.refusals.keys()].flatMap((seq) => [entryKey(seq), fileKey(seq), refusalKey(seq)])
      await this.store.set(deletions(['state', 'reserve', 'refusals', ...keys, ...pageKeys(this.state.keyPages), ...await this.cache.keys()]))
      this.close()
    })
  }

  private async add(items: [QueueEntry, Blob?][]): Promise<void> {
    const first = this.state.last + 1
    const state = { ...this.state, last: this.state.last + items.length, reserved: true }
    const changes: Changes = [['state', state]]
    if (!this.state.reserved) changes.push(['reserve', range(0, reserveSize / 32).map(internals.newKey).join('')]) // random, because storages compress
    items.forEach(([entry, data], i) => {
      changes.push([entryKey(first + i), { ...entry, seq: first + i }])
      if (data) changes.push([fileKey(first + i), data])
    })
    await this.store.set(changes)
    // A File becomes unreadable when it changes on the disk, and its stored copy does not.
    const copies = await this.store.get<Blob>(items.flatMap(([, data], i) => (data ? fileKey(first + i) : []))).catch(ignore)
    this.state = state
    items.forEach(([entry, data], i) => {
      this.entries.set(entry.seq = first + i, entry)
      if (data) this.files.set(entry.seq, copies?.shift() ?? data)
      this.seen.saved(entry)
    })
    this.notify()
  }

  /** rebased returns copies of the stored entries that refusals change. It changes `unsaved` ones in place. */
  private rebased(refused: QueueEntry[], unsaved: QueueEntry[] = []): QueueEntry[] {
    const ids = new Set(refused.flatMap(effectsOf).map(idOf))
    const later = this.between(refused[0]?.seq ?? this.state.last).filter((entry) => effectsOf(entry).some((write) => ids.has(idOf(write))))
    const copies = snapshot(later)
    for (const entry of refused) rebaseRepeats(entry, [...copies.filter(({ seq }) => seq > entry.seq), ...unsaved].flatMap(effectsOf))
    return copies.filter((copy, i) => !identical(copy, later[i]))
  }

  /** addKeyPage deletes old pages only while no pending entry can need them. */
  private addKeyPage(outcomes: Outcome[], drained: boolean, changes: Changes): State['keyPages'] {
    const page = outcomes.flatMap(({ seq, result }) => keyChanges(this.entries.get(seq)!, result))
    if (page.length === 0) return this.state.keyPages
    const [after, through] = this.state.keyPages ?? [0, 0]
    const kept = drained ? Math.max(after, through - keptKeyPages) : after
    changes.push(...deletions(pageKeys([after, kept])), [`keys/${through + 1}`, page])
    return [kept, through + 1]
  }

  private async prune(): Promise<void> {
    const { pruned, settled } = this.state
    await this.cache.absorb(this.between(pruned, settled), settled).catch(async () => this.store.set(deletions(await this.cache.keys())))
    await this.commit({ pruned: settled }, deletions(range(pruned, settled).map(entryKey)))
  }

  /** commit records progress. If the storage is full, it gives up the reserve and the cache. */
  private async commit(change: Partial<State>, changes: Changes): Promise<void> {
    await this.store.set([...changes, ['state', { ...this.state, ...change }]]).catch(async (error: unknown) => {
      if (!isFull(error)) throw error
      await this.store.set(deletions(['reserve', ...await this.cache.keys()]))
      await this.store.set([...changes, ['state', { ...this.state, ...change, reserved: false }]])
    })
    await this.load()
  }

  private async load(): Promise<void> {
    let [state] = await this.store.get<State>(['state'])
    if (this.state.device && state?.device !== this.state.device && !this.closed.aborted) this.close()
    if (this.closed.aborted) throw this.closed.reason
    if (!state) await this.store.set([['state', state = { ...this.state, device: internals.newKey() }]])
    if (state.format !== format) throw new Error('a newer client has written it: reload the page')
    if (JSON.stringify(state) !== JSON.stringify(this.state)) await this.advance(this.state, state)
  }

  /** advance reads what has changed between two states, and then updates the copy in one step. */
  private async advance(old: State, state: State): Promise<void> {
    const passed = (position: 'settled' | 'pinned' | 'last'): number[] => range(Math.max(old[position], state.pruned), state[position])
    const seqs = [...new Set([...passed('settled'), ...passed('pinned'), ...passed('last'), ...state.rebasedAt === old.rebasedAt ? [] : range(state.settled, state.last)])]
    const entries = await this.store.get<QueueEntry>(seqs.map(entryKey))
    const [refused] = state.refusalVersion === old.refusalVersion ? [] : await this.store.get<number[]>(['refusals'])
    const refusals = await this.store.get<Refusal>((refused ?? []).filter((seq) => !this.refusals.has(seq)).map(refusalKey))
    const uploads = [...entries, ...refusals].flatMap((entry) => (entry?.file && !this.files.has(entry.seq) ? entry.seq : []))
    const files = await this.store.get<Blob>(uploads.map(fileKey))
    const pages = await this.store.get<KeyChanges>(pageKeys(state.keyPages && [Math.max(state.keyPages[0], old.keyPages?.[1] ?? 0), state.keyPages[1]]))

    for (const page of pages) for (const change of page!) this.changedKeys.set(...change)
    seqs.forEach((seq, i) => {
      const entry = entries[i]
      const undone = !entry && this.entries.get(seq)
      if (undone) this.seen.undo(undone)
      if (undone && this.group) this.rebased([undone], this.group.items.map(([unsaved]) => unsaved))
      if (entry && seq > old.last) this.seen.saved(entry)
      if (entry) this.entries.set(seq, entry)
      else this.entries.delete(seq)
    })
    if (old.device && state.pruned > old.settled) this.seen.doubt() // this tab has missed some outcomes
    if (state.settled === state.last) this.seen.unconfirmed.clear()
    for (const seq of range(old.pruned, Math.min(old.last, state.pruned))) this.entries.delete(seq)
    uploads.forEach((seq, i) => { if (files[i]) this.files.set(seq, files[i]) })
    for (const refusal of refusals) this.refusals.set(refusal!.seq, refusal!)
    const done = [...range(old.settled, Math.min(old.last, state.settled)), ...refused ? this.refusals.keys() : []]
    if (refused) this.refusals = new Map(refused.map((seq) => [seq, this.refusals.get(seq)!]))
    for (const seq of done) if (!this.refusals.has(seq)) this.files.delete(seq)
    this.state = state
    this.notify()
  }
}
