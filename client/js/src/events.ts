import { type Call, type Core, encode, type Query } from './core.js'
import { outsideRegion, SelvedgeError, transient } from './errors.js'
import type { Connected } from './follower.js'
import { backoff, pause } from './locations.js'

const maxSilenceMs = 45_000 // the server sends a keep-alive every 15 s
const maxQueryLength = 4_000 // of a query in the URL of a WebSocket
const steady = 5_000 // a connection that lasted this long counts as healthy
const renewalGraceMs = 5_000 // how long the renewal of a token may take before the reader is told of an interruption
const maxWaiting = 1_000 // messages that the reader has not taken yet

const inPage = 'addEventListener' in globalThis // a page gets an event when the device goes offline

/** Event is a message from a location. An event with only an id advances the reader's position. */
export interface Event {
  id: string | undefined
  data: unknown
}

/** Source opens a connection and yields its events. */
export type Source = (core: Core, call: Call, connection: Connection) => AsyncGenerator<Event>

/** Connection aborts itself after too long a silence. */
export class Connection {
  private readonly control = new AbortController()
  private timer: ReturnType<typeof setTimeout> | undefined
  readonly signal = this.control.signal

  constructor() {
    this.lives()
    if (inPage) addEventListener('offline', this.end)
  }

  /** lives resets the timeout when data has arrived. */
  lives(): void {
    clearTimeout(this.timer)
    if (!this.signal.aborted) this.timer = setTimeout(() => { this.control.abort(new SelvedgeError(`nothing came for ${maxSilenceMs / 1000} s`)) }, maxSilenceMs)
  }

  readonly end = (): void => {
    clearTimeout(this.timer)
    if (inPage) removeEventListener('offline', this.end)
    this.control.abort()
  }
}

/** ConnectionState reports connections to a reader, and hides the short gap in which an expired token is replaced. */
class ConnectionState {
  private grace: ReturnType<typeof setTimeout> | undefined

  constructor(private readonly connected: Connected) {}

  report(connected: boolean): void {
    clearTimeout(this.grace)
    this.grace = undefined
    this.connected(connected)
  }

  awaitRenewal(): void {
    this.grace ??= setTimeout(() => { this.report(false) }, renewalGraceMs)
  }
}

/**
 * follow yields the events of a connection. When the connection breaks, it reconnects, to another location if necessary, with the request that
 * `call` returns. It ends when the signal aborts, and fails when a location refuses the request. Without a source, the events come over a WebSocket
 * or fetch.
 */
export async function* follow(core: Core, call: () => Call, signal: AbortSignal, connected: Connected, source?: Source): AsyncGenerator<Event, void, undefined> {
  const state = new ConnectionState(connected)
  try {
    yield* reconnect(core, call, signal, state, source)
  } finally {
    state.report(false)
  }
}

async function* reconnect(core: Core, call: () => Call, signal: AbortSignal, state: ConnectionState, source?: Source): AsyncGenerator<Event, void, undefined> {
  let socket = true
  let renewed = false
  let region: string | undefined // that a location has named in a 421
  let detoured = false
  let limited = 0 // consecutive refusals by a limit of the end user, which a closing connection or a burst of calls can cause
  for (let failures = 0, moves = 0; !signal.aborted; failures++) {
    const connection = new Connection()
    signal.addEventListener('abort', connection.end)
    const asked: Call = { ...call(), repeat: 'read', long: true, signal: connection.signal }
    const began = Date.now()
    let got = false
    let renew = false
    let after = 0
    let member = core
    try {
      socket &&= core.settings.webSocket && JSON.stringify(asked.body ?? '').length < maxQueryLength
      member = await core.route(asked, region)
      for await (const event of (source ?? (socket ? overSocket : overFetch))(member, asked, connection)) {
        got = true
        state.report(true)
        moves = limited = 0
        detoured = false
        yield event
      }
    } catch (error) {
      if (signal.aborted) return
      if (!(error instanceof SelvedgeError)) throw error
      if (outsideRegion(error) && error.region && !detoured && !core.settings.bound) {
        await core.loadRegions(signal).catch(() => undefined) // the next refusal is final
        region = error.region
        detoured = socket = true
        continue
      }
      detoured = false
      if (got && Date.now() - began > steady) renewed = false
      renew = error.status === 401 && !renewed && core.authorization.expired(asked.as)
      if (error.code === 'caller-limit' && limited++ < core.settings.retries) after = error.after
      else if (!renew && !transient(error)) throw error
      renewed ||= renew
      if (renew || (member.failed(asked, error) && moves++ < member.locations.list.length - 1)) continue
    } finally {
      signal.removeEventListener('abort', connection.end)
      // Only the next request shows whether the server has closed a connection because its token expired.
      if (renew || (got && core.authorization.renewable && !connection.signal.aborted)) state.awaitRenewal()
      else state.report(false)
      connection.end()
    }
    // A browser does not say why a socket was refused. The same request by fetch does, or works where sockets do not.
    socket = got || !socket
    if (got) renewed = false
    if (got && Date.now() - began > steady) failures = 0
    await pause(Math.max(backoff(failures), after), signal).catch(() => undefined)
  }
}

/** overFetch reads server-sent events. It ignores a final error event, because the next connection is refused with the same error. */
async function* overFetch(core: Core, call: Call, connection: Connection): AsyncGenerator<Event> {
  call.headers = { Accept: 'text/event-stream' }
  const body = await core.once(call, async (response) => Promise.resolve(response.body!))
  const reader = body.pipeThrough(new TextDecoderStream()).getReader()
  try {
    for (let rest = ''; ;) {
      connection.lives()
      const { done, value } = await reader.read()
      if (done) return
      rest += value
      if (!value.includes('\n')) continue // part of a long message
      const parts = rest.split('\n\n')
      rest = parts.pop()!
      for (const part of parts) {
        const lines = part.split('\n') // a regular expression would also end a line at U+2028 and U+2029, which JSON does not escape
        const field = (name: string): string | undefined => lines.find((line) => line.startsWith(`${name}:`))?.slice(name.length + 1).replace(/^ /, '')
        const [id, data] = [field('id'), field('data')]
        if (field('event') === 'error') return
        if (id !== undefined || data !== undefined) yield { id, data: data && JSON.parse(data) as unknown }
      }
    }
  } catch (error) {
    if (error instanceof SyntaxError) throw error
  }
}

/**
 * overSocket reads the same messages from a WebSocket, of which a browser can have many. A ticket replaces the headers that a WebSocket cannot send.
 */
async function* overSocket(core: Core, call: Call, connection: Connection): AsyncGenerator<Event> {
  for await (const text of texts(new WebSocket(await address(core, call)), connection)) {
    const data = JSON.parse(text) as { token?: string, changes?: unknown, result?: unknown }
    const told = data.changes ?? data.result
    if (told ?? data.token) yield { id: data.token, data: told && data }
  }
}

/** texts yields the messages of a socket until it closes. */
export async function* texts(socket: WebSocket, connection: Connection): AsyncGenerator<string> {
  const waiting: string[] = []
  let open = true
  let wake = (): void => undefined
  const lost = (): void => {
    open = false
    wake()
  }
  const close = (): void => {
    socket.close()
    lost()
  }
  connection.signal.addEventListener('abort', close)
  socket.onclose = lost // which does not always follow onerror in Node.js
  socket.onerror = lost
  socket.onmessage = ({ data }: MessageEvent<string>) => {
    connection.lives()
    if (waiting.push(data) >= maxWaiting) close() // the reader is far behind, and will reconnect from its position
    wake()
  }
  try {
    while (open || waiting.length > 0) {
      if (waiting.length === 0) await new Promise<void>((resolve) => { wake = resolve })
      yield* waiting.splice(0, 1)
    }
  } finally {
    close()
  }
}

/** address returns the URL of a WebSocket, with a ticket. */
async function address(core: Core, call: Call): Promise<string> {
  const { collection, since, ...rest } = call.query ?? {}
  const given = await ticket(core, call, { collection, since, acrossRegions: call.query?.acrossRegions })
  const { query, bindVars } = (call.body ?? {}) as { query?: string, bindVars?: object }
  const { consistency, region } = core.settings
  const parameters = since === undefined ? { ...rest, query, bindVars: bindVars && encode({}, bindVars)! } : { ...rest, collection, since: given.since, opening: true }
  return core.url(call.at!, { path: call.path, query: { ...parameters, consistency, region, heartbeat: true, ticket: given.ticket } }, '_ws').replace(/^http/, 'ws')
}

/**
 * ticket requests a feed ticket. The location answers once it has caught up with the session, so the socket starts no
 * earlier.
 */
export async function ticket(core: Core, call: Call, query: Query = {}): Promise<{ ticket: string, since: string }> {
  const ask: Call = { method: 'POST', path: '/changes/ticket', query, repeat: 'read', signal: call.signal }
  try {
    return await core.once(ask, async (response) => response.json() as Promise<{ ticket: string, since: string }>)
  } finally {
    call.at = ask.at
    call.as = ask.as
  }
}
