// What functions of Selvedge can use, for editors and tsc. The types of the language are in lib.es2023.d.ts, and those of fetch and
// other globals of the web in lib.dom.d.ts.

export type Document<T = Record<string, any>> = T & { _key: string; _id: string; _rev: string } & Omit<{ _files?: Record<string, FileDescriptor> }, keyof T>

/** A file of a document. `size` is in bytes, and `sha256` in hexadecimal digits. */
export interface FileDescriptor {
  id: string
  size: number
  type: string
  sha256: string
}

export interface Written {
  _key: string
  _id: string
}

export interface SearchOptions<T = Record<string, any>> {
  limit?: number
  offset?: number
  /** Values that fields must equal, or contain if they are arrays. `'a.b'` names a field within an object. An undefined value sets no condition. */
  filter?: { [K in keyof T]?: T[K] | Extract<T[K], readonly unknown[]>[number] | null | undefined } & Record<`${string}.${string}`, unknown>
  /** A numeric field, such as sales. Each score is multiplied by log10(10 + its value), so all matches are read. */
  boostBy?: string
}

// Written from compute/binding.
/** The second argument of a function. Its methods read and write in the transaction of the call. */
export interface Database {
  /** Gives a document, or null if there is none. */
  get<T = Record<string, any>>(collection: string, key: string): Document<T> | null
  /** Runs a query in C8QL and gives its rows. The query may write. */
  query<T = any>(text: string, parameters?: Record<string, unknown>): T[]
  /** Finds documents by what a person has typed, best first. The collection needs a search index. `limit` is 10 by default, and `filter` has values that fields must equal or contain. */
  search<T = Record<string, any>>(collection: string, text: string, options?: SearchOptions): Document<T>[]
  /** Inserts a document. It fails if the key exists. */
  insert(collection: string, document: object): Written
  /** Inserts a document, or replaces the one with its key. */
  upsert(collection: string, document: object): Written
  /** Adds numbers to the counters of the document with this `_key`, without reading it. It creates a missing document. */
  increment(collection: string, document: object): Written
  /** Merges changes into a document, as `PATCH` does. */
  update(collection: string, key: string, changes: object): Written
  /** Replaces a document. */
  replace(collection: string, key: string, document: object): Written
  /** Removes a document. It fails if there is none. */
  remove(collection: string, key: string): Written
  /** Publishes a message. Times are in Unix milliseconds; no consumer receives the message before `due`. */
  publish(stream: string, value: unknown, options?: { key?: string; properties?: Record<string, string>; eventTime?: number; due?: number }): void
  /** Sends a request to another server after the commit, if the deployment grants its host. The stream `reply` gets the answer. The secret `sign` signs it as Standard Webhooks does. */
  request(url: string, options?: { method?: string; headers?: Record<string, string>; body?: unknown; reply?: string; sign?: string }): void
  /** Gives all reads of the transaction a consistency level: `bounded=500ms`, `stable` or `strong`. The transaction begins again for that, and waits for the other locations. */
  consistency(level: `bounded=${string}` | 'stable' | 'strong'): void
  /** Seals an increasing field with the commit. When its value is final, this function is called once with the trigger `final`, unless `notify` is false. It gives false, and causes no call, if the field is sealed already. */
  seal(collection: string, key: string, options?: { field?: string; notify?: boolean }): boolean
  /** Begins to erase a data subject, unless that has begun, and gives the receipt so far. Only an action can call it, outside `db.transaction`, because an erasure cannot be undone. */
  erase(subject: string, options?: { now?: boolean }): ErasureReceipt
}

/** Entries of key-value collections, in the same transaction. */
export interface KeyValues {
  /** Gives the value of a key, or null if there is none. */
  get<T = any>(collection: string, key: string): T | null
  /** Sets the value of a key. With `ttl` it expires after so many seconds, if the collection lets entries expire. `groupID` puts it into a group. An earlier expiry or group is not kept. */
  set(collection: string, key: string, value: unknown, options?: { ttl?: number, groupID?: string }): void
  /** Removes a key, and returns whether it existed. */
  remove(collection: string, key: string): boolean
}

/** Files of documents, in the same transaction. The member `_files` of a document lists them. */
export interface Files {
  /** Gives the bytes of a file, or `length` of them from `offset`, as a `Uint8Array`. It gives null if there is no such file. */
  get(collection: string, key: string, name: string, options?: { offset?: number; length?: number }): ReturnType<Uint8Array['slice']> | null
  /** Creates or replaces a file of an existing document, and gives its descriptor. A string is stored as UTF-8. */
  put(collection: string, key: string, name: string, data: string | ArrayBuffer | ArrayBufferView, options?: { type?: string }): FileDescriptor
  /** Gives a path from which anyone can download this version of a file, or null if there is no such file. It lasts 3600 `seconds` by default, and `expiresAt` is in Unix seconds. A function that runs as its caller cannot make links. */
  link(collection: string, key: string, name: string, options?: { seconds?: number }): { url: string; expiresAt: number } | null
  /** Removes a file of an existing document, and returns whether it existed. */
  remove(collection: string, key: string, name: string): boolean
}

/** Values that are stored separately from the code, such as keys of other services. A deployment names those that the function may read. */
export interface Secrets {
  /** Gives the value that a secret has at the moment. Logs show `***` in its place. */
  get(name: string): string
  /** Gives the HMAC-SHA-256 of a text with a secret as its key, in hexadecimal digits, as many webhooks are signed. */
  sign(name: string, text: string): string
}

/** Hashes of passwords, with argon2id. A machine computes two at a time, and further calls wait. The tenant pays for the time, but it does not count towards the limit of the call. */
export interface Passwords {
  /** Gives the text to store for a password of 1 to 1024 bytes. It contains a random salt and the costs. */
  hash(password: string): string
  /** Returns whether a password matches a hash. Without a hash it returns false after the same work, so the time does not reveal a missing account. It also takes the argon2id hashes of other libraries, up to 64 MiB with 4 passes. */
  verify(password: string, hash: string | null | undefined): boolean
}

/** Scheduled calls of this function, each run once across the planet. They are set and cancelled when the transaction is committed. The event is a message of the stream `FUNCTION-timers`, with the id as `key`. */
export interface Timers {
  /** Calls this function after a time, with a value, and gives the id of the timer. */
  after(milliseconds: number, value: unknown): string
  /** Calls this function at a time: Unix milliseconds, or a `Date`. */
  at(time: number | Date, value: unknown): string
  /** Cancels a timer, and returns whether it was still set at this location. One that fires elsewhere at the same moment still calls the function. */
  cancel(id: string): boolean
}

/** Credentials for end users. A deployment names the roles that the function may issue. */
export interface Tickets {
  /** Signs a ticket with a subject claim, which rules see as `@user`. It lasts 900 `seconds` by default, and `expires` is in Unix seconds. `roles` is optional if the function may issue only one. */
  issue(options: { subject: string; roles?: string[]; attributes?: Record<string, unknown>; seconds?: number }): { ticket: string; expires: number }
  /** Ends the earlier tickets and provider tokens of an end user at all locations, when the transaction is committed. */
  revoke(subject: string): void
}

/** The third argument of a function. */
export interface Context {
  kv: KeyValues
  files: Files
  secrets: Secrets
  passwords: Passwords
  timers: Timers
  tickets: Tickets
  /** Why the function runs. The server sets it: `type` is `call`, `http`, `stream`, `timer`, `final` or `schedule`. */
  readonly trigger: Trigger
  /** The `user`, `roles` and `attributes` of the credential that made the call. It is null unless the trigger is `call`. */
  readonly caller: Caller | null
  /** Like `caller`, but also set if a public request has a valid token or API key. A visitor may lack the permission to run the function. */
  readonly visitor: Caller | null
  /** A UUID that is the same in all repeats of the call: for the same message, or the same `Idempotency-Key` and caller. Otherwise it is random. */
  readonly id: string
  /** The region or shard in which the call runs, or null outside them. A call that names none begins again with it at its first regional key. An action has that of its latest transaction in one. */
  readonly region: string | null
}
// End of what is written.

export interface Database {
  /** Only in an action: runs a synchronous callback as one transaction, again after a conflict, and gives its result. */
  transaction<T>(callback: () => T): T
}

/** The second argument of `export default { fetch }`; in Hono, the `Bindings`. */
export type Env = Context & { db: Database }

/** Why a function runs. Times are in Unix milliseconds. */
export type Trigger =
  | { type: 'call' }
  | { type: 'http' }
  | { type: 'stream'; stream: string }
  | { type: 'timer'; id: string; due: number }
  | { type: 'final'; id: string; sealedAt: number }
  | { type: 'schedule'; scheduledAt: number }

/** `event.value` of a call with the trigger `final`: the result of a field that `db.seal` has sealed. */
export interface Final<T = any> {
  collection: string
  key: string
  field: string
  /** Null if the field was never written. It is left out if it has more than 64 KiB: then read the document. */
  value: T | null
}

/** The progress of an erasure. The reference of erasures explains its other members. */
export interface ErasureReceipt {
  complete: boolean
  regions: Record<string, any>[]
  [member: string]: any
}

/** The user, API key or ticket that has called a function. */
export interface Caller {
  user: string
  roles: string[]
  attributes: Record<string, any>
}

/** What a function gets for a message of a stream. */
export interface Message<T = any> {
  id: string
  stream: string
  /** The MQTT topic, which follows from the stream and the key. */
  topic: string
  /** The parts of the topic between its slashes. */
  levels: string[]
  publishedAt: number
  attempt: number
  value: T
  text?: string
  payload?: string
  key?: string
  eventTime?: number
  properties?: Record<string, string>
}

/** The value of a message about a change of a collection. */
export interface Change<T = Record<string, any>> {
  type: 'insert' | 'update' | 'remove' | 'expire'
  key: string
  before?: Document<T>
  after?: Document<T>
}

// As in browsers and Node.js, so that both can be known at once.
declare global {
  interface Console {
    debug(...values: any[]): void
    log(...values: any[]): void
    info(...values: any[]): void
    warn(...values: any[]): void
    error(...values: any[]): void
    trace(...values: any[]): void
    assert(condition?: boolean, ...values: any[]): void
    dir(value?: any): void
    dirxml(...values: any[]): void
    table(data?: any, properties?: string[]): void
    group(...values: any[]): void
    groupCollapsed(...values: any[]): void
    groupEnd(): void
    clear(): void
    count(label?: string): void
    countReset(label?: string): void
    time(label?: string): void
    timeLog(label?: string, ...values: any[]): void
    timeEnd(label?: string): void
  }
  var console: Console

  /** What a method of the database throws. */
  class DatabaseError extends Error {
    private constructor()
    code: string
    errorNum: number
    /** With the code `subject-moved`: the new name of the subject. */
    movedTo?: string
  }

  /** An error for the caller, who gets its status (400 to 599; 400 by default), message, code and data. */
  class FunctionError<Data = unknown> extends Error {
    constructor(message: string, options?: { status?: number; code?: string; data?: Data; cause?: unknown })
    status: number
    code?: string
    data?: Data
  }
}
