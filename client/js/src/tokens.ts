// A burst of calls leaves a session with one token for each, and a location takes only so many. So the client merges them as a
// location would: it keeps the latest time of each origin in each fabric. The server's package api/session defines the format.

const plainVersion = 1
const packedVersion = 2
const maxSections = 9
const maxRows = 256
/** One more section keeps a token below the 16 KiB that a location reads. */
const fullBytes = 4096
/** A time is milliseconds followed by a count. */
const countBits = 16n

/** Bytes are kept in strings, as `atob` returns them. */
type Row = [fabric: string, origin: bigint, time: bigint]

/** mergeTokens returns fewer tokens with the same meaning. Those that it cannot read stay as they are. */
export function mergeTokens(tokens: string[]): string[] {
  const merged: string[] = []
  const fabrics = new Map<string, Map<bigint, bigint>>()
  for (const token of tokens) {
    try {
      for (const [fabric, origin, time] of decode(token)) {
        const times = fabrics.get(fabric) ?? new Map<bigint, bigint>()
        if (time > (times.get(origin) ?? 0n)) fabrics.set(fabric, times.set(origin, time))
      }
    } catch {
      merged.push(token)
    }
  }
  const sections: string[] = []
  for (const [fabric, times] of fabrics) {
    for (const rest = [...times]; rest.length > 0;) {
      const rows = rest.splice(0, maxRows)
      sections.push(fabric + [BigInt(rows.length), ...rows.flat()].map(varint).join(''))
    }
  }
  while (sections.length > 0) {
    let body = '', count = 0
    for (; sections.length > 0 && count < maxSections && body.length < fullBytes; count++) body += sections.shift()!
    merged.push(btoa(String.fromCharCode(plainVersion, count) + body).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', ''))
  }
  return merged
}

function varint(n: bigint): string {
  return n < 128n ? String.fromCharCode(Number(n)) : String.fromCharCode(Number(n & 127n) | 128) + varint(n >> 7n)
}

function decode(token: string): Row[] {
  const raw = atob(token.replaceAll('-', '+').replaceAll('_', '/'))
  const version = raw.charCodeAt(0)
  const rows: Row[] = []
  let at = 1
  const byte = (): bigint => BigInt(raw.charCodeAt(at++)) // throws beyond the end
  const number = (): bigint => {
    const low = byte()
    return low < 128n ? low : (low & 127n) | (number() << 7n)
  }
  for (let sections = number(); sections > 0; sections--) {
    const fabric = raw.slice(at, at += 8)
    let count = number(), origin = 0n, newest = 0n
    for (let i = 0; version === packedVersion && count > 0 && i < 8; i++) newest = (newest << 8n) | byte()
    for (; count > 0; count--) {
      if (version === packedVersion) {
        origin += number()
        const age = number() // its lowest bit says that a count follows
        rows.push([fabric, origin, (((newest >> countBits) - (age >> 1n)) << countBits) | (age & 1n ? number() : 0n)])
      } else {
        rows.push([fabric, number(), number()])
      }
    }
  }
  if (at !== raw.length || (version !== plainVersion && version !== packedVersion)) throw new Error('unknown token')
  return rows
}
