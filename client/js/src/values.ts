// JSON values as the server compares and patches them.

export type Fields = Record<string, unknown>

export const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null && !Array.isArray(value)

/** member ignores what objects inherit, because a field may be called `constructor`. */
export const member = (value: unknown, name: string): unknown => (isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined)

const namesOf = (a: object, b: object): string[] => [...new Set([...Object.keys(a), ...Object.keys(b)])]

/** identical tells null from a missing member, unlike compare. */
export function identical(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, i) => identical(item, b[i]))
  return isObject(a) && isObject(b) && namesOf(a, b).every((name) => identical(member(a, name), member(b, name)))
}

const kinds = ['boolean', 'number', 'string', 'array', 'object']
const rank = (value: unknown): number => (value === null ? -1 : kinds.indexOf(Array.isArray(value) ? 'array' : typeof value))

/** compare orders values as C8QL does. */
export function compare(a: unknown, b: unknown): number {
  if (a === b || rank(a) !== rank(b) || rank(a) < 0) return rank(a) - rank(b)
  if (typeof a === 'string' && typeof b === 'string') {
    let i = 0
    while (a[i] === b[i]) i++
    return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1)
  }
  if (Array.isArray(a) && Array.isArray(b)) return (a.length > b.length ? a : b).reduce<number>((order, _, i) => order || compare(a[i], b[i]), 0)
  if (isObject(a) && isObject(b)) return namesOf(a, b).sort(compare).reduce((order, name) => order || compare(member(a, name), member(b, name)), 0)
  return Number(a) - Number(b)
}

export interface PatchOptions { keepNull?: boolean, mergeObjects?: boolean, overwrite?: boolean, overwriteMode?: string }

/** patched returns an object after an update or increment. */
export function patched(before: unknown, patch: Fields, options: PatchOptions): Fields {
  const fields = new Map(isObject(before) ? Object.entries(before) : [])
  for (const [name, value] of Object.entries(patch)) {
    const old = fields.get(name)
    if (value === null && options.keepNull === false) fields.delete(name)
    else if (isObject(value) && options.mergeObjects !== false) fields.set(name, patched(old, value, options))
    else if (options.overwriteMode === 'increment' && typeof value === 'number' && typeof old === 'number') fields.set(name, add(old, value))
    else fields.set(name, value)
  }
  return Object.fromEntries(fields)
}

/** add rounds away the error of binary fractions, because counters are decimal. */
const add = (a: number, b: number): number => (Number.isInteger(a + b) ? a + b : Number((a + b).toPrecision(15)))

/** marks has the members of a write that differ from its base, at any depth. A `whole` write also changes those that it lacks. */
export function marks(sent: unknown, base?: unknown, whole?: boolean): Fields {
  const names = isObject(sent) ? namesOf(sent, whole && isObject(base) ? base : {}) : []
  return Object.fromEntries(names.filter((name) => !identical(member(sent, name), member(base, name)))
    .map((name) => [name, marks(member(sent, name), member(base, name), whole)]))
}

interface Change { base?: unknown, document?: unknown }

/** restoreBase gives the base of each number and array of a refused change to the next change of that field, if that only repeats the value. */
export function restoreBase(refused: Change, later: Change[]): void {
  for (const [name, value] of Object.entries(refused.document ?? {})) {
    const inner = ({ base, document }: Change): Change => ({ base: member(base, name), document: member(document, name) })
    if (isObject(value)) restoreBase(inner(refused), later.map(inner))
    else if (typeof value === 'number' || Array.isArray(value)) {
      const next = later.find((change) => inner(change).document !== undefined)
      if (next && identical(inner(next), { base: value, document: value })) (next.base as Fields)[name] = inner(refused).base
    }
  }
}

/**
 * changedFields returns the fields of a patch that may change a document, and the document's values of them. The server finds the changes within an
 * object, because only it knows which objects merge whole.
 */
export function changedFields(before: Fields, patch: Fields, options: PatchOptions, unconfirmed: Fields): Record<string, Fields> {
  const after = patched(before, patch, options)
  const changed = Object.keys(patch).filter((name) => member(unconfirmed, name) || !identical(member(before, name), member(after, name)))
  const pick = (from: Fields): Fields => Object.fromEntries(changed.map((name) => [name, member(from, name)]))
  return { document: pick(patch), base: pick(before), unconfirmed: pick(unconfirmed) }
}
