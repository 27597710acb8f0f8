import { type Call, type Core, path, type Query } from './core.js'
import { SelvedgeError } from './errors.js'
import { DocumentFile, type FileDescriptor, type FileOptions } from './files.js'
import type { Follower } from './follower.js'
import { type Bind, changes, type Changes, type ChangesOptions, Cursor, live, type LiveOptions } from './query.js'
import type { Placement } from './regions.js'

/** Meta names a version of a document. */
export interface Meta {
  _id: string
  _key: string
  _rev: string
}

/** Stored is a document as it is read. */
export type Stored<T> = T & Meta & ('_files' extends keyof T ? unknown : { _files?: Record<string, FileDescriptor> })

/** Draft is a document as it is written: the server chooses a `_key` if there is none. */
export type Draft<T> = Omit<T, keyof Meta> & { _key?: string }

/** WriteResult has `new` and `old` when they were asked for. */
export type WriteResult<T> = Meta & { _oldRev?: string, new?: Stored<T>, old?: Stored<T>, warnings?: string[] }

export interface WriteOptions {
  /** Include the document in the result, as it is after or was before the write. */
  returnNew?: boolean
  returnOld?: boolean
  /** Let an insert replace an existing document. */
  overwrite?: boolean
  /** `false` removes members that an update sets to null. */
  keepNull?: boolean
  /** `false` makes an update replace objects instead of merging into them. */
  mergeObjects?: boolean
  /** Write only if the document still has this `_rev`. */
  ifRev?: string
  /**
   * Identifies the call. For ten minutes, a second call with the same key has no effect and gets the same answer. The client generates a key for its
   * own retries.
   */
  idempotencyKey?: string
  signal?: AbortSignal
}

/** ManyOptions are those of calls with many documents, each of which succeeds or fails alone unless `transaction` is set. */
export interface ManyOptions extends Omit<WriteOptions, 'ifRev'> {
  transaction?: boolean
}

/** Item is the result for one document of a bulk call: its write result, or its error. */
export type Item<T> = WriteResult<T> | SelvedgeError

export interface SearchOptions<T = Record<string, unknown>> {
  /** The maximum number of documents: 10 by default. */
  limit?: number
  /** Skip so many of the best documents. */
  offset?: number
  /** Values that fields must equal, or contain if they are arrays. `'a.b'` names a field within an object. An undefined value sets no condition. */
  filter?: { [K in keyof T]?: T[K] | Extract<T[K], readonly unknown[]>[number] | null | undefined } & Record<`${string}.${string}`, unknown>
  /** A numeric field, such as sales. Each score is multiplied by log10(10 + its value), so all matches are read. */
  boostBy?: string
  signal?: AbortSignal
}

/** FieldType is the merge rule of a field. */
export interface FieldType {
  /** `counter`, `set`, `max`, `min` or `multi`. */
  type: string
  /** The bounds of a counter, which hold across all locations. */
  min?: number
  max?: number
  /** The decimal places of a counter. */
  scale?: number
  /** The member by which `max` and `min` compare objects. */
  by?: string
}

/** CollectionOptions are properties of a new collection. The server's reference has all of them. */
export interface CollectionOptions {
  /** The merge rules for fields that several locations write concurrently, as in `{votes: {type: 'counter'}}`. */
  crdt?: Record<string, FieldType>
  /** 2 for documents, 3 for edges. */
  type?: 2 | 3
  /** Keep the collection at this location alone. */
  isLocal?: boolean
  /** Publish each change to the stream `NAME:events`, too, as a `ChangeEvent`. */
  events?: boolean
  /** The default consistency level of reads. */
  consistency?: string
  /** The JSON Schema of its documents. */
  schema?: object
  /** Limits for the files of its documents, and which are public. */
  files?: FileOptions
  /** The regions in which its documents are stored. */
  placement?: Placement
  /** Its constraints. With `acrossRegions`, the unique keys hold across regions, and not within each. */
  invariants?: { unique?: string[][], acrossRegions?: boolean } | object | null
  [property: string]: unknown
}

export function write(method: string, where: string, body: unknown, options: ManyOptions & WriteOptions = {}): Call {
  const { ifRev, idempotencyKey: key, signal, transaction, ...query } = options
  return {
    method, path: where, body, repeat: 'keyed', key, signal,
    query: { ...query as Query, transaction: transaction ? 'all' : undefined, ignoreRevs: ifRev === undefined ? undefined : false },
    ...(ifRev !== undefined && { headers: { 'If-Match': `"${ifRev}"` } }),
  }
}

/** unless resolves to `value` if the promise fails with one of the error numbers. */
export async function unless<T, U>(promise: Promise<T>, numbers: number[], value: U): Promise<T | U> {
  return promise.catch((error: unknown) => {
    if (error instanceof SelvedgeError && numbers.includes(error.number)) return value
    throw error
  })
}

/** Collection has documents of one kind. */
export class Collection<T extends object = Record<string, unknown>> {
  private readonly documents: string

  /** @internal */
  constructor(private readonly core: Core, readonly collectionName: string) {
    this.documents = path('document', collectionName)
  }

  /** create creates the collection. It returns false if the collection existed. */
  async create(options: CollectionOptions = {}): Promise<boolean> {
    const call: Call = { method: 'POST', path: '/collection', body: { ...options, name: this.collectionName }, repeat: 'safe' }
    return unless(this.core.create(call, options.placement), [1207], false)
  }

  /** drop removes the collection with its documents. It returns false if the collection did not exist. */
  async drop(): Promise<boolean> {
    const call: Call = { method: 'DELETE', path: path('collection', this.collectionName), repeat: 'safe' }
    return unless(this.core.call(call).then(() => true), [1203], false)
  }

  async count(): Promise<number> {
    return (await this.core.call<{ count: number }>({ method: 'GET', path: `${path('collection', this.collectionName)}/count` })).count
  }

  /** get reads a document; undefined if there is none with that key. */
  async get(key: string, { signal }: { signal?: AbortSignal } = {}): Promise<Stored<T> | undefined> {
    return unless(this.core.call<Stored<T>>({ method: 'GET', path: this.documents + path(key), signal }), [1202], undefined)
  }

  /**
   * search finds documents by what a person has typed, best first. The text has no syntax. The collection needs an inverted index, such as
   * `search: [name, description]` in selvedge.yaml.
   */
  async search(text: string, { limit = 10, offset = 0, filter, boostBy, signal, ...others }: SearchOptions<T> = {}): Promise<Stored<T>[]> {
    for (const name in others) throw new TypeError(`search has no option ${name}: want limit, offset, filter, boostBy or signal`)
    const bindVars: Bind = { '@collection': this.collectionName, text, offset, limit }
    const filters = Object.entries(filter ?? {}).filter(([, value]) => value !== undefined).map(([field, value], i) => {
      bindVars[`field${i}`] = field.split('.')
      bindVars[`value${i}`] = value
      return ` FILTER d.@field${i} == @value${i} OR @value${i} IN d.@field${i}`
    })
    if (boostBy) bindVars['boostBy'] = boostBy.split('.')
    const order = boostBy ? 'BM25(d) * LOG10(10 + MAX([0, TO_NUMBER(d.@boostBy)])) DESC, d._key' : 'BM25(d) DESC'
    const query = `FOR d IN @@collection SEARCH MATCHES_TEXT(d, @text)${filters.join('')} SORT ${order} LIMIT @offset, @limit RETURN d`
    return new Cursor<Stored<T>>(this.core, { query, bindVars }, signal && { signal }, 'read')
  }

  /** insert adds a document. */
  async insert(document: Draft<T>, options?: WriteOptions): Promise<WriteResult<T>> {
    return this.core.call(write('POST', this.documents, document, options))
  }

  /**
   * increment adds numbers to the counters of the document with this `_key`, which it creates if necessary. The result is empty without `returnNew` or
   * `returnOld`, so that the increment is no read in a transaction.
   */
  async increment(document: Partial<Draft<T>> & { _key: string }, options: Omit<WriteOptions, 'overwrite'> = {}): Promise<Partial<WriteResult<T>>> {
    const all = { ...options, overwriteMode: 'increment', silent: !options.returnNew && !options.returnOld }
    return this.core.call(write('POST', this.documents, document, all))
  }

  /** update changes the given members of a document. */
  async update(key: string, patch: Partial<Draft<T>>, options?: WriteOptions): Promise<WriteResult<T>> {
    return this.core.call(write('PATCH', this.documents + path(key), patch, options))
  }

  /** replace gives a document a new content. */
  async replace(key: string, document: Draft<T>, options?: WriteOptions): Promise<WriteResult<T>> {
    return this.core.call(write('PUT', this.documents + path(key), document, options))
  }

  async remove(key: string, options?: WriteOptions): Promise<WriteResult<T>> {
    return this.core.call(write('DELETE', this.documents + path(key), undefined, options))
  }

  async insertMany(documents: Draft<T>[], options?: ManyOptions): Promise<Item<T>[]> {
    return this.core.many(write('POST', this.documents, documents, options))
  }

  /** updateMany takes patches that name their documents by `_key`, as replaceMany does. */
  async updateMany(patches: (Partial<Draft<T>> & { _key: string })[], options?: ManyOptions): Promise<Item<T>[]> {
    return this.core.many(write('PATCH', this.documents, patches, options))
  }

  async replaceMany(documents: (Draft<T> & { _key: string })[], options?: ManyOptions): Promise<Item<T>[]> {
    return this.core.many(write('PUT', this.documents, documents, options))
  }

  async removeMany(keys: string[], options?: ManyOptions): Promise<Item<T>[]> {
    return this.core.many(write('DELETE', this.documents, keys, options))
  }

  /** file names a file of the document with this key. */
  file(key: string, name: string): DocumentFile {
    return new DocumentFile(this.core, this.collectionName, key, name)
  }

  /** live follows one document: undefined while there is none with that key. */
  live(key: string, options?: LiveOptions): Follower<Stored<T> | undefined> {
    const statement = { query: 'FOR d IN @@collection FILTER d._key == @key RETURN d', bindVars: { '@collection': this.collectionName, key } }
    return live<Stored<T>>(this.core, statement, options, `/document/${this.collectionName}/${key}`).map((rows) => rows[0])
  }

  /** changes follows all transactions that write to the collection. */
  changes(options?: Omit<ChangesOptions, 'collection'>): Follower<Changes<Stored<T>>> {
    return changes(this.core, { ...options, collection: this.collectionName })
  }
}
