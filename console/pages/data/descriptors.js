// The member `_files` of a document.
import { kind } from './scan.js'

/** @typedef {{id: string, size: number, type: string, sha256: string}} Descriptor */

/**
 * Returns the files in the JSON text of `_files`, by name. An application's own data in that member has none.
 * @param {string | null} text @returns {[string, Descriptor][]}
 */
export function descriptors(text) {
  if (text === null || kind(text) !== 'object') return []
  return Object.entries(JSON.parse(text)).filter(([, file]) => typeof file?.id === 'string' && /^file-[0-9a-f]{32}$/.test(file.id))
}
