import type { Call, Core } from './core.js'
import type { ErrorReply, Journal, Outcome } from './journal.js'
import { generatedKeysIn, keyChanges } from './newkeys.js'
import { keyOf, type QueueEntry } from './overlay.js'
import { internals, Selvedge, SelvedgeError } from './shared.js'
import { failure, ignore, isFull } from './store.js'

const maxEntries = 1_000
const maxBodyLength = 512 << 10
const maxUnacknowledgedLength = 4 << 10
const silenceMs = 120_000
const maxViewWaitMs = 1_000

interface Reply { pin: string, caller: string, fabric: string, urls?: string[], subject?: string, readOnly?: boolean, results: Outcome[] }

const wireForm = ({ seq, call, event, writes, region, file }: QueueEntry): object => ({ seq, call, event, writes, region, upload: file && true })

const replyOf = (error: SelvedgeError, inDoubt: boolean): ErrorReply =>
  ({ code: error.status, errorNum: error.number, errorCode: error.code, errorMessage: error.message, errorHelp: error.help, inDoubt })

/** refusesContent reports whether the same request would always fail. A status without a number comes from a proxy or a captive portal. */
const refusesContent = (error: unknown, statuses: number[]): error is SelvedgeError =>
  error instanceof SelvedgeError && (error.status === 413 || (error.number !== 0 && error.code !== 'write-conflict' && statuses.includes(error.status)))

const wrongInstallation = (problem: string): SelvedgeError =>
  failure(409, 'wrong-installation', `${problem}. Set the option name for each installation`)

const covered = new WeakMap<object, string>()

/** coverSettled extends a client's session to the entries that any tab has settled. It does not bring back what `allowStale` has dropped. */
export function coverSettled({ session }: Core, journal: Journal): void {
  if (covered.get(session) === journal.state.session) return
  covered.set(session, journal.state.session)
  for (const token of journal.state.session.split(',')) session.answered([], token)
}

/** Sender sends the journal in order. Each tab has one, and a lock lets one of them run at a time. */
export class Sender {
  paused: SelvedgeError | undefined
  private running = false
  private delay = new AbortController()
  private verified: { header: string | undefined } | undefined
  /** The collections that have kept a generated key. */
  private readonly keepsKeys = new Set<string | undefined>()
  private readonly core: Core

  constructor(private readonly plain: Core, private readonly journal: Journal, private readonly user: string) {
    this.core = plain.with({ verify: this.verify, retries: Math.min(plain.settings.retries, 1) })
    journal.listeners.add(() => {
      if (!this.busy) this.retryNow()
      else if (!this.running) void this.run()
    })
  }

  readonly retryNow = (): void => { this.delay.abort() }

  /** verify asks whose a new credential is before a call uses it, so that the cache and queue stay with one user. */
  readonly verify = async ({ as: header, at, signal }: Call): Promise<void> => {
    if (this.verified && this.verified.header === header) return
    await this.journal.refresh()
    const call: Call = { ...this.request({}), anonymous: true, headers: header ? { Authorization: header } : {}, held: at, signal }
    const { caller, fabric, urls = [], subject } = await this.plain.once(call, (response) => response.json() as Promise<Reply>).catch((error: unknown) => {
      if (!(error instanceof SelvedgeError)) throw error
      // The number is dropped so that this error is not taken for a refusal of the call's content.
      throw Object.assign(error, { unsent: true, message: `cannot open the offline queue: ${error.message}` }, error.status < 500 && { number: 0 })
    })
    const isOther = subject && ![subject, subject.replace(/^[^:]*:/, '')].includes(this.user) // a token's subject begins with its issuer
    if (!isOther) await this.journal.bind(caller, fabric, [...this.core.locations.list, ...urls])
    const { state } = this.journal
    if ((state.fabric ?? fabric) !== fabric) throw wrongInstallation('the offline data belongs to another installation: queue.clear() deletes it')
    if (isOther || state.caller !== caller) {
      throw failure(401, 'wrong-user', `the offline data belongs to ${JSON.stringify(this.user)}, and the credential to ${isOther ? JSON.stringify(subject) : 'another caller'}: ` +
        'sign in as that user, or connect with another value of user' + (subject ? '' : '. A ticket without the attribute user needs its earlier issuer, roles and attributes'))
    }
    this.verified = { header }
  }

  private get busy(): boolean {
    const { state, closed } = this.journal
    return state.settled < state.last && !closed.aborted
  }

  private async run(): Promise<void> {
    this.running = true
    for (let failures = 0; this.busy;) {
      const { settled } = this.journal.state
      this.delay = new AbortController()
      try {
        await this.journal.store.lock('sender', () => this.drain())
      } catch (error) {
        this.paused = error as SelvedgeError
        this.journal.notify()
        failures = this.journal.state.settled > settled ? 0 : failures + 1
        await internals.pause(Math.max(internals.backoff(failures), this.paused.after), this.delay.signal).catch(ignore)
      }
    }
    this.running = false
    this.paused = undefined
    this.journal.notify()
  }

  /** drain pins entries only just after a reply, so that attempts without a network leave nothing in doubt. */
  private async drain(): Promise<void> {
    const { journal, core } = this
    await journal.refresh()
    if (!this.busy) return
    coverSettled(core, journal)
    let inDoubt = journal.state.pinned
    let reply = await this.post({})
    for (let limit = maxEntries; this.busy;) {
      if (journal.state.pinned === journal.state.settled && !await this.pinNext(reply, limit)) continue
      const entries = this.nextEntries(limit)
      const first = entries[0]!
      try {
        const sent = entries.map((entry) => (this.isCancelled(entry) ? { seq: entry.seq, cancel: true } : wireForm(entry)))
        reply = await this.post({ pin: journal.state.pin, acknowledged: journal.state.settled, entries: sent })
        await this.settle(entries, reply.results)
        limit = Math.min(2 * limit, maxEntries)
      } catch (error) {
        if ((error as SelvedgeError).code === 'upload-offset') { // the server reclaims content that stays unattached for a day
          const uploaded = await this.upload(first)
          if (uploaded) await journal.pin(journal.state.pin!, [uploaded], core.session.text)
        }
        // Halving finds the entry that makes a request too large or unreadable, and the number of refusals that a full storage can take.
        limit = entries.length >> 1
        if (isFull(error) && limit > 0) inDoubt = journal.state.pinned
        else if (!refusesContent(error, [400])) throw error
        else if (limit === 0) await journal.settle([{ seq: first.seq, error: replyOf(error, first.seq <= inDoubt) }], core.session.text)
        limit ||= 1
      }
    }
    // The server keeps the last outcomes of a device that never returns, and they count for the user's limit.
    if (JSON.stringify(reply.results).length > maxUnacknowledgedLength) await this.post({ pin: reply.pin, acknowledged: journal.state.settled }).catch(ignore)
  }

  /** pinNext pins the entries of the next request. It returns false if it has settled a refused upload instead. */
  private async pinNext(reply: Reply, limit: number): Promise<boolean> {
    const { journal, core } = this
    for (let waited = 0; journal.starved.size > 0 && waited < maxViewWaitMs; waited += 10) await internals.pause(10)
    journal.starved.clear()
    const entries = this.nextEntries(limit)
    if (this.isForeign(entries[0]!)) throw wrongInstallation(`write ${entries[0]!.seq} is for ${entries[0]!.address!}: connect there, or cancel it`)
    if (entries[0]!.file && !this.isCancelled(entries[0]!)) {
      const uploaded = await this.upload(entries[0]!)
      if (!uploaded) return false
      entries[0] = uploaded
      reply = await this.post({})
    }
    if (reply.readOnly) {
      core.locations.leave(core.locations.current)
      throw failure(503, 'read-only', 'the location takes no writes')
    }
    await journal.pin(reply.pin, entries, core.session.text)
    return true
  }

  private async settle(entries: QueueEntry[], outcomes: Outcome[]): Promise<void> {
    if (!outcomes?.length || outcomes.some(({ seq }, i) => seq !== entries[i]?.seq)) throw failure(502, 'unreachable', 'the reply does not match the queue')
    outcomes.forEach(({ result }, i) => {
      if (!result || keyChanges(entries[i]!, result).length > 0) return
      for (const write of entries[i]!.writes ?? []) if (write.generatedKey) this.keepsKeys.add(write.collection)
    })
    this.paused = undefined
    await this.journal.settle(outcomes, this.core.session.text)
  }

  private isCancelled({ seq }: QueueEntry): boolean {
    return !!this.journal.state.cancelled?.includes(seq)
  }

  /** isForeign reports whether an entry may be meant for another installation. */
  private isForeign(entry: QueueEntry): boolean {
    return !!entry.address && !this.journal.state.addresses?.includes(entry.address) && !this.isCancelled(entry)
  }

  /** nextEntries has the entries of one pin. An entry begins a request if it needs earlier outcomes: an upload, or one with a key that may change. */
  private nextEntries(limit: number): QueueEntry[] {
    const { settled, pinned, last } = this.journal.state
    const entries: QueueEntry[] = []
    const newKeys = new Set<string>()
    for (let seq = settled + 1, length = 0; seq <= (pinned > settled ? pinned : last) && entries.length < limit; seq++) {
      const entry = (seq <= pinned ? this.journal.entries.get(seq) : this.journal.between(seq - 1, seq)[0])!
      const json = JSON.stringify(wireForm(entry))
      length += json.length
      if (entries.length > 0 && (entry.file || this.isForeign(entry) || length > maxBodyLength || generatedKeysIn(json).some((key) => newKeys.has(key)))) break
      for (const write of entry.writes ?? []) if (write.generatedKey && !this.keepsKeys.has(write.collection)) newKeys.add(keyOf(write))
      entries.push(entry)
    }
    return entries
  }

  /** upload stores the content of a file, and returns the entry that attaches it. It settles an entry whose content is refused. */
  private async upload(entry: QueueEntry): Promise<QueueEntry | undefined> {
    const { journal, core } = this
    const { collection, key, name, type: given } = entry.file!
    const file = new Selvedge(core.with({ region: entry.region })).collection(collection).file(key, name)
    try {
      const { id, size, type, sha256 } = await this.watched((signal, onProgress) =>
        file.upload(journal.files.get(entry.seq)!, { type: given, upload: `${journal.state.device}-${entry.seq}`, signal, onProgress }, false))
      return { ...entry, writes: [{ ...entry.writes![0]!, document: { _files: { [name]: { id, size, type, sha256 } } } }] }
    } catch (error) {
      if (!refusesContent(error, [400, 403, 404, 405, 409, 410, 415, 422, 501])) throw error
      await journal.settle([{ seq: entry.seq, error: replyOf(error, entry.seq <= journal.state.pinned) }], core.session.text)
      return undefined
    }
  }

  /** request is repeated like a read: any location may get it any number of times. */
  private request(body: object): Call {
    return { method: 'POST', path: `/queue/${this.journal.state.device}`, body, repeat: 'read', long: 'entries' in body }
  }

  private post(body: object): Promise<Reply> {
    return this.watched((signal) => this.core.call({ ...this.request(body), signal }, (response) => response.json() as Promise<Reply>))
  }

  /** watched aborts a transfer that makes no progress, because a mobile connection can die without an error. */
  private async watched<T>(run: (signal: AbortSignal, progress: () => void) => Promise<T>): Promise<T> {
    const control = new AbortController()
    const abort = (): void => { control.abort(failure(0, 'unreachable', `nothing came for ${silenceMs / 1000} s`)) }
    let timer = setTimeout(abort, silenceMs)
    this.journal.closed.addEventListener('abort', abort)
    try {
      return await run(control.signal, () => {
        clearTimeout(timer)
        timer = setTimeout(abort, silenceMs)
      })
    } finally {
      clearTimeout(timer)
      this.journal.closed.removeEventListener('abort', abort)
    }
  }
}
