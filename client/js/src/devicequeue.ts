import type { Journal } from './journal.js'
import type { QueueEntry } from './overlay.js'
import type { Queue, QueuedWrite, QueueStatus, RefusedWrite } from './queued.js'
import type { Sender } from './sender.js'
import { internals } from './shared.js'
import { failure, ignore } from './store.js'
import { throttled } from './throttle.js'

/** DeviceQueue is the application's view of the journal. */
export class DeviceQueue implements Queue {
  private current: QueueStatus | undefined
  private readonly copies = new WeakMap<QueueEntry, QueuedWrite>()
  /** The last refusal that this client has offered to `onRefused`. */
  private offered = 0

  constructor(private readonly journal: Journal, private readonly sender: Sender, onRefused?: (write: RefusedWrite) => unknown) {
    let version = 0
    journal.listeners.add(() => {
      this.current = undefined
      if (!onRefused || version === journal.state.refusalVersion) return
      version = journal.state.refusalVersion
      journal.store.lock('refusals', () => this.handOver(onRefused)).catch(ignore)
    })
  }

  get status(): QueueStatus {
    const { journal } = this
    if (journal.closed.aborted) return this.current ??= { pending: [], refused: [], paused: undefined }
    return this.current ??= { pending: journal.between(journal.state.settled).map((entry) => this.copy(entry)), refused: this.refused(), paused: this.sender.paused }
  }

  subscribe(next: (status: QueueStatus) => void): () => void {
    const { listeners } = this.journal
    const changed = throttled(() => { if (listeners.has(changed)) next(this.status) })
    listeners.add(changed)
    changed()
    return () => listeners.delete(changed)
  }

  flush({ signal }: { signal?: AbortSignal } = {}): Promise<void> {
    return this.drained(signal, true)
  }

  /** drained waits until the earlier writes are settled. Unless it is patient, it fails with the sender's next attempt. */
  async drained(signal: AbortSignal | undefined, patient = false): Promise<void> {
    const { journal, sender } = this
    const last = await journal.locked(() => journal.state.last)
    const before = sender.paused
    sender.retryNow()
    let check: () => void = ignore
    await new Promise<void>((resolve, reject) => {
      check = () => {
        const aborted = [signal, journal.closed].find((one) => one?.aborted)
        if (aborted) reject(aborted.reason as Error)
        else if (journal.state.settled >= last) resolve()
        else if (!patient && sender.paused && sender.paused !== before) {
          reject(failure(0, 'queue-pending', `this call cannot be queued, and earlier writes are still pending (${sender.paused.message}): repeat it after queue.flush()`, sender.paused))
        }
      }
      journal.listeners.add(check)
      signal?.addEventListener('abort', check)
      check()
    }).finally(() => {
      journal.listeners.delete(check)
      signal?.removeEventListener('abort', check)
    })
  }

  cancel(seq: number): Promise<void> {
    return this.journal.cancel(seq).then(this.sender.retryNow)
  }

  dismiss(seq: number): Promise<void> {
    return this.journal.dismiss([seq])
  }

  close(): void {
    this.journal.close()
  }

  clear(): Promise<void> {
    return this.journal.clear()
  }

  private async handOver(onRefused: (write: RefusedWrite) => unknown): Promise<void> {
    await this.journal.refresh()
    const taken: number[] = []
    for (const write of this.refused().filter(({ seq }) => seq > this.offered)) {
      this.offered = write.seq
      try {
        await onRefused(write)
        taken.push(write.seq)
      } catch (error) {
        console.error('onRefused has failed, so the write stays in queue.status.refused:', error)
      }
    }
    if (taken.length > 0) await this.journal.dismiss(taken)
  }

  private refused(): RefusedWrite[] {
    return [...this.journal.refusals.values()].map((entry) => {
      const write = this.copy(entry) as RefusedWrite
      write.error ??= internals.refusal(entry.error.code, { inDoubt: false, ...entry.error })
      return write
    })
  }

  /** copy returns an entry in a form that the application may edit and pass to `batch`. */
  private copy(entry: QueueEntry): QueuedWrite {
    if (!this.copies.has(entry)) {
      const { seq, call, event, file } = entry
      const writes = entry.writes?.map((write) => ({ ...write, base: undefined, unconfirmed: undefined, generatedKey: undefined }))
      const copy = JSON.parse(JSON.stringify({ seq, call, event, writes, file })) as QueuedWrite
      if (copy.file) copy.file.data = this.journal.files.get(seq)!
      this.copies.set(entry, copy)
    }
    return this.copies.get(entry)!
  }
}
