import { evaluate, type ListPlan } from './listplan.js'
import { type Fields, isObject, patched, type PatchOptions, restoreBase } from './values.js'

/** Write is an operation as the queue sends it. */
export interface Write {
  op: string
  collection?: string
  key?: string
  document?: Fields
  options?: PatchOptions
  rev?: string
  /** The values that the device saw of the fields that it sends. */
  base?: Fields
  /** It has the members whose base may not be what the server has had. */
  unconfirmed?: Fields
  generatedKey?: boolean
}

/** QueueEntry is the stored form of a queued write. */
export interface QueueEntry {
  /** It is 0 until the entry is stored. */
  seq: number
  call?: string
  event?: unknown
  writes?: Write[]
  region?: string
  /** The content is stored under a key of its own. */
  file?: { collection: string, key: string, name: string, type: string }
  /** The address of the client that has queued it. */
  address?: string
  /** The writes that the application expects of a call. */
  predicted?: Write[]
  /** The document that the device saw before each write, for lists that the write moves it into. */
  seen?: (Fields | null)[]
}

export const effectsOf = (entry: QueueEntry): Write[] => entry.writes ?? entry.predicted ?? []
export const keyOf = (write: Write): string => (write.key ?? write.document?._key) as string
export const idOf = (write: Write): string => `${write.collection!}/${keyOf(write)}`

/** rebaseRepeats changes the later writes that repeat a value of a refused entry, so that they differ from their base again. */
export function rebaseRepeats(refused: QueueEntry, later: Write[]): void {
  for (const write of refused.writes ?? []) if (write.base) restoreBase(write, later.filter((other) => idOf(other) === idOf(write)))
}

/** kindOf says what a write does to an existing document. */
function kindOf({ op, options }: Write): string {
  if (op === 'insert') return options?.overwriteMode ?? (options?.overwrite ? 'replace' : op)
  return op === 'upsert' || op === 'kvset' ? 'replace' : op === 'kvdelete' ? 'remove' : op
}

/** applied predicts a document after a write. Null stands for no document, and undefined for an unknown one. */
export function applied(before: Fields | null | undefined, write: Write): Fields | null | undefined {
  const kind = kindOf(write)
  const merges = kind === 'update' || kind === 'increment'
  if (kind === 'remove') return null
  const unchanged = before ? !merges && kind !== 'replace' : before === null ? write.op === 'update' || write.op === 'replace' : merges
  if (unchanged || !isObject(write.document)) return before
  const after: Fields = merges ? patched(before, write.document, write.options ?? {}) : { ...(!!before?._files && { _files: before._files }), ...write.document }
  if (isObject(write.document._files)) after._files = patched({}, after._files as Fields, { keepNull: false })
  return { ...after, _id: idOf(write), _key: keyOf(write), _rev: before ? nextRevision(before._rev, write) : '' }
}

/**
 * nextRevision names a document with one more pending write, so that a copy finds the content that it was taken from. A count of the writes would give
 * one name to several contents: an upload gets its descriptor later, and a view may apply a write to a result that has it already.
 */
function nextRevision(rev: unknown, write: Write): string {
  let hash = 0
  for (const char of JSON.stringify([rev, write])) hash = (hash * 257 + char.codePointAt(0)!) % 1e13
  return `${String(rev).split('~')[0]!}~${hash}`
}

/** writesTo returns the writes of an entry that can change a list. */
export const writesTo = (plan: ListPlan | undefined, entry: QueueEntry): Write[] => effectsOf(entry).filter((write) => plan && concerns(plan, write))

const concerns = (plan: ListPlan, write: Write): boolean => write.collection === plan.collection && (plan.key ?? keyOf(write)) === keyOf(write)

/** overlay returns a result after entries that it does not include. `region` is the one in which the query runs. */
export function overlay(plan: ListPlan | undefined, rows: unknown[], entries: QueueEntry[], region?: string): unknown[] {
  if (!plan || !entries.some((entry) => writesTo(plan, entry).length > 0)) return rows
  const documents = new Map<unknown, Fields | null | undefined>((rows as Fields[]).map((row) => [row._key ?? row, row]))
  const complete = plan.key !== undefined || (plan.filters.length === 0 && rows.length < plan.limit)
  for (const entry of entries) {
    effectsOf(entry).forEach((write, i) => {
      const key = keyOf(write)
      if (!concerns(plan, write) || (region && entry.region !== region && !idOf(write).includes(`/${region}:`))) return
      documents.set(key, applied(documents.has(key) ? documents.get(key) : entry.seen?.[i] ?? (complete ? null : undefined), write))
    })
  }
  return evaluate(plan, [...documents.values()].filter(isObject))
}
