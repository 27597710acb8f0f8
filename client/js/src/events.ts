import type { Call, Core, Query } from './core.js'
import { SelvedgeError } from './errors.js'
import type { Connected } from './follower.js'
import { backoff, pause } from './locations.js'

const longestSilence = 45_000 // the server sends a sign of life every 15 s
const longestAddress = 4_000 // of a query that goes into the address of a WebSocket
const steady = 5_000 // a connection that lasted so long was a good one
const mostWaiting = 1_000 // messages that nobody has taken yet

const inPage = 'addEventListener' in globalThis // and is told when the device has no network

/** Event is a message of a location. One with an id alone says where the reader is. */
export interface Event {
  id: string | undefined
  data: unknown
}

/** Source makes a connection and gives its events. */
export type Source = (core: Core, call: Call, connection: Connection) => AsyncGenerator<Event>

/** Connection ends when nothing comes for too long. */
export class Connection {
  private readonly control = new AbortController()
  private timer: ReturnType<typeof setTimeout> | undefined
  readonly signal = this.control.signal

  constructor() {
    this.lives()
    if (inPage) addEventListener('offline', this.end)
  }

  /** lives is for when something has come. */
  lives(): void {
    clearTimeout(this.timer)
    if (!this.signal.aborted) this.timer = setTimeout(() => { this.control.abort(new SelvedgeError(`nothing came for ${longestSilence / 1000} s`)) }, longestSilence)
  }

  readonly end = (): void => {
    clearTimeout(this.timer)
    if (inPage) removeEventListener('offline', this.end)
    this.control.abort()
  }
}

/**
 * follow returns the events of a connection. When the connection breaks, it reconnects, to another location if necessary. `call` says what to ask for
 * then. It ends when the signal does, and fails when a location refuses to begin. Without a source, the events come over a WebSocket or fetch.
 */
export async function* follow(core: Core, call: () => Call, signal: AbortSignal, connected: Connected, source?: Source): AsyncGenerator<Event, void, undefined> {
  let socket = true
  let renewed = false
  for (let failures = 0, moves = 0; !signal.aborted; failures++) {
    const connection = new Connection()
    signal.addEventListener('abort', connection.end)
    const asked: Call = { ...call(), repeat: 'read', long: true, signal: connection.signal }
    const began = Date.now()
    let got = false
    socket &&= core.settings.webSocket && JSON.stringify(asked.body ?? '').length < longestAddress
    try {
      for await (const event of (source ?? (socket ? overSocket : overFetch))(core, asked, connection)) {
        got = true
        connected(true)
        moves = 0
        yield event
      }
    } catch (error) {
      if (signal.aborted) return
      if (!(error instanceof SelvedgeError)) throw error
      if (got && Date.now() - began > steady) renewed = false
      const renew: boolean = error.status === 401 && !renewed && core.authorization.expired(asked.as)
      if (!renew && ![0, 503, 504].includes(error.status)) throw error
      renewed ||= renew
      if (renew || (core.failed(asked, error) && moves++ < core.locations.list.length - 1)) continue
    } finally {
      signal.removeEventListener('abort', connection.end)
      connection.end()
      connected(false)
    }
    // A browser does not say why a socket was refused. The same request by fetch does, or works where sockets do not.
    socket = got || !socket
    if (got) renewed = false
    if (got && Date.now() - began > steady) failures = 0
    await pause(backoff(failures), signal).catch(() => undefined)
  }
}

/** overFetch reads server-sent events. One that tells why the connection ends is not looked at: the next connection is refused for that reason. */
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
      if (!value.includes('\n')) continue // of a long message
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

/** overSocket reads the same messages from a WebSocket, of which a browser can have many. A ticket stands in for the headers that it cannot send. */
async function* overSocket(core: Core, call: Call, connection: Connection): AsyncGenerator<Event> {
  for await (const text of texts(new WebSocket(await address(core, call)), connection)) {
    const data = JSON.parse(text) as { token?: string, changes?: unknown, result?: unknown }
    const told = data.changes ?? data.result
    if (told ?? data.token) yield { id: data.token, data: told && data }
  }
}

/** texts gives what comes over a socket until it closes. */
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
    if (waiting.push(data) >= mostWaiting) close() // the reader is far behind: it goes on from where it is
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

/** address has a ticket. */
async function address(core: Core, call: Call): Promise<string> {
  const { collection, since, ...rest } = call.query ?? {}
  const given = await ticket(core, call, { collection, since })
  const { query, bindVars } = (call.body ?? {}) as { query?: string, bindVars?: object }
  const { consistency } = core.settings
  const parameters = since === undefined ? { ...rest, query, bindVars: bindVars && JSON.stringify(bindVars) } : { ...rest, collection, since: given.since, opening: true }
  return core.url(call.at!, { path: call.path, query: { ...parameters, consistency, heartbeat: true, ticket: given.ticket } }, '_ws').replace(/^http/, 'ws')
}

/** ticket asks for one. The answer comes when the location has what the session has seen, so the socket begins no earlier. */
export async function ticket(core: Core, call: Call, query: Query = {}): Promise<{ ticket: string, since: string }> {
  const ask: Call = { method: 'POST', path: '/changes/ticket', query, repeat: 'read', signal: call.signal }
  try {
    return await core.once(ask, async (response) => response.json() as Promise<{ ticket: string, since: string }>)
  } finally {
    call.at = ask.at
    call.as = ask.as
  }
}
