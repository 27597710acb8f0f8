// The server may change a key that the device has generated, as when it adds a region. Later entries then get the server's key.

import type { QueueEntry } from './overlay.js'
import { internals } from './shared.js'

/** keyPattern finds generated keys in JSON, as whole strings or at the end of an `_id`. */
const keyPattern = /(["/])([\da-z]{8,9}[\da-f]{20})"/g

/** generateKey returns keys that sort by their time. */
export const generateKey = (): string => Date.now().toString(36) + internals.newKey().slice(0, 20)

export const generatedKeysIn = (json: string): string[] => Array.from(json.matchAll(keyPattern), (match) => match[2]!)

export type KeyChanges = [generated: string, stored: string][]

/** keyChanges compares the generated keys of an entry with those in its result. */
export function keyChanges({ writes = [] }: QueueEntry, result: unknown): KeyChanges {
  return writes.flatMap(({ generatedKey, document }, i): KeyChanges => {
    const stored = (result as { _key?: string }[] | null)?.[i]?._key
    return generatedKey && stored && stored !== document!._key ? [[document!._key as string, stored]] : []
  })
}

export function withStoredKeys(entry: QueueEntry, changes: Map<string, string>): QueueEntry {
  if (changes.size === 0) return entry
  const json = JSON.stringify(entry)
  const changed = json.replace(keyPattern, (_, start: string, key: string) => start + JSON.stringify(changes.get(key) ?? key).slice(1))
  return changed === json ? entry : JSON.parse(changed) as QueueEntry
}
