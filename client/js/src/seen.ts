import { applied, effectsOf, idOf, type QueueEntry, type Write } from './overlay.js'
import { changedFields, type Fields, identical, isObject, marks, member, patched } from './values.js'

const maxDocuments = 50_000
const maxVersions = 16

/** SeenDocument is kept as text, because the application may edit the objects that it has read. */
interface SeenDocument {
  json: string
  readAt: number
  /** The text of recent revisions, of which a form may still hold a copy. */
  versions: Map<unknown, string>
}

/** SeenDocuments has the documents that the application has read, with its writes applied. Updates are differences to them. */
export class SeenDocuments {
  /** The fields that queued writes have set, by document. Those writes may yet be refused. */
  readonly unconfirmed = new Map<string, Fields>()
  private doubtedAt = -1
  private readonly documents = new Map<string, SeenDocument>()
  private readonly texts = new WeakMap<object, string>()
  /** The last write to each document that is on its way into the storage. No result shows it yet. */
  private readonly unsaved = new Map<string, QueueEntry>()

  /** get returns null for a removed document, and undefined for an unknown one. */
  get(id: string): Fields | null | undefined {
    const known = this.documents.get(id)
    return known && JSON.parse(known.json) as Fields | null
  }

  /** record notes whole documents. Of two results that have a document, the more recent one counts, but a form may copy either. */
  record(rows: unknown[], readAt: number): void {
    for (const row of rows.filter(isObject)) {
      const id = row._id as string
      const known = this.documents.get(id)
      const text = this.texts.get(row) ?? JSON.stringify(row)
      this.texts.set(row, text)
      if (!this.unsaved.has(id) && readAt >= (known?.readAt ?? -1)) this.set(id, row._rev, text, readAt)
      else if (!known?.versions.has(row._rev)) known?.versions.set(row._rev, text)
    }
  }

  /** prepare reduces the updates of a new entry to their changed fields, and applies the entry. */
  prepare(entry: QueueEntry): void {
    entry.seen = effectsOf(entry).map((write) => {
      const id = idOf(write)
      const before = this.get(id)
      if (before && entry.writes) {
        if (write.op === 'remove') write.base = before
        else if (isObject(write.document)) this.addBase(write, write.document, !!entry.file)
      }
      this.markUnconfirmed(write)
      const after = applied(before, write)
      if (after !== undefined) this.set(id, after?._rev, JSON.stringify(after), this.documents.get(id)?.readAt ?? 0)
      this.unsaved.set(id, entry)
      return before ?? null
    })
  }

  /** saved ends what prepare has begun. The documents that another tab has written are unknown until a result shows them. */
  saved(entry: QueueEntry): void {
    for (const write of effectsOf(entry)) this.markUnconfirmed(write)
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

  /** doubt is for writes whose effect is unknown. A patch that repeats a value which was read before them may then be a change. */
  doubt(): void {
    this.doubtedAt = Date.now()
  }

  /** addBase compares a write with the revision that it was copied from, if that is known. A write without `_rev` is compared with the latest one. */
  private addBase(write: Write, document: Fields, upload: boolean): void {
    if (write.op !== 'update' && write.op !== 'replace') return
    const id = idOf(write)
    const { json, readAt, versions } = this.documents.get(id)!
    const text = document._rev === undefined ? json : versions.get(document._rev)
    if (!text) return
    const base = JSON.parse(text) as Fields
    const doubted = readAt <= this.doubtedAt && document._rev === undefined
    const copiesStored = document._rev && !String(base._rev).includes('~')
    // A copy that repeated a field which has changed since would undo that change.
    const latest = this.get(id)
    const pending = Object.fromEntries(Object.entries(this.unconfirmed.get(id) ?? {}).filter(([name]) => identical(member(base, name), member(latest, name))))
    // The descriptors of two pending uploads can be equal, and a copy of one must not be sent.
    const unconfirmed = { ...doubted ? marks(document) : !copiesStored && pending, _id: undefined, _key: undefined, _rev: undefined, _files: upload || undefined }
    Object.assign(write, { key: base._key, base, unconfirmed }, write.op === 'update' && changedFields(base, document, write.options ?? {}, unconfirmed))
    if (document._rev !== undefined) versions.set(document._rev, JSON.stringify(applied(base, write))) // the form may be saved again
  }

  private markUnconfirmed(write: Write): void {
    const id = idOf(write)
    this.unconfirmed.set(id, patched(this.unconfirmed.get(id), marks(write.document, write.base, write.op === 'replace'), {}))
  }

  private set(id: string, rev: unknown, json: string, readAt: number): void {
    const versions = (this.documents.get(id)?.versions ?? new Map<unknown, string>()).set(rev, json)
    while (versions.size > maxVersions) versions.delete(versions.keys().next().value)
    this.documents.delete(id)
    this.documents.set(id, { json, readAt, versions })
    if (this.documents.size > maxDocuments) for (const old of [...this.documents.keys()].slice(0, maxDocuments / 10)) this.forget(old)
  }
}
