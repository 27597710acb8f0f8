import type { Authorization } from './credentials.js'
import { badGateway, FunctionError, keepDoubt, notEncodable, outsideRegion, refusal, refused, reportsOutage, SelvedgeError, undecided, unreachable } from './errors.js'
import type { Begin, Follower } from './follower.js'
import type { Reply } from './frames.js'
import { toJSON } from './json.js'
import { backoff, Locations, pause, usable } from './locations.js'
import type { Multiplexer, Outgoing } from './multiplex.js'
import type { Queue, QueuedFile } from './queued.js'
import { type RegionList, RegionTable, RegionTables, tableLifetimeMs } from './regions.js'
import type { Session } from './session.js'
import type { SetRoute } from './sets.js'

const answerTime = 10_000
const maxDetours = 8 // a data subject may have moved several times

/** Levels are the consistency, durability and deadline of calls. */
export interface Levels {
  /** `session`, `eventual`, `bounded=500ms`, `stable` or `strong`. */
  consistency?: string
  /** The number of locations that must have a write on disk before it is answered. */
  durability?: number
  /** Milliseconds that the server may take. A call is not repeated after them. */
  deadline?: number
}

export interface Settings extends Levels {
  tenant?: string | undefined
  fabric: string
  /** The maximum number of retries of a call. */
  retries: number
  allowStale: boolean
  sessionLost: ((locations: string[]) => void) | undefined
  webSocket: boolean
  /** Pins all calls to one location, for state that exists only there. */
  bound?: string | undefined
  transaction?: string | undefined
  region?: string | undefined
  regional?: boolean | undefined
  multiplexer?: Multiplexer
  offline?: OfflineHooks | undefined
  /** Calls bypass the offline queue and cache. */
  direct?: boolean
  /** Checks the credential of each try before it is sent. */
  verify?: (call: Call) => Promise<void>
}

/** Offline is what `offline()` of the entry point `/offline` returns. */
export interface Offline {
  readonly user: string
  /** @internal */
  attach(core: Core): Core
}

/** OpenQuery starts a live query from a held result, which it keeps current. */
export type OpenQuery<T> = (held: { rows?: T[] }, digest: (rows: T[]) => string | undefined) => Begin<T[]>

/** OfflineHooks are the places at which the offline queue and cache take over. */
export interface OfflineHooks {
  readonly queue: Queue
  /** call queues a call, or sends it in its turn with a core that has no hooks. */
  call<T>(core: Core, call: Call, send: (core: Core) => Promise<T>): Promise<T>
  /** queues reports whether the queue can take writes with the settings of a core. */
  queues(core: Core): boolean
  upload(core: Core, file: QueuedFile, signal?: AbortSignal): Promise<void>
  live<T>(core: Core, statement: { query: string, bindVars: Record<string, unknown> }, open: OpenQuery<T>, signal?: AbortSignal): Follower<T[]> | undefined
}

/**
 * Repeat is the retry policy of a call. `unsent`: only if it certainly had no effect. `safe`: it is idempotent. `read`: it changes
 * nothing, although its HTTP method could. `keyed`: the server detects a duplicate by its idempotency key.
 */
export type Repeat = 'unsent' | 'safe' | 'read' | 'keyed'

export type Query = Record<string, string | number | boolean | undefined>

export interface Call {
  method: string
  /** Below `/_api` of the fabric, unless it is absolute. */
  path: string
  absolute?: boolean
  /** The caller wrote the whole path, so its segments are not checked. */
  verbatim?: boolean
  /** It carries neither the credential nor the session. */
  anonymous?: boolean
  query?: Query
  headers?: Record<string, string>
  body?: unknown
  /** A raw body, whose type is among the headers. */
  bytes?: Blob
  repeat?: Repeat
  key?: string | undefined
  signal?: AbortSignal | undefined
  /** A read that may take long, so a slow answer causes no failover. */
  long?: boolean
  /** The location of the last try, and the authorization that it had. */
  at?: string
  as?: string | undefined
  /** The replica set of that location that serves the call. */
  set?: SetRoute | undefined
  /** The location that may have applied the write. All further tries go there. */
  held?: string | undefined
  /** Some try may have applied the write. */
  inDoubt?: boolean
  ownKey?: boolean
  /** When the first try began, by `performance.now()`. */
  began?: number
  /** Milliseconds of the deadline that earlier tries have used. */
  spent?: number
}

const reads = (call: Call): boolean => call.method === 'GET' || call.repeat === 'read'

/** path joins segments, each encoded. */
export const path = (...segments: string[]): string => segments.map((segment) => `/${encodeURIComponent(segment)}`).join('')

/** checkPath refuses a name or key that would select another route: fetch resolves `.` and `..`, and the server skips empty segments. */
export function checkPath({ method, path, verbatim }: Call): void {
  if (verbatim || !/\/\.{0,2}(\/|$)/.test(path)) return
  const message = `${method} ${path}: a name or key in a URL cannot be empty, "." or ".."; correct it, or reach such a key with a query or a bulk call`
  // The statuses are those that the server gives for a missing key.
  if (method === 'GET') throw refusal(405, { message, errorNum: 405, errorCode: 'method-not-allowed' })
  throw refusal(400, { message, errorNum: 10, errorCode: 'bad-parameter' })
}

export function newKey(): string {
  const numbers = globalThis.crypto ? crypto.getRandomValues(new Uint32Array(4)) : Array.from({ length: 4 }, () => Math.random() * 2 ** 32)
  return Array.from(numbers, (n) => Math.floor(n).toString(16).padStart(8, '0')).join('')
}

/** encode checks the headers and returns the body's text. fetch would report a bad header like a network failure. */
export function encode(headers: Record<string, unknown>, body: unknown): string | null {
  try {
    for (const name in headers) {
      const text = String(headers[name]) // fetch trims line breaks at its ends
      if (/[^\t\n\r -~\x80-\xff]/.test(text) || /[\n\r]/.test(text.trim())) throw new TypeError(`the header ${name} takes only printable Latin-1 characters`)
    }
    return body === undefined ? null : toJSON(body)
  } catch (cause) {
    throw notEncodable(cause)
  }
}

async function refusalOf(call: Call, response: Reply): Promise<SelvedgeError> {
  const error = refusal(response.status, await response.text(), response.headers.get('Retry-After'))
  if (call.anonymous && error.unsent && error.number === 0) { // a public function may have written, and then answered 503 itself
    error.unsent = false
    error.inDoubt = true
  }
  return error
}

/** Core sends calls to the current location, and retries them when that is safe. */
export class Core {
  constructor(readonly settings: Settings, readonly locations: Locations, readonly session: Session, readonly authorization: Authorization,
    private readonly tables = new RegionTables(locations)) {}

  with(settings: Partial<Settings>, locations = this.locations): Core {
    return new Core({ ...this.settings, ...settings }, locations, this.session, this.authorization, this.tables)
  }

  /** loadRegions fetches the regions of the fabric. It fails at a location of an older version, which would ignore a placement. */
  async loadRegions(signal?: AbortSignal): Promise<RegionTable> {
    const { fabric, regional = false } = this.settings
    const own = this.with({ region: undefined, transaction: undefined, bound: undefined, consistency: '', durability: 0 }, this.tables.locations)
    const call: Call = { method: 'GET', path: '/regions', signal }
    const list = await own.send(call, async (response) => response.json() as Promise<RegionList>)
    const table = new RegionTable(list, call.at!, regional, this.tables.get(fabric))
    this.tables.set(fabric, table)
    return table
  }

  /** regionTable is undefined until the client has a reason to know the regions, so that other programs make no further request. */
  private async regionTable(call: Call): Promise<RegionTable | undefined> {
    const { fabric, region, regional, bound } = this.settings
    const known = this.tables.get(fabric)
    if (bound || call.absolute) return undefined
    if (call.anonymous || (known ? Date.now() < known.expires : !regional && !region)) return known
    if (!known) return this.loadRegions(call.signal)
    known.expires = Date.now() + tableLifetimeMs
    return this.loadRegions(call.signal).catch(() => known) // the members may be up while the client's own location is down
  }

  /** route returns the core that reaches a member of the call's region. It is this one if the call needs no detour. */
  async route(call: Call, otherwise?: string): Promise<Core> {
    const table = await this.regionTable(call)
    const regions = [...new Set(table?.regionsOf(call))]
    const members = table?.members.get(this.settings.region ?? (regions.length === 1 ? regions[0] : undefined) ?? otherwise)
    if (table?.sets.size && !call.verbatim) call.set = table.sets.get(this.settings.region ?? regions[0] ?? await table.hashedShard(call))
    return members ? this.with({}, members) : this
  }

  /** inRegionOf returns the core for the region of the row at a path. It is this one if the client knows of no such region. */
  async inRegionOf(path: string, reload: boolean, signal: AbortSignal): Promise<Core> {
    if (this.settings.region) return this
    const table = await (reload ? this.loadRegions(signal) : this.regionTable({ method: 'GET', path, signal })).catch(() => undefined)
    const region = table?.regionsOf({ path })[0]
    return region ? this.with({ region }) : this
  }

  /** create sends a call that creates a collection or stream. */
  async create(call: Call, placed: unknown): Promise<true> {
    const table = placed ? await this.loadRegions() : undefined
    await this.call(call)
    if (table) table.expires = 0
    return true
  }

  /** call returns the answer's JSON, or what `consume` makes of the answer. */
  async call<T>(call: Call, consume?: (response: Response) => Promise<T>): Promise<T> {
    if (this.settings.offline) return this.settings.offline.call(this, call, (core) => core.call(call, consume))
    let member = await this.route(call)
    for (let detours = 0; ; detours++) {
      const asked = call.path
      try {
        if (consume) return await member.send(call, consume)
        const text = await member.retry(call, () => member.onceForText(call))
        return (text ? JSON.parse(text) : undefined) as T
      } catch (error) {
        if (call.inDoubt) keepDoubt(error)
        if (!outsideRegion(error) || call.held || this.settings.bound) throw error
        if (detours >= (call.path === asked ? 1 : maxDetours)) throw error
        if (call.anonymous) { // it may not list the regions
          const urls = error.urls?.filter((url) => usable(call.at!, url))
          if (!urls?.length) throw error
          member = this.with({}, new Locations(urls))
        } else {
          member = await this.loadRegions(call.signal).then(() => this.route(call, error.region), () => this)
        }
        if (member.locations.current === call.at) throw error
      }
    }
  }

  /** many sends the items of a bulk call to their regions. */
  async many<T>(call: Call): Promise<(T | SelvedgeError)[]> {
    const { bound, region, offline } = this.settings
    if (offline) return offline.call(this, call, (core) => core.many<T>(call))
    if (bound || region || call.query?.transaction) return this.manyAtOne(call)
    let table = await this.regionTable(call)
    let items: (T | SelvedgeError)[] = []
    if (!table?.members.size || table.regionsOf(call).length === 0) {
      items = await this.manyAtOne<T>({ ...call })
      table = items.some(outsideRegion) ? await this.loadRegions(call.signal).catch(() => undefined) : undefined
    }
    const parts = new Map<Locations | undefined, number[]>()
    table?.regionsOf(call).forEach((name, i) => {
      if (items.length > 0 && !outsideRegion(items[i])) return
      const members = table.members.get(name)
      if (!parts.has(members)) parts.set(members, [])
      parts.get(members)!.push(i)
    })
    const bodies = call.body as unknown[]
    await Promise.all([...parts].map(async ([members, indexes]) => {
      const results = await this.with({}, members).manyAtOne<T>({ ...call, body: indexes.map((i) => bodies[i]) }).catch((error: unknown) => {
        if (!(error instanceof SelvedgeError) || indexes.length === bodies.length) throw error
        return indexes.map(() => error) // other parts may have been written
      })
      indexes.forEach((i, j) => { items[i] = results[j]! })
    }))
    if (table && items.some(outsideRegion)) table.expires = 0
    return items
  }

  /** manyAtOne sends a bulk call, and retries while some items are undecided. No item is written twice. */
  private async manyAtOne<T>(call: Call): Promise<(T | SelvedgeError)[]> {
    type Told = T & { error?: boolean, errorNum?: number }
    const once = async (): Promise<(T | SelvedgeError)[]> => {
      const items = await this.call<Told[]>(call).catch((error: unknown) => {
        if (error instanceof SelvedgeError && Array.isArray(error.items)) return error.items as Told[]
        throw error
      })
      return items.map((item) => (item.error ? refused(item) : item))
    }
    let items = await once()
    for (let attempt = 0; call.repeat === 'keyed' && attempt < this.settings.retries && items.some(undecided); attempt++) {
      this.hold(call)
      if (!await this.pauseBeforeRetry(call, backoff(attempt))) break
      const again = await once().catch(() => items)
      items = items.map((item, i) => {
        if (!(item instanceof SelvedgeError)) return item
        if (item.inDoubt) keepDoubt(again[i])
        return again[i] ?? item
      })
    }
    if (call.inDoubt) items.forEach(keepDoubt)
    return items
  }

  send<T>(call: Call, consume: (response: Response) => Promise<T>): Promise<T> {
    return this.retry(call, () => this.once(call, consume))
  }

  private async retry<T>(call: Call, once: () => Promise<T>): Promise<T> {
    if (call.repeat === 'keyed' && this.settings.transaction) call.repeat = 'unsent' // older servers ignore idempotency keys within a transaction
    if (call.repeat === 'keyed') {
      call.ownKey = call.key !== undefined
      call.key ??= newKey()
    }
    call.began ??= performance.now()
    let moves = 0
    let late = false // a call waits for two deadlines at most
    let renewed = false
    for (let attempt = 0; ; attempt++) {
      try {
        return await once()
      } catch (error) {
        if (!(error instanceof SelvedgeError) || error instanceof FunctionError || error.code === 'not-encodable') throw error
        call.inDoubt ||= error.inDoubt
        if (call.set?.up === false) { // the next try goes to the location's own address
          if (error.inDoubt) this.hold(call)
          if (repeatable(call, error) && (!error.inDoubt || attempt < this.settings.retries)) continue
        }
        if (error.status === 401 && !call.anonymous && !renewed && this.authorization.expired(call.as)) {
          renewed = true
          continue
        }
        if (reportsOutage(error) && !this.settings.deadline) throw error // a partition usually outlasts all retries
        call.spent = 0 // another location gets the whole deadline
        const moved = this.failed(call, error)
        const more = moves < this.locations.list.length - 1 && this.settings.retries > 0
        if (this.behind(call, error)) {
          if (reads(call) && more) {
            moves++
            continue // another location may have the missing writes
          }
          if (this.settings.allowStale && (reads(call) || repeatable(call, error)) && this.session.elsewhere(call.at!)) {
            this.session.tokens = []
            continue
          }
        }
        const overdue = error.status === 504
        if (!repeatable(call, error) || (late && overdue) || attempt >= this.settings.retries) throw error
        late ||= overdue
        if (moved && more) { // a retry at another location needs no pause
          moves++
          attempt--
        } else if (!await this.pauseBeforeRetry(call, Math.max(backoff(attempt), error.after))) {
          throw error
        }
      }
    }
  }

  /**
   * pauseBeforeRetry waits, and leaves the rest of the deadline to the next try. It returns false immediately if that try would begin after the
   * deadline.
   */
  private async pauseBeforeRetry(call: Call, milliseconds: number): Promise<boolean> {
    const { deadline } = this.settings
    call.spent = Math.floor(performance.now() - call.began! + milliseconds)
    if (deadline && call.spent >= deadline) return false
    await pause(milliseconds, call.signal)
    return true
  }

  /** once makes a single try. */
  once<T>(call: Call, consume: (response: Response) => Promise<T>): Promise<T> {
    return this.attempt(call, (url, request) => fetch(url, request), consume)
  }

  /** onceForText is a try that may be multiplexed. A query or write with a signal is not, because only closing its request stops it at the location. */
  private onceForText(call: Call): Promise<string> {
    const separate = call.absolute || call.anonymous || (call.signal && call.method !== 'GET')
    return this.attempt<Reply, string>(call, (url, request, begun) => {
      const endpoint = separate ? undefined : this.settings.multiplexer?.endpoint(this.url(call.set?.url ?? call.at!, { path: '' }), call.method, call.path)
      return endpoint ? endpoint.fetch(url, request, begun) : fetch(url, { ...request, body: call.bytes ?? request.body })
    }, (reply) => reply.text())
  }

  private async attempt<R extends Reply, T>(call: Call, transport: (url: string, request: Outgoing, begun: () => void) => Promise<R>,
    consume: (response: R) => Promise<T>): Promise<T> {
    checkPath(call)
    const at = call.at = this.place(call)
    if (!call.set?.up || call.set.location !== at) call.set = undefined
    call.as = call.anonymous ? undefined : await this.authorization.header()
    if (this.settings.verify && !call.anonymous) await this.settings.verify(call)
    const headers = this.headers(call)
    const sent = call.anonymous ? [] : this.session.tokens
    if (sent.length > 0 && !call.absolute) headers['Selvedge-Session'] = this.session.text
    const patience = new FailoverTimer(call.signal, reads(call) && !call.long && !this.alone ? answerTime + (this.settings.deadline ?? 0) : 0)
    try {
      const request = { method: call.method, headers, signal: patience.signal ?? null, body: encode(headers, call.body) }
      const response = await transport(this.url(call.set?.url ?? at, call), request, () => { patience.rest() })
      patience.rest()
      this.answered(call, sent, response)
      if (response.ok) return await consume(response)
      // The redirect to a data subject that has moved can end outside its new region.
      if (response.status === 421 && response.redirected) call.path = new URL(response.url).pathname.replace(/^.*?\/_api\//, '/')
      throw await refusalOf(call, response)
    } catch (cause) {
      const error = cause instanceof SelvedgeError ? cause : this.broken(call, cause)
      if (error instanceof SelvedgeError && reads(call)) error.inDoubt = false
      const gone = error instanceof SelvedgeError ? error.status === 0 || !servesOn(call, error) : error instanceof Error && error.name === 'TimeoutError'
      if (call.set && gone && !(error instanceof FunctionError)) call.set.up = false
      throw error
    } finally {
      patience.end()
    }
  }

  private answered(call: Call, sent: string[], response: Reply): void {
    this.session.answered(sent, response.headers.get('Selvedge-Session'))
    const lost = response.headers.get('Selvedge-Session-Lost')
    if (lost) this.settings.sessionLost?.(lost.split(', '))
    if (response.ok && !call.anonymous) this.session.at = call.at!
  }

  url(at: string, call: Pick<Call, 'path' | 'absolute' | 'query'>, api = '_api'): string {
    const given = Object.entries(call.query ?? {}).filter(([, value]) => value !== undefined)
    const query = String(new URLSearchParams(given.map(([name, value]) => [name, String(value)])))
    const { tenant, fabric } = this.settings
    return `${at}${call.absolute ? '' : path(...tenant ? ['_tenant', tenant] : [], '_fabric', fabric, api)}${call.path}${query && `?${query}`}`
  }

  private headers(call: Call): Record<string, string> {
    const { consistency, durability, deadline, transaction, region } = this.settings
    return {
      ...(call.as && { Authorization: call.as }),
      ...(call.body !== undefined && { 'Content-Type': 'application/json' }),
      ...(call.key !== undefined && { 'Idempotency-Key': call.key }),
      ...(consistency && { 'Selvedge-Consistency': consistency }),
      ...(durability && { 'Selvedge-Durability': String(durability) }),
      ...(deadline && { 'Selvedge-Deadline': `${deadline - (call.spent ?? 0)}ms` }),
      ...(transaction && !call.absolute && { 'x-gdn-trxid': transaction }),
      ...(region && !call.absolute && { 'Selvedge-Region': region }),
      ...call.headers,
    }
  }

  /** alone is true if there is no other location to fail over to. */
  private get alone(): boolean {
    return this.locations.list.length === 1 || this.settings.bound !== undefined
  }

  private place(call: Call): string {
    if (call.ownKey) call.held ??= this.locations.holder(call.key!)
    return this.settings.bound ?? call.held ?? this.locations.current
  }

  private broken(call: Call, cause: unknown): unknown {
    if (call.signal?.aborted) {
      this.locations.doubt(call.at!) // the timeout may be the location's fault
      return call.signal.reason
    }
    return unreachable(call.at!, cause)
  }

  /**
   * failed handles a failed try, and reports whether the next one goes to another location. A write that may have happened stays with
   * its location, because only that location knows its idempotency key.
   */
  failed(call: Call, error: SelvedgeError): boolean {
    if (this.locations.list.length === 1) return false
    if (error.inDoubt) this.hold(call)
    // A public function can answer 502 itself, so a probe decides.
    if ((error.status === 0 && error.inDoubt) || (call.anonymous && badGateway(error))) this.locations.doubt(call.at!)
    else if (!servesOn(call, error)) this.locations.leave(call.at!)
    return !this.settings.bound && !call.held && this.locations.current !== call.at
  }

  private hold(call: Call): void {
    call.held = call.at
    if (call.ownKey) this.locations.hold(call.key!, call.at!)
  }

  /** behind reports whether a location could not answer in time, and may lack writes that the client has seen at another one. */
  private behind(call: Call, error: SelvedgeError): boolean {
    if (this.alone || error.status !== 504 || !this.session.elsewhere(call.at!)) return false
    if (reads(call)) this.locations.leave(call.at!)
    return true
  }
}

function repeatable(call: Call, error: SelvedgeError): boolean {
  const again = error.unsent || (call.repeat ?? (reads(call) ? 'safe' : 'unsent')) !== 'unsent'
  return (error.status === 0 || error.status === 503 || badGateway(error)) ? again : error.status === 504 && call.repeat === 'keyed'
}

/** servesOn reports whether the location can still be expected to answer calls. */
function servesOn(call: Call, error: SelvedgeError): boolean {
  if (badGateway(error)) return false
  if (error.status === 0) return error.code === 'no-token' || (!error.unsent && !reads(call))
  return error.status !== 503 || ![0, 30, 1004].includes(error.number) // a 503 without a number comes from a proxy whose location is down
}

/** FailoverTimer aborts a request that is not answered in time, if another location could answer it. */
class FailoverTimer {
  readonly signal: AbortSignal | undefined
  private readonly timer: ReturnType<typeof setTimeout> | undefined
  private readonly stop: (() => void) | undefined

  constructor(private readonly outer: AbortSignal | undefined, limit: number) {
    this.signal = outer
    if (limit === 0) return
    const control = new AbortController()
    this.signal = control.signal
    this.stop = () => { control.abort(outer?.reason) }
    this.timer = setTimeout(() => { control.abort(new Error(`nothing came for ${limit / 1000} s`)) }, limit)
    if (outer?.aborted) this.stop()
    outer?.addEventListener('abort', this.stop)
  }

  /** rest stops the timer once the answer has begun. */
  rest(): void {
    clearTimeout(this.timer)
  }

  end(): void {
    this.rest()
    if (this.stop) this.outer?.removeEventListener('abort', this.stop)
  }
}
