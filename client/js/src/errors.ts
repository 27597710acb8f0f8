/** A call that failed: the server refused it, or no answer came. */
export class SelvedgeError extends Error {
  override name = 'SelvedgeError'
  /** The HTTP status; 0 when no answer came. */
  status: number
  /** The number in the error catalogue; 0 when there is none. */
  number = 0
  /**
   * The stable name in the error catalogue, such as `duplicate-key`; `unreachable` when no answer came, `no-token` when the `token` function failed,
   * `not-encodable` when the call has a value that JSON or a header cannot carry.
   */
  code = ''
  /** What to do next. */
  help = ''
  /** The operation of a batch that failed. */
  index: number | undefined
  /** The region that a location outside it has refused to serve. */
  region: string | undefined
  /** The addresses of the members of that region, the nearest first. */
  urls: string[] | undefined
  /** The new name of a data subject that has moved. */
  movedTo: string | undefined
  /**
   * Whether a write may have happened despite the error. To find out, repeat the call with the same `idempotencyKey` at the same
   * location.
   */
  inDoubt = false
  /** The server says that the same call with the same key has no second effect. Older servers never say so. */
  repeatable = false
  /** The call repeats one that has succeeded, and whose result was not kept. */
  committed = false
  /** @internal The call certainly had no effect. */
  unsent = false
  /** @internal Milliseconds that the server asks to wait. */
  after = 0
  /** @internal The items of a call with many of which none was written. */
  items: unknown

  constructor(message: string, status = 0, options?: { cause?: unknown }) {
    super(message, options)
    this.status = status
  }
}

/** An error that a function has thrown on purpose. `status`, `code`, `message` and `data` are the function's own, and the client never retries it. */
export class FunctionError<Data = unknown> extends SelvedgeError {
  override name = 'FunctionError'

  constructor(message: string, status: number, code: string, readonly data: Data) {
    super(message, status)
    this.code = code
  }
}

interface Envelope {
  error?: boolean, code?: number, errorNum?: number, errorMessage?: string, message?: string, errorCode?: string, errorHelp?: string,
  index?: number, region?: string, urls?: string[], movedTo?: string, inDoubt?: boolean, repeatable?: boolean, committed?: boolean,
  result?: unknown, functionError?: { code?: string, data?: unknown }
}

/** refusal builds the error for an answer with a failure status. */
export function refusal(status: number, body: string | object, retryAfter: string | null = null): SelvedgeError {
  let e: Envelope | null = null
  try {
    e = (typeof body === 'string' ? JSON.parse(body) : body) as Envelope | null
  } catch { /* a proxy answers in its own words */ }
  if (e?.functionError) {
    const thrown = new FunctionError(e.errorMessage ?? '', status, e.functionError.code || 'function-error', e.functionError.data)
    thrown.number = e.errorNum ?? 0
    return thrown
  }
  const text = typeof body === 'string' ? body.trim().slice(0, 300) : ''
  const error = new SelvedgeError(e?.errorMessage || e?.message || text || `the server answered with status ${status}`, status)
  error.number = e?.errorNum ?? 0
  error.code = e?.errorCode ?? ''
  error.help = e?.errorHelp ?? ''
  error.index = e?.index
  error.region = e?.region
  error.urls = e?.urls
  error.movedTo = e?.movedTo
  error.repeatable = e?.repeatable ?? false
  error.committed = e?.committed ?? false
  error.items = e?.result
  // A 503 has no effect unless its body says otherwise. After a timeout or an internal error, a write may still happen.
  error.inDoubt = e?.inDoubt ?? [500, 502, 504].includes(status)
  error.unsent = status === 503 && !error.inDoubt
  error.after = Math.min(Number(retryAfter) || 0, 10) * 1000
  return error
}

/** The items of a bulk call carry a number and no status. */
const statusOf: Record<number, number> = { 30: 503, 1004: 503, 1200: 409, 1202: 404, 1203: 404, 1210: 409, 30001: 503, 30004: 504,
  30150: 404, 30153: 421, 30154: 503, 30155: 503, 30156: 308, 30157: 410 }

export function refused(item: { errorNum?: number }): SelvedgeError {
  return refusal(statusOf[item.errorNum ?? 0] ?? 400, item)
}

const neverConnected = /^(ECONNREFUSED|EHOSTUNREACH|ENETUNREACH|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/

/**
 * unreachable builds the error for a call without an answer. Only Node.js reveals whether a connection was made; browsers do
 * not.
 */
export function unreachable(url: string, cause: unknown): SelvedgeError {
  const reason = (cause as { cause?: { code?: string, message?: string } } | undefined)?.cause
  const error = new SelvedgeError(`no answer from ${url}: ${reason?.message || reason?.code || (cause as Error | undefined)?.message || 'the connection failed'}`, 0, { cause })
  error.code = 'unreachable'
  error.unsent = neverConnected.test(reason?.code ?? '')
  error.inDoubt = !error.unsent
  return error
}

/** withoutToken builds the error for a call that was not sent because the `token` function failed. */
export function withoutToken(cause: unknown): SelvedgeError {
  const error = new SelvedgeError(`the function that gives tokens failed: ${(cause as Error | undefined)?.message ?? String(cause)}`, 0, { cause })
  error.code = 'no-token'
  error.unsent = true
  return error
}

/** notEncodable builds the error for a call that was not sent because of its body or a header. */
export function notEncodable(cause: unknown): SelvedgeError {
  const error = new SelvedgeError(`cannot encode the request: ${(cause as Error | undefined)?.message ?? String(cause)}; correct that value`, 0, { cause })
  error.code = 'not-encodable'
  return error
}

/** badGateway reports whether a proxy got no answer from its location. The request may have arrived there. */
export const badGateway = (error: SelvedgeError): boolean => error.status === 502 && error.number === 0

/** transient reports whether a follower or consumer should try again. */
export const transient = (error: SelvedgeError): boolean => ([0, 503, 504].includes(error.status) && error.code !== 'not-encodable') || badGateway(error)

/** reportsOutage reports whether a refusal names an unreachable location that must decide the call. */
export const reportsOutage = (error: SelvedgeError): boolean => ['home-unreachable', 'rights-unreachable', 'deputy-unreachable'].includes(error.code)

/** outsideRegion reports whether a location has refused a call or an item because it is no member of the region. */
export const outsideRegion = (error: unknown): error is SelvedgeError => error instanceof SelvedgeError && error.number === 30153

/** After these errors an item of a bulk call is undecided: it may still be written, or the location was temporarily unable to take it. */
const undecidedNumbers = [30, 1004, 30001, 30004]

export function undecided(item: unknown): item is SelvedgeError {
  return item instanceof SelvedgeError && (undecidedNumbers.includes(item.number) || item.code === 'write-conflict')
}

/** keepDoubt marks the error of a retry whose earlier try may have written. Only a refusal of the write's content proves that it has not. */
export function keepDoubt(error: unknown): void {
  if (!(error instanceof SelvedgeError) || error instanceof FunctionError) return
  error.inDoubt ||= error.number === 0 || ![400, 404, 409, 412].includes(error.status) || reportsOutage(error) || undecided(error)
}
