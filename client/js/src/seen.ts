import { applied, effectsOf, idOf, type QueueEntry } from './overlay.js'
import { changedFields, type Fields, isObject, member } from './values.js'

const maxDocuments = 50_000

/** The device does not know the descriptor that a pending upload will get, so it has no base for a later write of that file. */
const replacesPendingFile = (before: Fields, { _files: files, ...others }: Fields): boolean =>
  isObject(files) && Object.keys(others).length === 0 && Object.keys(files).some((name) => member(member(before._files, name), 'id') === '')

/** SeenDocuments has the documents that the application has read, with its writes applied. Updates are differences to them. */
export class SeenDocuments {
  /** They are kept as text, because the application may edit the objects that it has read. */
  private readonly documents = new Map<string, { json: string, readAt: number }>()
  private readonly texts = new WeakMap<object, string>()
  /** The last write to each document that is on its way into the storage. No result shows it yet. */
  private readonly unsaved = new Map<string, QueueEntry>()

  /** get returns null for a removed document, and undefined for an unknown one. */
  get(id: string): Fields | null | undefined {
    const known = this.documents.get(id)
    return known && JSON.parse(known.json) as Fields | null
  }

  /** record notes whole documents. Of two results that have a document, the more recent one counts. */
  record(rows: unknown[], readAt: number): void {
    for (const row of rows.filter(isObject)) {
      const id = row._id as string
      if (!this.texts.has(row)) this.texts.set(row, JSON.stringify(row))
      if (!this.unsaved.has(id) && readAt >= (this.documents.get(id)?.readAt ?? 0)) this.set(id, this.texts.get(row)!, readAt)
    }
  }

  /** prepare reduces the updates of a new entry to their changed fields, and applies the entry. */
  prepare(entry: QueueEntry): void {
    entry.seen = effectsOf(entry).map((write) => {
      const id = idOf(write)
      const before = this.get(id)
      if (before && entry.writes && isObject(write.document) && !replacesPendingFile(before, write.document)) {
        if (write.op === 'update') Object.assign(write, { key: before._key }, changedFields(before, write.document, write.options ?? {}))
        if (write.op === 'replace') write.base = before
      }
      const after = applied(before, write)
      if (after !== undefined) this.set(id, JSON.stringify(after), this.documents.get(id)?.readAt ?? 0)
      this.unsaved.set(id, entry)
      return before ?? null
    })
  }

  /** saved ends what prepare has begun. The documents that another tab has written are unknown until a result shows them. */
  saved(entry: QueueEntry): void {
    for (const id of new Set(effectsOf(entry).map(idOf))) {
      if (!this.unsaved.has(id)) this.forget(id)
      else if (this.unsaved.get(id) === entry) this.unsaved.delete(id)
    }
  }

  /** undo forgets the documents of an entry that has failed. */
  undo(entry: QueueEntry): void {
    this.saved(entry)
    for (const write of effectsOf(entry)) this.forget(idOf(write))
  }

  forget(id: string): void {
    this.documents.delete(id)
  }

  /** forgetMissing forgets the documents that have left a result, because they have changed in an unknown way. It reports whether any had. */
  forgetMissing(before: unknown[], after: unknown[]): boolean {
    const kept = new Set(after.map((row) => member(row, '_id')))
    const missing = before.map((row) => member(row, '_id') as string).filter((id) => !kept.has(id))
    for (const id of missing) this.forget(id)
    return missing.length > 0
  }

  /** clear is for writes whose effect is unknown. */
  clear(): void {
    this.documents.clear()
  }

  private set(id: string, json: string, readAt: number): void {
    this.documents.delete(id)
    this.documents.set(id, { json, readAt })
    if (this.documents.size > maxDocuments) for (const old of [...this.documents.keys()].slice(0, maxDocuments / 10)) this.forget(old)
  }
}
