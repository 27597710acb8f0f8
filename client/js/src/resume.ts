// The digests with which a live query resumes. The location computes the same ones: see docs/internals/live-resumption.md.

const version = 1
const prime = 2n ** 61n - 1n
const headerBytes = 21
const wordBytes = 7
const maxRows = 0xffff
const maxRuns = 256 // their digests fit in the URL of a WebSocket
const minRunLength = 128 // characters; a digest would save little on fewer

/**
 * digester returns a function that describes the successive results of one query, or gives undefined for a result that is too small. The bases
 * are random, so that no writer can construct two rows with the same hash.
 */
export function digester(rowBase = randomBase(), runBase = randomBase()): (rows: unknown[]) => string | undefined {
  let known = new Map<string, bigint>() // hashing is the slow part, and a query reopens after each write
  let last: { rows: unknown[], digests: string } | undefined // attempts without a network ask about the same list
  return (rows) => {
    if (last?.rows === rows) return last.digests
    const texts = rows.map(textOf)
    const runs = Math.min(maxRuns, Math.floor(texts.reduce((sum, text) => sum + text.length, 0) / minRunLength))
    if (runs === 0 || rows.length > maxRows) return undefined
    const added = texts.filter((text) => !known.has(text))
    rowHashes(added, rowBase).forEach((hash, i) => known.set(added[i]!, hash))
    const hashes = texts.map((text) => known.get(text)!)
    known = new Map(texts.map((text, i) => [text, hashes[i]!]))
    last = { rows, digests: encodeRuns(hashes, Math.ceil(rows.length / runs), rowBase, runBase) }
    return last.digests
  }
}

function encodeRuns(hashes: bigint[], runRows: number, rowBase: bigint, runBase: bigint): string {
  const out = new DataView(new ArrayBuffer(headerBytes + 8 * Math.ceil(hashes.length / runRows)))
  out.setUint8(0, version)
  out.setUint16(1, hashes.length)
  out.setUint16(3, runRows)
  out.setBigUint64(5, rowBase)
  out.setBigUint64(13, runBase)
  for (let first = 0, at = headerBytes; first < hashes.length; first += runRows, at += 8) {
    out.setBigUint64(at, hashes.slice(first, first + runRows).reduce((sum, hash) => (sum * runBase + hash) % prime))
  }
  return btoa(String.fromCharCode(...new Uint8Array(out.buffer))).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** textOf is empty, and so matches no row, if the application has put a cycle or a BigInt into the row. */
function textOf(row: unknown): string {
  try {
    return JSON.stringify(row) ?? ''
  } catch {
    return ''
  }
}

function rowHashes(texts: string[], base: bigint): bigint[] {
  const bytes = new TextEncoder().encode([...texts, ''].join('\0'.repeat(8))) // JSON has no zero byte, so these end and pad each row
  const view = new DataView(bytes.buffer, bytes.byteOffset)
  let at = 0
  return texts.map(() => {
    const end = bytes.indexOf(0, at)
    let hash = 0n
    for (; at < end; at += wordBytes) hash = (hash * base + (view.getBigUint64(at) >> 8n)) % prime
    at = end + 8
    return hash
  })
}

function randomBase(): bigint {
  const half = (): bigint => BigInt(globalThis.crypto ? crypto.getRandomValues(new Uint32Array(1))[0]! : Math.floor(Math.random() * 2 ** 32))
  return 2n + (half() << 32n | half()) % (prime - 2n)
}
