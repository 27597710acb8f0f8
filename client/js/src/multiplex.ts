import { decodeReply, encodeRequest, type Frame, frameRequests, kinds, mediaType, prefixBytes, readFrames, type Reply, replyOf } from './frames.js'

const minOverlaps = 16 // calls that must meet another one before the location is probed
const maxParts = 64
const maxPostBytes = 256 << 10
const maxEndpoints = 1024
const probeTimeoutMs = 10_000
const declinedPauseMs = 300_000

const eligible = /^\/(document\/[^/]+(\/[^/]+)?|cursor(\/[^/]+)?|kv\/[^/]+\/(values?|value\/[^/]+)|restql\/(execute|fetch)\/[^/]+|functions\/[^/]+\/call|batch\/atomic)$/
const publishes = /^\/streams\/[^/]+\/messages$/

/** The fetch of Node.js is a wrapper of its library undici. */
const nodeFetch = /internal\/deps\/undici/
const nativeFetch = /^function fetch\(\) \{\s*\[native code\]/

/** It is undefined outside Node.js: edge runtimes imitate it, but forbid sharing a request among their events. */
const afterReadyEvents = nodeFetch.test(String(globalThis.fetch)) ? (globalThis as { setImmediate?: (run: () => void) => void }).setImmediate : undefined

export interface Outgoing {
  method: string
  headers: Record<string, string>
  body: string | null
  signal: AbortSignal | null
}

interface Part {
  authorization: string | undefined
  payload: Uint8Array
  chunks: Uint8Array[]
  signal: AbortSignal | null
  begun: () => void
  /** Without a reply, the part has not run and is sent as an ordinary request. */
  resolve: (reply?: Reply) => void
  reject: (cause: unknown) => void
}

/** Multiplexer sends concurrent small calls in one request, whose reply carries their answers as they finish. */
export class Multiplexer {
  private readonly endpoints = new Map<string, Endpoint>()
  private inspected: unknown
  private builtIn = false

  constructor(private readonly enabled: boolean | undefined) {}

  /** endpoint returns undefined for a call that needs a request of its own. The base is a URL up to `/_api`. */
  endpoint(base: string, method: string, path: string): Endpoint | undefined {
    if (!(this.enabled ?? this.fetchIsBuiltIn()) || !(eligible.test(path) || (method === 'POST' && publishes.test(path)))) return undefined
    if (!this.endpoints.has(base)) {
      if (this.endpoints.size >= maxEndpoints) this.endpoints.clear()
      this.endpoints.set(base, new Endpoint(base))
    }
    return this.endpoints.get(base)
  }

  /** A program that has replaced fetch expects to see every call there. */
  private fetchIsBuiltIn(): boolean {
    if (this.inspected !== fetch) {
      this.inspected = fetch
      this.builtIn = nativeFetch.test(String(fetch)) || nodeFetch.test(String(fetch))
    }
    return this.builtIn
  }
}

/** Endpoint is a fabric at a location. It probes in the background once calls overlap, so no call waits for that. */
export class Endpoint {
  private supported = false
  private probeAt = 0
  private active = 0
  private overlaps = 0
  private queue: Part[] = []

  constructor(private readonly base: string) {}

  /** fetch calls begun when a long reply starts to arrive. */
  async fetch(url: string, request: Outgoing, begun: () => void): Promise<Reply> {
    if (++this.active > 1 && !this.supported && ++this.overlaps >= minOverlaps && performance.now() >= this.probeAt) void this.probe(request.headers.Authorization)
    try {
      const reply = this.supported ? await this.enqueue(url, request, begun) : undefined
      return reply ?? await fetch(url, request)
    } finally {
      this.active--
    }
  }

  private async probe(authorization: string | undefined): Promise<void> {
    this.probeAt = performance.now() + declinedPauseMs
    this.overlaps = 0
    try {
      const response = await this.post(authorization, [], AbortSignal.timeout(probeTimeoutMs))
      await response.text()
      this.supported = hasFrames(response)
    } catch {
      this.supported = false // the calls report an unreachable location themselves
    }
  }

  private post(authorization: string | undefined, parts: Part[], signal: AbortSignal): Promise<Response> {
    const headers = { 'Content-Type': mediaType, ...(authorization && { Authorization: authorization }) }
    return fetch(`${this.base}/batch`, { method: 'POST', headers, body: frameRequests(parts.map((part) => part.payload)), redirect: 'manual', signal })
  }

  /** enqueue collects the calls that are made before the program next waits. It uses no timer. */
  private enqueue(url: string, { method, headers, body, signal }: Outgoing, begun: () => void): Promise<Reply | undefined> | undefined {
    const { Authorization: authorization, ...fields } = headers
    if (fields['Content-Type'] === 'application/json') delete fields['Content-Type']
    const payload = encodeRequest({ method, target: url.slice(this.base.length), ...fields }, body ?? '')
    const defer = (this.active > 1 && afterReadyEvents) || queueMicrotask // independent callers wake in separate events
    return payload && new Promise((resolve, reject) => {
      if (this.queue.push({ authorization, payload, chunks: [], signal, begun, resolve, reject }) === 1) defer(() => { this.flush() })
    })
  }

  private flush(): void {
    const groups: Part[][] = []
    let bytes = 0
    for (const part of this.queue.splice(0)) {
      const group = groups.at(-1)
      const size = prefixBytes + part.payload.length
      if (part.signal?.aborted) {
        part.reject(part.signal.reason)
      } else if (group && group.length < maxParts && bytes + size <= maxPostBytes && group[0]!.authorization === part.authorization) {
        group.push(part)
        bytes += size
      } else {
        groups.push([part])
        bytes = size
      }
    }
    for (const group of groups) {
      if (group.length === 1) group[0]!.resolve()
      else void this.send(group)
    }
  }

  private async send(parts: Part[]): Promise<void> {
    const exchange = new Exchange(parts)
    try {
      const response = await this.post(parts[0]!.authorization, parts, exchange.control.signal)
      if (hasFrames(response)) await readFrames(response.body!, (frame) => { exchange.receive(frame) })
      else await this.declined(response, parts)
      if (exchange.pending.size > 0) throw new Error('the reply broke off')
    } catch (cause) {
      if (this.supported && !exchange.control.signal.aborted) this.suspend(probeTimeoutMs)
      for (const part of parts) part.reject(cause) // an answered part keeps its reply
    } finally {
      exchange.end()
    }
  }

  /** declined handles the reply of a proxy or an older location. Only a redirect or a 4xx proves that no part has run. */
  private async declined(response: Response, parts: Part[]): Promise<void> {
    const { ok, status, headers } = response
    this.suspend(status < 500 ? declinedPauseMs : probeTimeoutMs)
    const text = await response.text()
    if (!ok) for (const part of parts) part.resolve(status < 500 ? undefined : replyOf(status, headers, text))
  }

  private suspend(milliseconds: number): void {
    this.supported = false
    this.probeAt = performance.now() + milliseconds
  }
}

const hasFrames = (response: Response): boolean => response.ok && response.headers.get('Content-Type') === mediaType && typeof response.body?.getReader === 'function'

/** Exchange holds the parts of one request, and aborts the request when only cancelled parts are left. */
class Exchange {
  readonly control = new AbortController()
  readonly pending: Map<number, Part>
  private cancelled = false

  constructor(private readonly parts: Part[]) {
    this.pending = new Map(parts.entries())
    for (const part of parts) part.signal?.addEventListener('abort', this.cancel)
  }

  private readonly cancel = (): void => {
    for (const [id, part] of this.pending) {
      if (!part.signal?.aborted) continue
      part.reject(part.signal.reason)
      this.cancelled = true
      this.remove(id)
    }
  }

  receive({ id, kind, payload }: Frame): void {
    const part = this.pending.get(id)
    if (!part) return
    if (kind === kinds.chunk) {
      part.chunks.push(payload)
      part.begun()
      return
    }
    if (kind === kinds.reply) {
      const reply = decodeReply(part.chunks.splice(0), payload)
      part.resolve(reply.status === 308 && reply.headers.get('Location') ? undefined : reply) // fetch follows the redirect
    } else if (kind === kinds.refused) {
      part.resolve()
    } else {
      part.reject(new Error('the reply broke off'))
    }
    this.remove(id)
  }

  private remove(id: number): void {
    this.pending.delete(id)
    if (this.cancelled && this.pending.size === 0) this.control.abort()
  }

  end(): void {
    if (this.pending.size > 0) this.control.abort()
    for (const part of this.parts) part.signal?.removeEventListener('abort', this.cancel)
  }
}
