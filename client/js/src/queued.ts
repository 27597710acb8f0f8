import type { SelvedgeError } from './errors.js'
import type { Operation } from './operation.js'

/** QueuedFile is an upload in the offline queue. */
export interface QueuedFile { collection: string, key: string, name: string, data: Blob }

/** QueuedWrite is an entry of the offline queue: a call with its event, or writes that commit together. An upload also has `file`. */
export interface QueuedWrite {
  /** Its position in the queue. */
  seq: number
  call?: string
  event?: unknown
  writes?: Operation[]
  file?: QueuedFile
}

/** RefusedWrite had no effect, unless its error is `inDoubt`. */
export interface RefusedWrite extends QueuedWrite { error: SelvedgeError }

export interface QueueStatus {
  pending: QueuedWrite[]
  refused: RefusedWrite[]
  /** Why the last attempt to send has failed. The queue tries again by itself. */
  paused: SelvedgeError | undefined
}

/** Queue holds the writes of a client with the option `offline`. */
export interface Queue {
  /** It is empty until the storage has been read. */
  readonly status: QueueStatus
  /** subscribe reports the status and its changes, until the function that it returns is called. */
  subscribe(next: (status: QueueStatus) => void): () => void
  /** flush waits until all earlier writes are confirmed or refused, however long the device is offline. */
  flush(options?: { signal?: AbortSignal }): Promise<void>
  /** cancel gives up a pending write. When its turn comes, the server refuses it, unless it has taken effect already. */
  cancel(seq: number): Promise<void>
  /** dismiss forgets a refused write. */
  dismiss(seq: number): Promise<void>
  /** close ends this client. Its cache and queue stay in the storage. */
  close(): void
  /** clear deletes the user's cache and queue, unsent writes included, and ends the user's clients in all tabs. */
  clear(): Promise<void>
}
