import type { Call } from './core.js'
import { generateKey } from './newkeys.js'
import { idOf, keyOf, type QueueEntry, type Write } from './overlay.js'
import { internals } from './shared.js'
import { type Fields, isObject } from './values.js'

/** Queueable has the entries of a call, and what the call returns once they are stored. */
export interface Queueable { entries: QueueEntry[], result: unknown }

const operations: Record<string, string> = { POST: 'insert', PATCH: 'update', PUT: 'replace', DELETE: 'remove' }

/** snapshot copies a value as the server would get it, so that the caller may change its own. */
export const snapshot = <T>(value: T): T => JSON.parse(internals.encode({}, value) || 'null') as T

const metaOf = (write: Write): object => (write.collection ? { _id: idOf(write), _key: keyOf(write), _rev: '' } : {})

/** needsServer reports whether a write asks for something that only the server's reply can give. */
function needsServer({ op, options, rev }: Write): boolean {
  const { returnNew, returnOld, overwriteMode } = (options ?? {}) as Fields
  if (/^$|~/.test(rev!)) throw new TypeError('a queued document has no revision yet: write without one, or read it after queue.flush()')
  return op === 'ack' || !!returnNew || !!returnOld || overwriteMode === 'ignore'
}

/** withKey names a new document, so that the page can show it and later writes can refer to it. */
export function withKey(write: Write): Write {
  if (!['insert', 'upsert'].includes(write.op) || !isObject(write.document) || keyOf(write) !== undefined) return write
  return { ...write, document: { ...write.document, _key: generateKey() }, generatedKey: true }
}

export const fileWrite = (collection: string, key: string, name: string, descriptor: object | null): Write =>
  ({ op: 'update', collection, key, document: { _files: { [name]: descriptor } } })

/** queueable returns undefined for a call that must go to the server itself. */
export function queueable(call: Call): Queueable | undefined {
  if (call.repeat !== 'keyed' || call.key !== undefined) return undefined
  internals.checkPath(call)
  const [, route, name = '', key, file] = call.path.split('/').map(decodeURIComponent)
  const body = snapshot(call.body)
  if (route === 'functions') return { entries: [{ seq: 0, call: name, event: body }], result: undefined }
  if (route === 'files' && call.method === 'DELETE') return { entries: [{ seq: 0, writes: [fileWrite(name, key!, file!, null)] }], result: undefined }
  if (route !== 'batch' && route !== 'document') return undefined
  const writes = (route === 'batch' ? (body as { operations: Write[] }).operations : documentWrites(call, name, key, body)).map(withKey)
  if (writes.some(needsServer)) return undefined
  const groups = route === 'batch' || call.query?.transaction ? [writes] : writes.map((write) => [write])
  const metas = writes.map(metaOf)
  return { entries: groups.map((group) => ({ seq: 0, writes: group })), result: route === 'batch' ? { result: metas } : Array.isArray(body) ? metas : metas[0] }
}

function documentWrites({ method, query, headers }: Call, collection: string, key: string | undefined, body: unknown): Write[] {
  const op = operations[method]!
  const options = snapshot({ ...query, transaction: undefined, silent: undefined }) as Fields
  const common = { op, collection, rev: headers?.['If-Match']?.slice(1, -1), ...(Object.keys(options).length > 0 && { options }) }
  return (key === undefined ? [body].flat() : [body]).map((item) => {
    if (op === 'remove') return { ...common, key: key ?? item as string }
    if (!isObject(item)) throw new TypeError('a document must be an object')
    return { ...common, key: op === 'insert' ? undefined : key ?? item._key as string, document: item }
  })
}
