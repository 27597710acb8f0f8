/** OfflineStorage keeps the cache and the queue. Values are JSON values, or Blobs for uploads. */
export interface OfflineStorage {
  /** get returns the value of each key, or undefined. */
  get(keys: string[]): Promise<unknown[]>
  /** set stores all changes durably, or none. The value undefined deletes a key. Full storage is an error named `QuotaExceededError`. */
  set(changes: [key: string, value: unknown][]): Promise<void>
  /** lock runs a function while no other with that name runs. A storage that several tabs or processes share must have it. */
  lock?<T>(name: string, run: () => Promise<T>): Promise<T>
  /** watch reports that another client has called `set`, until the function that it returns is called. */
  watch?(changed: () => void): () => void
}

/** canPersist reports whether the default storage works here. It does not in Node.js, in a sandboxed page, or without HTTPS. */
export const canPersist = (): boolean => 'indexedDB' in globalThis && globalThis.origin !== 'null' && !!globalThis.navigator?.locks

/** memoryStorage lasts as long as the page or process. */
export function memoryStorage(): OfflineStorage {
  const values = new Map<string, unknown>()
  const watchers = new Set<() => void>()
  return {
    get: (keys) => Promise.resolve(keys.map((key) => values.get(key))),
    set(changes) {
      for (const [key, value] of changes) {
        if (value === undefined) values.delete(key)
        else values.set(key, value)
      }
      for (const changed of watchers) changed()
      return Promise.resolve()
    },
    watch(changed) {
      watchers.add(changed)
      return () => watchers.delete(changed)
    },
  }
}

const databaseName = 'selvedge-offline'
const storeName = 'values'

function requirePersistence(): void {
  if (!canPersist()) throw new Error('there is no IndexedDB with locks here: serve the page by HTTPS on an origin of its own, or pass the option storage')
}

/** browserStorage is the default: IndexedDB, shared by the tabs of an origin. */
export function browserStorage(): OfflineStorage {
  let database: Promise<IDBDatabase> | undefined
  let channel: BroadcastChannel | undefined
  const open = (): Promise<IDBDatabase> => new Promise((resolve, reject) => {
    const request = indexedDB.open(databaseName, 1)
    request.onupgradeneeded = () => request.result.createObjectStore(storeName)
    request.onerror = () => { reject(request.error!) }
    request.onsuccess = () => {
      request.result.onversionchange = () => { request.result.close() }
      resolve(request.result)
    }
  })
  async function transact(mode: IDBTransactionMode, run: (store: IDBObjectStore) => IDBRequest[]): Promise<unknown[]> {
    const begin = (db: IDBDatabase): IDBTransaction => db.transaction(storeName, mode, { durability: 'strict' })
    // Browsers close the connection of a page in the background.
    const transaction = await (database ??= open()).then(begin).catch(() => (database = open()).then(begin))
    return new Promise((resolve, reject) => {
      try {
        const requests = run(transaction.objectStore(storeName))
        transaction.oncomplete = () => { resolve(requests.map(({ result }) => result as unknown)) }
        transaction.onabort = () => { reject(transaction.error ?? new Error('IndexedDB aborted the transaction')) }
      } catch (error) {
        transaction.abort()
        throw error
      }
    })
  }
  return {
    get: (keys) => transact('readonly', (store) => keys.map((key) => store.get(key))),
    async set(changes) {
      await transact('readwrite', (store) => changes.map(([key, value]) => (value === undefined ? store.delete(key) : store.put(value, key))))
      channel?.postMessage(null)
    },
    async lock(name, run) {
      requirePersistence()
      return navigator.locks.request(databaseName + name, run)
    },
    watch(changed) {
      if (canPersist()) (channel = new BroadcastChannel(databaseName)).onmessage = changed
      return () => {
        channel?.close()
        channel = undefined
      }
    },
  }
}

const localLocks = new WeakMap<OfflineStorage, Map<string, Promise<unknown>>>()

/** withLock takes the storage's lock, or one of this process if the storage has none. */
export function withLock<T>(storage: OfflineStorage, name: string, run: () => Promise<T>): Promise<T> {
  if (storage.lock) return storage.lock(name, run)
  const tails = localLocks.get(storage) ?? new Map<string, Promise<unknown>>()
  const result = (tails.get(name) ?? Promise.resolve()).then(run)
  localLocks.set(storage, tails.set(name, result.catch(() => undefined)))
  return result
}
