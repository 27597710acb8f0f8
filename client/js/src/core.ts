import type { Authorization } from './credentials.js'
import { refusal, refused, reportsOutage, SelvedgeError, undecided, unreachable } from './errors.js'
import { backoff, type Locations, pause } from './locations.js'
import type { Session } from './session.js'

const answerTime = 10_000

/** Levels are what calls ask for beyond the word of one location. */
export interface Levels {
  /** `session`, `eventual`, `bounded=500ms`, `stable` or `strong`. */
  consistency?: string
  /** At how many locations a write is on disk before it is answered. */
  durability?: number
  /** Milliseconds that the server may take. A call is not repeated after them. */
  deadline?: number
}

export interface Settings extends Levels {
  fabric: string
  /** How often a call is repeated. */
  retries: number
  allowStale: boolean
  sessionLost: ((locations: string[]) => void) | undefined
  webSocket: boolean
  /** The one location that calls go to, when what they speak of is there alone. */
  bound?: string
  transaction?: string
}

/**
 * Repeat says when a call may be sent again: `unsent` only if it certainly had no effect; `safe` when its effect is the same once or
 * twice; `read` when it changes nothing, though its method may; `keyed` under an idempotency key, by which the server knows it.
 */
export type Repeat = 'unsent' | 'safe' | 'read' | 'keyed'

export type Query = Record<string, string | number | boolean | undefined>

export interface Call {
  method: string
  /** Below `/_api` of the fabric, unless it is absolute. */
  path: string
  absolute?: boolean
  query?: Query
  headers?: Record<string, string>
  body?: unknown
  repeat?: Repeat
  key?: string | undefined
  signal?: AbortSignal | undefined
  /** A read that may take long: no other location is asked meanwhile. */
  long?: boolean
  /** The location of the last try, and the authorization that it had. */
  at?: string
  as?: string | undefined
  /** The location that may have the write, to which all further tries go. */
  held?: string | undefined
  ownKey?: boolean
  /** When the first try began, by `performance.now()`. */
  began?: number
  /** Milliseconds of the deadline that are over before the next try. */
  spent?: number
}

const reads = (call: Call): boolean => call.method === 'GET' || call.repeat === 'read'

/** path joins segments, each encoded. */
export const path = (...segments: string[]): string => segments.map((segment) => `/${encodeURIComponent(segment)}`).join('')

function newKey(): string {
  const numbers = globalThis.crypto ? crypto.getRandomValues(new Uint32Array(4)) : Array.from({ length: 4 }, () => Math.random() * 2 ** 32)
  return Array.from(numbers, (n) => Math.floor(n).toString(16).padStart(8, '0')).join('')
}

/** Core sends calls to the location whose turn it is, and again when that is safe. */
export class Core {
  constructor(readonly settings: Settings, readonly locations: Locations, readonly session: Session, readonly authorization: Authorization) {}

  with(settings: Partial<Settings>): Core {
    return new Core({ ...this.settings, ...settings }, this.locations, this.session, this.authorization)
  }

  /** call gives the answer's JSON. */
  async call<T>(call: Call): Promise<T> {
    const text = await this.send(call, (response) => response.text())
    return (text ? JSON.parse(text) : undefined) as T
  }

  /** many sends a call with many items, again while the server has not decided on some: what was written is not written twice. */
  async many<T>(call: Call): Promise<(T | SelvedgeError)[]> {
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
      items = items.map((item, i) => (item instanceof SelvedgeError ? again[i] ?? item : item))
    }
    return items
  }

  async send<T>(call: Call, consume: (response: Response) => Promise<T>): Promise<T> {
    if (call.repeat === 'keyed' && this.settings.transaction) call.repeat = 'unsent' // a transaction knows no keys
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
        return await this.once(call, consume)
      } catch (error) {
        if (!(error instanceof SelvedgeError)) throw error
        if (error.status === 401 && !renewed && this.authorization.expired(call.as)) {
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
            continue // another location may have what this one lacks
          }
          if (this.settings.allowStale && (reads(call) || repeatable(call, error)) && this.session.elsewhere(call.at!)) {
            this.session.tokens = []
            continue
          }
        }
        const overdue = error.status === 504
        if (!repeatable(call, error) || (late && overdue) || attempt >= this.settings.retries) throw error
        late ||= overdue
        if (moved && more) { // another location need not be waited for
          moves++
          attempt--
        } else if (!await this.pauseBeforeRetry(call, Math.max(backoff(attempt), error.after))) {
          throw error
        }
      }
    }
  }

  /** pauseBeforeRetry waits, and leaves the rest of the deadline to the next try. It gives false at once if that try would begin after the deadline. */
  private async pauseBeforeRetry(call: Call, milliseconds: number): Promise<boolean> {
    const { deadline } = this.settings
    call.spent = Math.floor(performance.now() - call.began! + milliseconds)
    if (deadline && call.spent >= deadline) return false
    await pause(milliseconds, call.signal)
    return true
  }

  /** once is one try. */
  async once<T>(call: Call, consume: (response: Response) => Promise<T>): Promise<T> {
    const at = call.at = this.place(call)
    call.as = await this.authorization.header()
    const headers = this.headers(call)
    const sent = this.session.tokens
    if (sent.length > 0 && !call.absolute) headers['Selvedge-Session'] = this.session.text
    const patience = new Patience(call.signal, reads(call) && !call.long && !this.alone ? answerTime + (this.settings.deadline ?? 0) : 0)
    try {
      const response = await fetch(this.url(at, call), { method: call.method, headers, signal: patience.signal ?? null, body: call.body === undefined ? null : JSON.stringify(call.body) })
      patience.rest()
      this.answered(call, sent, response)
      if (response.ok) return await consume(response)
      throw refusal(response.status, await response.text(), response.headers.get('Retry-After'))
    } catch (cause) {
      const error = cause instanceof SelvedgeError ? cause : this.broken(call, cause)
      if (error instanceof SelvedgeError && reads(call)) error.inDoubt = false
      throw error
    } finally {
      patience.end()
    }
  }

  private answered(call: Call, sent: string[], response: Response): void {
    this.session.answered(sent, response.headers.get('Selvedge-Session'))
    const lost = response.headers.get('Selvedge-Session-Lost')
    if (lost) this.settings.sessionLost?.(lost.split(', '))
    if (response.ok) this.session.at = call.at!
  }

  url(at: string, call: Pick<Call, 'path' | 'absolute' | 'query'>, api = '_api'): string {
    const given = Object.entries(call.query ?? {}).filter(([, value]) => value !== undefined)
    const query = String(new URLSearchParams(given.map(([name, value]) => [name, String(value)])))
    return `${at}${call.absolute ? '' : `/_fabric/${encodeURIComponent(this.settings.fabric)}/${api}`}${call.path}${query && `?${query}`}`
  }

  private headers(call: Call): Record<string, string> {
    const { consistency, durability, deadline, transaction } = this.settings
    return {
      ...(call.as && { Authorization: call.as }),
      ...(call.body !== undefined && { 'Content-Type': 'application/json' }),
      ...(call.repeat === 'keyed' && { 'Idempotency-Key': call.key! }),
      ...(consistency && { 'Selvedge-Consistency': consistency }),
      ...(durability && { 'Selvedge-Durability': String(durability) }),
      ...(deadline && { 'Selvedge-Deadline': `${deadline - (call.spent ?? 0)}ms` }),
      ...(transaction && !call.absolute && { 'x-gdn-trxid': transaction }),
      ...call.headers,
    }
  }

  /** alone tells whether no other location can be asked. */
  private get alone(): boolean {
    return this.locations.list.length === 1 || this.settings.bound !== undefined
  }

  private place(call: Call): string {
    if (call.ownKey) call.held ??= this.locations.holder(call.key!)
    return this.settings.bound ?? call.held ?? this.locations.current
  }

  private broken(call: Call, cause: unknown): unknown {
    if (call.signal?.aborted) {
      this.locations.doubt(call.at!) // that the caller's time is over may be the location's fault
      return call.signal.reason
    }
    return unreachable(call.at!, cause)
  }

  /**
   * failed draws the conclusions of a try that went wrong, and tells whether the next one goes to another location. A write that may have
   * happened stays with its location, which alone knows its idempotency key.
   */
  failed(call: Call, error: SelvedgeError): boolean {
    if (this.locations.list.length === 1) return false
    if (error.inDoubt) this.hold(call)
    if (error.status === 0 && error.inDoubt) this.locations.doubt(call.at!)
    else if (!servesOn(call, error)) this.locations.leave(call.at!)
    return !this.settings.bound && !call.held && this.locations.current !== call.at
  }

  private hold(call: Call): void {
    call.held = call.at
    if (call.ownKey) this.locations.hold(call.key!, call.at!)
  }

  /** behind tells whether a location could not answer in time, and may lack writes that the client has seen at another one. */
  private behind(call: Call, error: SelvedgeError): boolean {
    if (this.alone || error.status !== 504 || !this.session.elsewhere(call.at!)) return false
    if (reads(call)) this.locations.leave(call.at!)
    return true
  }
}

function repeatable(call: Call, error: SelvedgeError): boolean {
  const again = error.unsent || (call.repeat ?? (reads(call) ? 'safe' : 'unsent')) !== 'unsent'
  return (error.status === 0 || error.status === 503) ? again : error.status === 504 && call.repeat === 'keyed'
}

/** servesOn tells whether the location can still be expected to answer calls. */
function servesOn(call: Call, error: SelvedgeError): boolean {
  if (error.status === 0) return error.code === 'no-token' || (!error.unsent && !reads(call))
  return error.status !== 503 || ![0, 30, 1004].includes(error.number) // without a number it is a proxy's, which has no location behind it
}

/** Patience ends a request that is not answered in time, when another location could answer it. */
class Patience {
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

  /** rest is for when the answer has begun. */
  rest(): void {
    clearTimeout(this.timer)
  }

  end(): void {
    this.rest()
    if (this.stop) this.outer?.removeEventListener('abort', this.stop)
  }
}
