import { type Call, type Core, path, type Repeat } from './core.js'
import { follow } from './events.js'
import { type Begin, Follower } from './follower.js'
import { LiveQuery } from './optimistic.js'

export type Bind = Record<string, unknown>

/** Statement is a query with its parameters, as the tag `c8ql` makes it. */
export interface Statement {
  query: string
  bindVars: Bind
}

export interface QueryOptions {
  /** Rows that come with one answer of the server. */
  batchSize?: number
  /** Have the server make rows only as they are read. */
  stream?: boolean
  /** Bytes that the query may use. */
  memoryLimit?: number
  /** Seconds that the query may take. */
  maxRuntime?: number
  /** Count the rows that there would be without the last LIMIT: `cursor.stats.fullCount`. */
  fullCount?: boolean
  /** Leave out regions that cannot be reached or that refuse, and name them in `cursor.warnings`. */
  partial?: boolean
  /** Makes a query that writes take effect once. The client does not repeat the query by itself, because older servers ignore the key. */
  idempotencyKey?: string
  signal?: AbortSignal
}

/**
 * c8ql makes a query of a template. Each `${value}` becomes a parameter, so that no value is read as text of the query; a collection becomes
 * the name of one.
 */
export function c8ql(text: TemplateStringsArray, ...values: unknown[]): Statement {
  const bindVars: Bind = {}
  const query = text.reduce((before, part, i) => {
    const value = values[i - 1]
    const isCollection = isCollectionHandle(value)
    bindVars[isCollection ? `@p${i}` : `p${i}`] = isCollection ? value.collectionName : value ?? null
    return `${before}${isCollection ? '@@' : '@'}p${i}${part}`
  })
  return { query, bindVars }
}

/** isCollectionHandle requires a method, which parsed JSON cannot have. Unlike instanceof, it accepts handles from another copy of the package. */
function isCollectionHandle(value: unknown): value is { collectionName: string } {
  return typeof value === 'object' && value !== null && 'collectionName' in value && 'create' in value && typeof value.create === 'function'
}

export type QueryText = string | Statement | TemplateStringsArray

/** statementOf reads the arguments of functions that are also tags. */
export function statementOf(text: QueryText, rest: unknown[]): [Statement, unknown] {
  if (typeof text === 'string') return [{ query: text, bindVars: (rest[0] ?? {}) as Bind }, rest[1]]
  if ('raw' in text) return [c8ql(text, ...rest), undefined]
  return [text, rest[0]]
}

interface Batch<T> {
  result: T[], hasMore: boolean, id?: string,
  extra?: { stats?: Record<string, number>, warnings?: { code: number, message: string }[] }
}

/** Cursor has the rows of a query: `await cursor` gives all of them, `for await (const row of cursor)` one after another, batch by batch. */
export class Cursor<T> implements PromiseLike<T[]>, AsyncIterable<T> {
  /** What the query did, such as `writesExecuted`, once rows have come. */
  stats: Record<string, number> = {}
  warnings: { code: number, message: string }[] = []
  private readonly first: Promise<[Batch<T>, Core]>
  private rows?: Promise<T[]> // shared by all handlers, because the server sends each batch once

  /** @internal */
  constructor(core: Core, statement: Statement, private readonly options: QueryOptions = {}, repeat: Repeat = 'unsent') {
    const { batchSize, memoryLimit, maxRuntime, stream, fullCount, partial, signal, idempotencyKey: key } = options
    const call: Call = { method: 'POST', path: '/cursor', body: { ...statement, batchSize, memoryLimit, options: { maxRuntime, stream, fullCount, partial } }, signal, repeat, key, ownKey: key !== undefined }
    this.first = core.call<Batch<T>>(call).then((batch) => [this.took(batch), core.with({ bound: call.at! })])
  }

  async then<A = T[], B = never>(done?: ((rows: T[]) => A | PromiseLike<A>) | null, failed?: ((error: unknown) => B | PromiseLike<B>) | null): Promise<A | B> {
    this.rows ??= this.all()
    return this.rows.then(done, failed)
  }

  /** catch reads all rows, as `await` does, and handles a failure. */
  catch<B = never>(failed?: ((error: unknown) => B | PromiseLike<B>) | null): Promise<T[] | B> {
    return this.then(undefined, failed)
  }

  /** finally reads all rows, as `await` does, and calls `settled` after success or failure. */
  finally(settled?: (() => void) | null): Promise<T[]> {
    return this.then().finally(settled)
  }

  private async all(): Promise<T[]> {
    const rows: T[] = []
    for await (const row of this) rows.push(row)
    return rows
  }

  async* [Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    const [first, at] = await this.first // the location that has the cursor
    let batch: Batch<T> | undefined = first
    try {
      for (;;) {
        yield* batch.result
        if (!batch.hasMore) return
        const { id } = batch
        batch = undefined
        batch = this.took(await at.call<Batch<T>>({ method: 'PUT', path: path('cursor', id!), signal: this.options.signal }))
      }
    } finally {
      // Free the unread rows. If this request fails, the cursor expires by itself.
      if (batch?.hasMore) at.call({ method: 'DELETE', path: path('cursor', batch.id!), repeat: 'safe' }).catch(() => undefined)
    }
  }

  private took(batch: Batch<T>): Batch<T> {
    Object.assign(this.stats, batch.extra?.stats)
    this.warnings.push(...batch.extra?.warnings ?? [])
    return batch
  }
}

export interface LiveOptions {
  /** The maximum number of seconds between two runs of the query, for results that depend on the time. */
  every?: number
  signal?: AbortSignal
}

interface LiveMessage<T> { result?: T[], changes?: { at: number, remove: number, insert: T[] }[] }

/** live yields the result of a query, and again whenever it has changed. Unchanged rows keep their object identity. */
export function live<T>(core: Core, statement: Statement, { every, signal }: LiveOptions = {}, rowPath?: string): Follower<T[]> {
  // An offline client keeps the latest result in `held`. With a digest of it, a connection begins with only the differences.
  const open = (held?: { rows?: T[] }, digest?: (rows: T[]) => string | undefined): Begin<T[]> => async function* (until, connected) {
    let rows = [...held?.rows ?? []]
    const call = (): Call => ({ method: 'POST', path: '/live', query: { every, resume: digest?.(rows) }, body: statement })
    async function* events(): AsyncGenerator<{ data: unknown }> {
      try {
        yield* follow(rowPath ? await core.inRegionOf(rowPath, false, until) : core, call, until, connected)
      } catch (error) {
        if (!rowPath || (error as { code?: string }).code !== 'wrong-scope') throw error
        yield* follow(await core.inRegionOf(rowPath, true, until), call, until, connected)
      }
    }
    for await (const { data } of events()) {
      const { result, changes = [] } = data as LiveMessage<T>
      rows = result ?? [...rows]
      for (const { at, remove, insert } of changes) rows.splice(at, remove, ...insert)
      if (held) held.rows = [...rows] // a reader that sorts its list must not move the rows that a digest describes
      yield held?.rows ?? rows
    }
  }
  return core.settings.offline?.live(core, statement, open, signal) ?? new LiveQuery(open(), signal)
}

export interface ChangesOptions {
  /** One collection; all when it is left out. */
  collection?: string
  /** Adds the sharded and placed collections to a feed of all. */
  acrossRegions?: boolean
  /** `start`, `now` (the default) or the token of a message. */
  since?: string
  /** Called with the token of the feed's starting position. The feed reports every write after it. */
  opened?: (token: string) => void
  signal?: AbortSignal
}

/** Changes are those of one transaction. */
export interface Changes<T = unknown> {
  /** The position after this message, from which a feed can resume. */
  token: string
  transaction: string
  changes: Change<T>[]
}

export interface Change<T = unknown> {
  type: 'write' | 'remove' | 'expire' | 'drop' | 'points' | 'truncate'
  collection: string
  key: string
  rev: string
  /** The location at which it was written. */
  origin: string
  /** The document after the transaction; missing when a later message has it. */
  document?: T
}

/** changes yields every transaction after a position. The last one may be repeated after an interruption. */
export function changes<T>(core: Core, { collection, acrossRegions, since = 'now', opened, signal }: ChangesOptions): Follower<Changes<T>> {
  return new Follower(async function* (until, connected) {
    let place = since
    let begun = false
    for await (const { id, data } of follow(core, () => ({ method: 'GET', path: '/changes', query: { collection, acrossRegions, since: place } }), until, connected)) {
      if (id) place = id
      if (!begun) opened?.(place)
      begun = true
      if (data) yield { ...data as Changes<T>, token: place }
    }
  }, signal)
}


/** BatchedProgress is what a batched query has committed since it began. */
export interface BatchedProgress {
  state: 'running' | 'done' | 'cancelled'
  scanned: number
  /** An estimate of `scanned` at the end; 0 if unknown. */
  total: number
  writesExecuted: number
  writesIgnored: number
  /** Those of the latest request. */
  warnings: { code: number, message: string }[]
}

export interface BatchedOptions {
  /** Documents of the loop that share a commit. */
  batchSize?: number
  failOnWarning?: boolean
  /** Called about once a second. */
  onProgress?: (progress: BatchedProgress) => void
  /** Pauses the query. */
  signal?: AbortSignal
}
