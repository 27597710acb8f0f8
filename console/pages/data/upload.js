// Sends a file to POST /import, which reads it: as a dry run for the preview, or to be written.
import { elements, member, members } from './scan.js'

const SAMPLE = 2 << 20 // bytes of a larger file that the preview is made from
const ATTEMPTS = 30 // at a location that is overloaded

/**
 * @typedef {{line: number, errorNum: number, errorMessage: string, document?: object}} BadRow
 * @typedef {{format: string, compression?: string, encoding?: string, delimiter?: string, decimal?: string, headerLine?: number, linesAboveHeader?: number, linesAboveRows?: number, sheet?: string, sheetWidth?: number, columns?: {name: string, type: string}[]}} Detected
 * @typedef {{rows: number, created: number, updated: number, ignored: number, errors: number, undecided?: number, badRows?: BadRow[], detected?: Detected, warnings?: string[]}} Report
 * @typedef {Report & {documents: Map<string, string>[], whole: boolean}} Preview the documents have the JSON text of each member
 * @typedef {Record<string, string | number | boolean | undefined>} Query
 */

/**
 * Posts a body and gives the text of the reply. It sends again to an overloaded location that has taken no row.
 * @param {any} api @param {Blob} body @param {Query} query @param {AbortSignal} signal @param {(sent: number) => void} [onUpload]
 * @returns {Promise<string>}
 */
export async function post(api, body, query, signal, onUpload) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await api.call('POST', '/import', { query, body, signal, onUpload, raw: true, timeout: 0, headers: { 'Content-Type': 'application/octet-stream' } })
    } catch (error) {
      if (error.code !== 'overloaded' || error.body?.rows > 0 || attempt === ATTEMPTS) throw error
      await sleep((error.retryAfter || 1) * 1000, signal)
    }
  }
}

/** @param {number} milliseconds @param {AbortSignal} signal */
function sleep(milliseconds, signal) {
  return new Promise((resolve, reject) => {
    const stop = () => { clearTimeout(timer); reject(signal.reason) }
    const timer = setTimeout(() => { signal.removeEventListener('abort', stop); resolve(null) }, milliseconds)
    signal.addEventListener('abort', stop, { once: true })
  })
}

/**
 * What an import would do. Of a large file only the beginning is sent, unless that cannot be read alone, as of a workbook.
 * @param {any} api @param {File} file @param {Query} options @param {AbortSignal} signal
 * @returns {Promise<Preview>}
 */
export async function dryRun(api, file, options, signal) {
  const query = { ...options, fileName: file.name, dryRun: true }
  if (file.size > SAMPLE) {
    try {
      return previewOf(await post(api, await sampleOf(file), query, signal), false)
    } catch (error) {
      if (error.code !== 'bad-file') throw error
      if (error.body.preview?.length > 0) return previewOf(error.text, false) // the cut has broken an array or a quoted value
    }
  }
  return previewOf(await post(api, file, query, signal), true)
}

/** The beginning of a file up to a line end, so that no character is cut in two. @param {File} file */
async function sampleOf(file) {
  const head = new Uint8Array(await file.slice(0, SAMPLE + 1).arrayBuffer())
  const end = head.subarray(0, SAMPLE).findLastIndex((byte) => byte === 10 || byte === 13) + 1 || SAMPLE
  return file.slice(0, head[end] === 0 && end % 2 === 1 ? end + 1 : end) // a line end of UTF-16 has two bytes
}

/** Takes the documents from the text, because JSON.parse would round their numbers. @param {string} text @param {boolean} whole */
function previewOf(text, whole) {
  const documents = elements(member(text, 'preview')).map((row) => new Map(members(row).map((m) => [m.name, m.text])))
  return { ...JSON.parse(text), documents, whole }
}

/** The names of the columns in the order of the file. @param {Preview} preview */
export function columnNames({ detected, documents }) {
  return [...new Set([...(detected.columns ?? []).map((column) => column.name), ...documents.flatMap((row) => [...row.keys()])])].filter(Boolean)
}
