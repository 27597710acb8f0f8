// The outgoing requests of the application under test, and the test's answers to them.

import type { WireAnswer, WireRequest } from './testprocess.js'

/** SentRequest is an HTTP request of a function or a pipeline. Each retry and each redirect is one more. */
export interface SentRequest {
  /** The location that has sent it. */
  location: string
  method: string
  url: string
  /** The names are in lower case. */
  headers: Record<string, string>
  body: string
  bytes: Uint8Array
  json<T = unknown>(): T
}

/** Answer returns a `Response`, a value to send as JSON, or nothing for an empty 200. `Response.error()` is a failure of the network. */
export type Answer = (request: SentRequest) => unknown

export class Outgoing {
  readonly sent: SentRequest[] = []
  /** What handlers have thrown. It fails the test, although the application sees only a failed request. */
  readonly errors: unknown[] = []
  private readonly handlers: { urls: string | RegExp, answer: Answer }[] = []

  add(urls: string | RegExp, answer: Answer): void {
    if (typeof urls === 'string' && !/^https?:\/\//.test(urls)) throw new TypeError(`answer(${JSON.stringify(urls)}): begin with https:// or http://, or give a RegExp`)
    this.handlers.unshift({ urls, answer })
  }

  async handle(wire: WireRequest): Promise<WireAnswer> {
    const request = decode(wire)
    this.sent.push(request)
    const handler = this.handlers.find(({ urls }) => typeof urls === 'string' ? request.url.startsWith(urls) : request.url.search(urls) >= 0)
    try {
      return handler ? await encode(await handler.answer(request)) : {}
    } catch (error) {
      this.errors.push(error)
      return { error: 'the handler of the test has thrown' }
    }
  }
}

function decode({ location, method, url, headers, body }: WireRequest): SentRequest {
  const bytes = Uint8Array.from(atob(body ?? ''), (char) => char.charCodeAt(0))
  const text = new TextDecoder().decode(bytes)
  return {
    location, method, url, body: text, bytes, json: <T>() => JSON.parse(text) as T,
    headers: Object.fromEntries(Object.entries(headers).map(([name, values]) => [name.toLowerCase(), values.join(', ')])),
  }
}

async function encode(result: unknown): Promise<WireAnswer> {
  const response = result instanceof Response ? result : result === undefined ? new Response() : Response.json(result)
  if (response.type === 'error') return { error: 'the test has answered with a network error' }
  const bytes = new Uint8Array(await response.arrayBuffer())
  return { status: response.status, headers: [...response.headers], body: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')) }
}
