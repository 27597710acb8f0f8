import { SelvedgeError } from './shared.js'
import { type OfflineStorage, withLock } from './storage.js'

export type Changes = [key: string, value: unknown][]

export const failure = (status: number, code: string, message: string, cause?: unknown): SelvedgeError =>
  Object.assign(new SelvedgeError(message, status, { cause }), { code })

export const isFull = (error: unknown): boolean => error instanceof SelvedgeError && error.code === 'storage-full'
export const ignore = (): undefined => undefined

function storageFailure(cause: unknown): never {
  if (cause instanceof SelvedgeError) throw cause
  const { name, message = String(cause) } = (cause ?? {}) as Partial<Error>
  if (name === 'QuotaExceededError') throw failure(507, 'storage-full', 'the storage of this device is full: free some space, or go online to send the queue', cause)
  throw failure(507, 'storage-failed', `the offline storage has failed: ${message}`, cause)
}

/** Store is the part of a storage that belongs to one user of one database. */
export class Store {
  constructor(private readonly storage: OfflineStorage, private readonly prefix: string) {}

  async get<T>(keys: string[]): Promise<(T | undefined)[]> {
    return keys.length > 0 ? await this.storage.get(keys.map((key) => this.prefix + key)).catch(storageFailure) as T[] : []
  }

  set(changes: Changes): Promise<void> {
    return this.storage.set(changes.map(([key, value]) => [this.prefix + key, value])).catch(storageFailure)
  }

  lock<T>(name: string, run: () => Promise<T>): Promise<T> {
    return withLock(this.storage, this.prefix + name, run).catch(storageFailure)
  }
}
