import { Collection, type Meta, write, type WriteOptions } from './collection.js'
import { type Call, Core, type Levels, type Offline, path, type Query } from './core.js'
import { Authorization, type Credentials } from './credentials.js'
import { SelvedgeError } from './errors.js'
import type { Follower } from './follower.js'
import type { CallOptions, Signatures, TypedFunctions } from './functions.js'
import { KeyValues } from './keyvalue.js'
import { backoff, byAnswer, Locations, pause, usable } from './locations.js'
import { Multiplexer } from './multiplex.js'
import type { Operation } from './operation.js'
import { type BatchedOptions, type BatchedProgress, type Bind, changes, type Changes, type ChangesOptions, Cursor, live, type LiveOptions, type QueryOptions, type QueryText, type Statement, statementOf } from './query.js'
import type { Queue } from './queued.js'
import type { Region, RegionList } from './regions.js'
import { Session } from './session.js'
import { withDevSite } from './site.js'
import { Stream } from './stream.js'

export interface ConnectOptions extends Credentials, Levels {
  /** The database; `_system` if left out. */
  fabric?: string
  /** The tenant, for public functions and for tokens of other issuers, which name none; the planet's own if left out. */
  tenant?: string
  /** The session token of another client (`db.session`). This client then sees everything that the other has seen. */
  session?: string
  /** The maximum number of retries of a call that is safe to repeat; 4 if left out. */
  retries?: number
  /** Continue without writes that this client has seen, if they exist only at an unreachable location. */
  allowStale?: boolean
  /** Called with the locations whose last writes this client had seen and that are now lost. */
  sessionLost?: (locations: string[]) => void
  /** Whether live queries and change feeds use WebSockets. They do in browsers, which open few other connections to a host. */
  webSocket?: boolean
  /** Whether concurrent small calls share a request. They do unless the program has replaced `fetch`. */
  multiplex?: boolean
  /**
   * Fetch the database's regions before the first call, so that calls for documents, key-values and messages, and batches, go straight to a member.
   * Otherwise the client fetches them when an outsider first refuses a call. Other calls, such as queries, need `inRegion` to avoid outsiders.
   */
  regional?: boolean
  /** Keep live results and writes on the device: `offline({ user })` of `@selvedge-db/client/offline`. */
  offline?: Offline
}

export interface TransactionOptions {
  /** Collections that it reads or writes; any if left out. Strong collections must be named. */
  read?: string[]
  write?: string[]
  /** The maximum number of attempts after conflicts with other writes; 5 if left out. */
  attempts?: number
}

/**
 * connect creates a client. The first call connects to the first location of the list. If that location fails, the client moves to the next.
 *
 *     const db = connect('https://fra.example.com', { apiKey })
 */
export function connect(urls: string | string[], options: ConnectOptions = {}): Selvedge {
  options = withDevSite(urls, options)
  const { fabric = '_system', retries = 4, allowStale = false, session = '', sessionLost, consistency, durability, deadline } = options
  const inBrowser = 'WebSocket' in globalThis && !(globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node
  const levels = Object.fromEntries(Object.entries({ consistency, durability, deadline }).filter(([, level]) => level !== undefined))
  const settings = { tenant: options.tenant, regional: options.regional, fabric, retries, allowStale, sessionLost, webSocket: options.webSocket ?? inBrowser,
    multiplexer: new Multiplexer(options.multiplex), ...levels }
  const seen = new Session()
  seen.text = session
  const core = new Core(settings, new Locations(urls), seen, new Authorization(options))
  if (options.offline && !options.offline.attach) throw new TypeError('the option offline takes offline({ user }) of @selvedge-db/client/offline')
  return new Selvedge(options.offline ? options.offline.attach(core) : core)
}

/** Position is a place on the map, in degrees. */
export interface Position { latitude: number, longitude: number }

/** NearLocation is a location that holds a database and answers. */
export interface NearLocation extends Position {
  name: string
  url: string
  /** Whether this is the location that answered the request. */
  local: boolean
  /** It has no complete copy yet, and forwards requests. Such locations are listed last. */
  copying?: boolean
  city: string
  country: string
  /** The round trip: estimated from the position that was given, otherwise measured by the location that was asked. */
  milliseconds: number
}

const maxMeasured = 16

/**
 * connectNearest creates a client for the location nearest to a position that holds the database. When it fails, the client moves to the next
 * one. One address is enough: that location is asked for the others. Without a position, it measures how fast the locations answer.
 *
 *     const db = await connectNearest('https://fra.example.com', { apiKey })
 */
export async function connectNearest(urls: string | string[], options: ConnectOptions = {}, from?: Position): Promise<Selvedge> {
  const list = await connect(urls, { ...options, offline: undefined }).nearest(from)
  if (list.length === 0) throw new SelvedgeError('no location that holds the database answers: try again, or use connect with the address of one')
  const order = list.map(({ url }) => url)
  const measured = Math.min(maxMeasured, list.filter(({ copying }) => !copying).length)
  if (!from) order.splice(0, measured, ...await byAnswer(order.slice(0, measured)))
  return connect(order, options)
}

/** What raising an edition changes. `kind` and `name` are those of a stored program, and absent for a change of all requests. */
export interface EditionRaise {
  from: number
  edition: number
  changes: { row: string, when: 'now' | 'deploy', text: string, kind?: string, name?: string }[]
}

/** Selvedge is a client with one identity, one fabric and one session. */
export class Selvedge {
  /** @internal */
  constructor(private readonly core: Core) {}

  /** url is the location that calls go to. */
  get url(): string {
    return this.core.settings.bound ?? this.core.locations.current
  }

  /**
   * nearest lists the locations that hold the database, ordered by distance from a position or, without one, from the current location. It omits
   * addresses that this client cannot use: a location without http.url in its configuration knows only the address on which it listens.
   */
  async nearest(from?: Position): Promise<NearLocation[]> {
    if (from && (from.latitude === undefined || from.longitude === undefined)) {
      throw new SelvedgeError(`a position needs latitude and longitude, in degrees; this one has ${Object.keys(from).join(', ') || 'neither'}`)
    }
    const call: Call = { method: 'GET', path: '/nearest', query: { latitude: from?.latitude, longitude: from?.longitude } }
    const { result } = await this.core.call<{ result: NearLocation[] }>(call)
    return result.map((location) => (location.local ? { ...location, url: call.at! } : location)) // the address that has just worked
      .filter(({ url }) => usable(call.at!, url))
  }

  /** session is a token for everything that this client has seen. Pass it to `connect` elsewhere. */
  get session(): string {
    return this.core.session.text
  }

  set session(text: string) {
    this.core.session.text = text
  }

  /** at returns a client for other locations that continues this client's session. */
  at(urls: string | string[]): Selvedge {
    const session = new Session()
    session.text = this.session
    return new Selvedge(new Core(this.core.settings, new Locations(urls), session, this.core.authorization))
  }

  /** inFabric returns a client for another database, with the same session. */
  inFabric(fabric: string): Selvedge {
    return new Selvedge(this.core.with({ fabric, region: undefined }))
  }

  /** inRegion returns a client whose calls run in one region, at a member of it. Calls about one row need none, because the row names its region. */
  inRegion(region: string): Selvedge {
    return new Selvedge(this.core.with({ region }))
  }

  /** regions lists the regions of the database. */
  async regions(): Promise<Region[]> {
    return (await this.core.with({ region: undefined }).call<RegionList>({ method: 'GET', path: '/regions' })).result
  }

  /** edition returns the edition of the database, which chooses its defaults. */
  async edition(): Promise<number> {
    return (await this.core.call<{ result: { edition?: number } }>({ method: 'GET', path: '/database/current' })).result.edition ?? 1
  }

  /** raiseEdition gives the database a later edition, which cannot be undone, and lists what that changes. With `dryRun` it only lists. */
  async raiseEdition(edition: number, { dryRun = false }: { dryRun?: boolean } = {}): Promise<EditionRaise> {
    return (await this.core.call<{ result: EditionRaise }>({ method: 'PUT', path: '/database/edition', body: { edition, dryRun } })).result
  }

  /** with returns a client whose calls use other levels: `db.with({ consistency: 'bounded=500ms' })`. */
  with(levels: Levels): Selvedge {
    return new Selvedge(this.core.with(levels))
  }

  /** queue has the pending and refused writes of a client with the option `offline`. */
  get queue(): Queue | undefined {
    return this.core.settings.offline?.queue
  }

  /** direct returns a client that uses neither the offline queue nor the cache. Its writes wait for the queued ones, and return the server's results. */
  direct(): Selvedge {
    return new Selvedge(this.core.with({ direct: true }))
  }

  collection<T extends object = Record<string, unknown>>(name: string): Collection<T> {
    return new Collection<T>(this.core, name)
  }

  keyValues<T = unknown>(name: string): KeyValues<T> {
    return new KeyValues<T>(this.core, name)
  }

  stream<T = unknown>(name: string): Stream<T> {
    return new Stream<T>(this.core, name)
  }

  /**
   * query runs a query. `await` gives all rows, `for await` one after another.
   *
   *     await db.query`FOR o IN orders FILTER o.sum > ${least} RETURN o`
   *     await db.query('FOR o IN orders FILTER o.sum > @least RETURN o', { least })
   */
  query<T = unknown>(text: string, bind?: Bind, options?: QueryOptions): Cursor<T>
  query<T = unknown>(statement: Statement, options?: QueryOptions): Cursor<T>
  query<T = unknown>(text: TemplateStringsArray, ...values: unknown[]): Cursor<T>
  query<T = unknown>(text: QueryText, ...rest: unknown[]): Cursor<T> {
    const [statement, options] = statementOf(text, rest)
    return new Cursor<T>(this.core, statement, options as QueryOptions)
  }

  /**
   * runBatched runs a writing query over a collection of any size, until it is done or cancelled. It commits in batches, and
   * the same call resumes it after an error. The fabric remembers the id, so a finished query never runs again.
   */
  async runBatched(id: string, text: string | Statement, { onProgress, signal, ...options }: BatchedOptions = {}): Promise<BatchedProgress> {
    const body = { id, ...statementOf(text, [])[0], ...options }
    for (;;) {
      const progress = await this.core.call<BatchedProgress>({ method: 'POST', path: '/query/batched', repeat: 'safe', body, signal })
      onProgress?.(progress)
      if (progress.state !== 'running') return progress
    }
  }

  /** cancelBatched ends a batched query for good. Its committed batches stay. */
  cancelBatched(id: string): Promise<BatchedProgress> {
    return this.core.call({ method: 'POST', path: '/query/batched', repeat: 'safe', body: { id, cancel: true } })
  }

  /**
   * live yields the result of a query, and a new result whenever a write at any location changes it. Its arguments are
   * those of `query`.
   *
   *     const stop = db.live`FOR o IN orders RETURN o`.subscribe((orders) => show(orders))
   */
  live<T = unknown>(text: string, bind?: Bind, options?: LiveOptions): Follower<T[]>
  live<T = unknown>(statement: Statement, options?: LiveOptions): Follower<T[]>
  live<T = unknown>(text: TemplateStringsArray, ...values: unknown[]): Follower<T[]>
  live<T = unknown>(text: QueryText, ...rest: unknown[]): Follower<T[]> {
    const [statement, options] = statementOf(text, rest)
    return live<T>(this.core, statement, options as LiveOptions)
  }

  /** changes follows the transactions of the fabric or of a collection. */
  changes<T = unknown>(options: ChangesOptions = {}): Follower<Changes<T>> {
    return changes<T>(this.core, options)
  }

  /**
   * call runs a function and returns its result. A retry has the same idempotency key, so it has no second effect. What the function throws as
   * a `FunctionError` arrives as one.
   */
  async call<R = unknown>(name: string, event: unknown = {}, options?: CallOptions): Promise<R> {
    return this.core.call<R>(write('POST', path('functions', name, 'call'), event, options))
  }

  /** functions returns `call` with the types that `selvedge types` generates. */
  functions<F extends Signatures<F>>(): TypedFunctions<F> {
    return { call: async (name, ...[event, options]) => this.call(name, event, options) }
  }

  /** callPublic posts JSON to a public function and returns its JSON reply. It sends no credential, so the `token` function can use it to sign in. */
  async callPublic<R = unknown>(name: string, body: unknown = null, { signal }: Pick<CallOptions, 'signal'> = {}): Promise<R> {
    return this.core.call<R>({ method: 'POST', path: path('web', name), body, signal, anonymous: true })
  }

  /** batch commits all operations in one transaction, or none: then the error has the `index` of the one that failed. */
  async batch(operations: Operation[], options?: Pick<WriteOptions, 'idempotencyKey' | 'signal'>): Promise<Meta[]> {
    return (await this.core.call<{ result: Meta[] }>(write('POST', '/batch/atomic', { operations }, options))).result
  }

  /**
   * transaction runs a function whose calls read one snapshot. Its writes are committed together when it returns, and discarded when it throws.
   * After a conflict with another write the function runs again.
   */
  async transaction<T>(run: (transaction: Selvedge) => Promise<T>, { read, write: written, attempts = 5 }: TransactionOptions = {}): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      const begin: Call = { method: 'POST', path: '/transaction/begin', body: { collections: { read, write: written }, allowImplicit: true } }
      const { result: { id } } = await this.core.call<{ result: { id: string } }>(begin)
      const core = this.core.with({ bound: begin.at! })
      const end = async (method: string): Promise<unknown> => core.call({ method, path: `/transaction/${id}` })
      try {
        const result = await run(new Selvedge(core.with({ transaction: id })))
        await end('PUT')
        return result
      } catch (error) {
        end('DELETE').catch(() => undefined) // it may have ended already
        if (!(error instanceof SelvedgeError) || error.code !== 'write-conflict' || attempt >= attempts) throw error
        await pause(backoff(attempt))
      }
    }
  }

  /**
   * ticket makes a token for a browser or device: it allows what the roles allow, for some minutes. Call it on your server, and give the result to
   * `connect` in the page as `token`.
   */
  async ticket(options: { roles?: string[], attributes?: Record<string, unknown>, seconds?: number } = {}): Promise<string> {
    return (await this.core.with({ region: undefined }).call<{ ticket: string }>({ method: 'POST', path: '/ticket', body: options, repeat: 'read' })).ticket
  }

  /** request calls any operation of the server's reference: a path below `/_api`. Not all operations heed an `idempotencyKey`, so the key causes no retries. */
  async request<T = unknown>(method: string, path: string, { query, body, signal, idempotencyKey }: { query?: Query, body?: unknown, signal?: AbortSignal, idempotencyKey?: string } = {}): Promise<T> {
    return this.core.call<T>({ method, path, verbatim: true, body, signal, key: idempotencyKey, ownKey: idempotencyKey !== undefined, ...(query && { query }) })
  }
}

/** signIn exchanges a user's password for a token, which `connect` takes. */
export async function signIn(urls: string | string[], { user, password, tenant }: { user: string, password: string, tenant?: string }): Promise<string> {
  const core = new Core({ fabric: '_system', retries: 4, allowStale: false, sessionLost: undefined, webSocket: false }, new Locations(urls), new Session(), new Authorization({}))
  const body = user.includes('@') && !tenant ? { email: user, password } : { tenant, username: user, password }
  return (await core.call<{ jwt: string }>({ method: 'POST', path: '/_open/auth', absolute: true, repeat: 'read', body })).jwt
}
