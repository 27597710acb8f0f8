// The frames of multiplexed requests, as docs/reference/multiplexing.md specifies them.

export const mediaType = 'application/vnd.selvedge.multiplex.1'
export const kinds = { request: 1, reply: 3, chunk: 4, refused: 5 }
export const prefixBytes = 9
const maxRequestBytes = 32 << 10

/** The position of a name is the number of its field. */
const fieldNames = ['', 'method', 'target', 'status', 'Selvedge-Session', 'Idempotency-Key', 'Selvedge-Deadline', 'Selvedge-Durability', 'Selvedge-Consistency',
  'x-gdn-trxid', 'Selvedge-Region', 'If-Match', 'Selvedge-Session-Lost', 'Etag', 'Location', 'Retry-After']

// They are made on first use, because some test environments lack them.
let encoder: TextEncoder | undefined
let decoder: TextDecoder | undefined

/** Reply is what the client uses of a Response, which is costly to construct. */
export interface Reply extends Pick<Response, 'ok' | 'status' | 'redirected' | 'url' | 'text'> {
  headers: Pick<Headers, 'get'>
}

export interface Frame { id: number, kind: number, payload: Uint8Array }

/** encodeRequest returns the payload of a request, or undefined if a frame cannot carry it unchanged. */
export function encodeRequest(fields: Record<string, string>, body: string): Uint8Array | undefined {
  const entries = Object.entries(fields).map(([name, text]) => [fieldNames.indexOf(name), text] as const).sort((a, b) => a[0] - b[0])
  if (body.length > maxRequestBytes || entries.some(([number, text]) => number < 1 || typeof text !== 'string' || !/^[!-~]+$/.test(text))) return undefined
  encoder ??= new TextEncoder()
  const payload = encoder.encode(`${entries.map(([, text]) => `\0\0\0${text}`).join('')}\0${body}`)
  let at = 0
  for (const [number, { length }] of entries) {
    payload.set([number, length >> 8, length], at)
    at += 3 + length
  }
  return payload.length > maxRequestBytes ? undefined : payload
}

/** frameRequests numbers the requests from 0. */
export function frameRequests(payloads: Uint8Array[]): ArrayBuffer {
  const buffer = new ArrayBuffer(payloads.reduce((sum, payload) => sum + prefixBytes + payload.length, 0))
  const [view, bytes] = [new DataView(buffer), new Uint8Array(buffer)]
  let at = 0
  payloads.forEach((payload, id) => {
    view.setUint32(at, payload.length)
    view.setUint32(at + 4, id)
    view.setUint8(at + 8, kinds.request)
    bytes.set(payload, at + prefixBytes)
    at += prefixBytes + payload.length
  })
  return buffer
}

function concat(pieces: Uint8Array[]): Uint8Array {
  if (pieces.length === 1) return pieces[0]!
  const whole = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0))
  let at = 0
  for (const piece of pieces) {
    whole.set(piece, at)
    at += piece.length
  }
  return whole
}

/** readFrames passes on each frame as soon as it is complete. */
export async function readFrames(body: ReadableStream<Uint8Array>, receive: (frame: Frame) => void): Promise<void> {
  const reader = body.getReader()
  let rest: Uint8Array = new Uint8Array()
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    rest = rest.length > 0 ? concat([rest, read.value]) : read.value
    while (rest.length >= prefixBytes) {
      const view = new DataView(rest.buffer, rest.byteOffset)
      const end = prefixBytes + view.getUint32(0)
      if (end > rest.length) break
      receive({ id: view.getUint32(4), kind: view.getUint8(8), payload: rest.subarray(prefixBytes, end) })
      rest = rest.subarray(end)
    }
  }
}

/** decodeReply throws a RangeError for a truncated payload. The chunks are the beginning of the body. */
export function decodeReply(chunks: Uint8Array[], payload: Uint8Array): Reply {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length)
  decoder ??= new TextDecoder()
  const fields = new Map<string | undefined, string>()
  let at = 0
  while (view.getUint8(at) !== 0) {
    const end = at + 3 + view.getUint16(at + 1)
    fields.set(fieldNames[view.getUint8(at)], decoder.decode(payload.subarray(at + 3, end)))
    at = end
  }
  const text = decoder.decode(concat([...chunks, payload.subarray(at + 1)]))
  return replyOf(Number(fields.get('status')), { get: (name) => fields.get(name) ?? null }, text)
}

export function replyOf(status: number, headers: Reply['headers'], text: string): Reply {
  return { status, ok: status < 300, redirected: false, url: '', headers, text: () => Promise.resolve(text) }
}
