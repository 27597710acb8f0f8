import type { Call, Core } from './core.js'
import { SelvedgeError } from './errors.js'
import { type Connection, type Event, follow, texts, ticket } from './events.js'
import { changesOf } from './follower.js'
import { toJSON } from './json.js'

/** Guest is a participant in a room, with the data that it shares. */
export interface Guest<G = unknown> {
  id: string
  data: G
}

/** RoomEvents are the callbacks for the events of a room. */
export interface RoomEvents<G, M> {
  /** Called with all guests, including this client, on entering and whenever they change. */
  guests?: (guests: Guest<G>[]) => void
  /** A message of another guest, or of a server: then `from` is undefined. */
  message?: (message: M, from: Guest<G> | undefined) => void
  connected?: (connected: boolean) => void
  /** Called if the room cannot be entered or re-entered. If left out, the error is an unhandled rejection. */
  failed?: (error: unknown) => void
}

interface Told<G, M> {
  id?: string, guests?: Guest<G>[], joined?: Guest<G>, changed?: Guest<G>, left?: Guest<G>, from?: string, message?: M
}

const maxEarly = 100 // messages that are sent before the room is entered
const maxDataBytes = 4 << 10
const maxMessageBytes = 64 << 10
const noRight = 1008 // the code with which the server closes when a right is missing, or the token has expired

/** Room is a place where clients see each other and exchange messages that are not stored. It is entered again after an interruption. */
export class Room<G = unknown, M = unknown> {
  /** The guests of the room, as far as this client knows. */
  guests: Guest<G>[] = []
  /** This client's id among the guests. It changes after an interruption. */
  id = ''
  private socket: WebSocket | undefined
  private early: string[] | undefined = []
  private refused = false // the last socket did not open
  private readonly control = new AbortController()

  /** @internal */
  constructor(private readonly core: Core, private readonly path: string, private data: G | undefined, private readonly on: RoomEvents<G, M>) {
    if (!('WebSocket' in globalThis)) throw new SelvedgeError('a room needs WebSocket, which this runtime lacks')
    text(data, maxDataBytes)
    this.stay().catch((error: unknown) => {
      if (!on.failed) throw error // as an unhandled rejection, so that it is seen
      on.failed(error)
    })
  }

  /** send sends a message to all others. Without a connection it is lost, and the result is false. */
  send(message: M): boolean {
    return this.tell(text({ message }, maxMessageBytes))
  }

  /** change replaces what others see of this guest. */
  change(data: G): void {
    text(data, maxDataBytes)
    this.data = data
    if (!this.socket) return // the data is sent on entering
    this.tell(text({ data }))
    this.update(this.guests.map((guest) => (guest.id === this.id ? { ...guest, data } : guest)))
  }

  leave(): void {
    this.control.abort()
  }

  private tell(frame: string): boolean {
    if (this.socket?.readyState === 1) {
      this.socket.send(frame)
      return true
    }
    return this.early !== undefined && this.early.length < maxEarly && this.early.push(frame) > 0
  }

  private update(guests: Guest<G>[]): void {
    this.guests = guests
    this.on.guests?.(guests)
  }

  private async stay(): Promise<void> {
    const { signal } = this.control
    const call = (): Call => ({ method: 'GET', path: this.path })
    for await (const { data } of follow(this.core, call, signal, changesOf(signal, this.on.connected), this.enter.bind(this))) this.hear(data as Told<G, M>)
  }

  private async* enter(core: Core, call: Call, connection: Connection): AsyncGenerator<Event> {
    // A browser does not reveal why a socket was refused. This request does, except when the data needs the right to write; data that is
    // sent later is refused with a reason.
    if (this.refused) await core.once(call, async (response) => response.text())
    const { ticket: given } = await ticket(core, call)
    const data = this.refused ? '' : text(this.data)
    const socket = new WebSocket(core.url(call.at!, { path: `${this.path}/enter`, query: { data, heartbeat: true, ticket: given } }).replace(/^http/, 'ws'))
    let end: CloseEvent | undefined
    socket.addEventListener('close', (event) => { end = event })
    this.refused = true
    try {
      for await (const frame of texts(socket, connection)) {
        if (this.refused) this.entered(socket, data)
        yield { id: undefined, data: JSON.parse(frame) as unknown }
      }
    } finally {
      this.socket = undefined
    }
    if (end?.code === noRight) throw new SelvedgeError(end.reason, 401)
  }

  /** entered sends the messages that were queued. */
  private entered(socket: WebSocket, data: string): void {
    this.refused = false
    this.socket = socket
    if (text(this.data) !== data) this.tell(text({ data: this.data }))
    const { early = [] } = this
    this.early = undefined
    early.forEach((frame) => this.tell(frame))
  }

  private hear({ id, guests, joined, changed, left, from, message }: Told<G, M>): void {
    if (id) this.id = id
    if (guests) this.update(guests)
    else if (joined) this.update([...this.guests, joined])
    else if (changed) this.update(this.guests.map((guest) => (guest.id === changed.id ? changed : guest)))
    else if (left) this.update(this.guests.filter((guest) => guest.id !== left.id))
    else if (message !== undefined) this.on.message?.(message, this.guests.find((guest) => guest.id === from))
  }
}

/** text encodes a value as JSON, and refuses one that exceeds the server's limit. */
function text(value: unknown, most = Infinity): string {
  const json = toJSON(value)
  const length = new TextEncoder().encode(json).length
  if (length > most) throw new SelvedgeError(`${length} bytes are too many for a room: at most ${most}`, 413)
  return json
}
