import { type Call, type Core } from './core.js'
import { SelvedgeError } from './errors.js'
import { backoff, pause } from './locations.js'
import type { Message } from './stream.js'

export interface SubscriptionOptions {
  /**
   * `local` (the default) for a subscription of one location. All locations share a `global` one, so that each message is handled once: where it
   * was published if consumers are connected there, and else at another location that has some.
   */
  scope?: 'local' | 'global'
  /**
   * Who receives a message: `shared` is one of all consumers; `exclusive`, `failover` and `key-shared` keep an order. If left out, a subscription
   * keeps its type, and a new one is `shared`.
   */
  type?: 'shared' | 'exclusive' | 'failover' | 'key-shared'
  /** Deliveries before a message goes to the dead-letter stream; any number if left out. */
  attempts?: number
  /** Milliseconds before the second delivery (1000 if left out), doubling up to a minute. */
  retryDelay?: number
  /** The dead-letter stream; `STREAM-SUBSCRIPTION-DLQ` if left out. */
  deadLetter?: string
  /** Only its creator and administrators of the stream may consume from the subscription. */
  private?: boolean
  /** Where a new subscription begins: `earliest`, `latest` (the default), a time or the id of a message. One that exists goes on where it was. */
  after?: string
}

export interface ConsumeOptions<T = unknown> extends SubscriptionOptions {
  /** The most messages that are received at once (100 if left out). Fewer are when they take long, so that other consumers get some. */
  limit?: number
  /** Seconds that handling a message may take (60 if left out), unless it extends the lease. After that it is delivered again. */
  lease?: number
  /** Is told why a message failed, which is delivered again. If left out, `console.error` is. */
  onError?: (error: unknown, message: Message<T>) => void
  signal?: AbortSignal
}

/** Extend gives the function that handles a message more time: so many seconds from now, as many as the `lease` if left out. */
export type Extend = (seconds?: number) => Promise<void>

/** Handler has a message with its lease, and the location of the subscription. */
type Handler<T> = (message: Message<T>, extend: Extend, lease: string, at: Core) => unknown

const batchTime = 1_000 // that the messages of a pull should take

/** Subscription has the path of a stream, and the name and the path of one of its subscriptions. */
export interface Subscription { stream: string, name: string, place: string }

/** declare creates or changes a subscription, and gives its location and its type. */
async function declare(core: Core, { stream, name, place }: Subscription, options: SubscriptionOptions, signal: AbortSignal): Promise<[Core, string]> {
  let type: string | undefined = options.type
  if (type === undefined) { // without a type, the server makes a new subscription exclusive
    const list: Call = { method: 'GET', path: `${stream}/backlog`, signal }
    const { result } = await core.call<{ result: { name: string, type: string }[] }>(list).catch((error: unknown) => {
      if (error instanceof SelvedgeError && error.status === 403) return { result: [] } // a role can deny the list and allow consuming
      throw error
    })
    type = result.find((one) => one.name === name)?.type ?? 'shared'
    core = core.with({ bound: list.at! })
  }
  const call: Call = { method: 'PUT', path: place, body: { ...options, type }, repeat: 'safe', signal }
  await core.call(call)
  return [core.with({ bound: call.at! }), type]
}

/**
 * consume hands over the messages of a subscription, one after another, until the signal ends it or the server refuses. It
 * acknowledges them, unless `handle` does.
 */
export async function consume<T>(core: Core, subscription: Subscription, handle: Handler<T>, acknowledge: boolean, options: ConsumeOptions<T>): Promise<void> {
  const { place } = subscription
  const { limit = 100, lease = 60, signal = new AbortController().signal, onError = reporter(place), ...more } = options
  const declared = await insist(() => declare(core, subscription, more, signal), signal)
  if (!declared) return
  let at = declared[0]
  const keyed = declared[1] === 'key-shared'
  const { list } = core.locations
  const leave = (): void => { // a global subscription goes on elsewhere
    if (options.scope === 'global') at = core.with({ bound: list[(list.indexOf(at.settings.bound!) + 1) % list.length]! })
  }
  for (let most = 1; !signal.aborted;) {
    const pull: Call = { method: 'POST', path: `${place}/pull`, query: { limit: Math.min(most, limit), lease, wait: 20 }, signal }
    const got = await insist(() => at.call<{ lease: string, result: Message<T>[] }>(pull), signal, leave)
    if (!got || got.result.length === 0) continue
    const began = performance.now()
    const time = (): number => performance.now() - began
    const rest = [...got.result]
    let enough = lease * 500 // milliseconds after which no further message begins
    const extend: Extend = async (seconds = lease) => {
      await at.call({ method: 'POST', path: `${place}/extend`, body: { lease: got.lease, seconds }, repeat: 'safe' })
      enough = time() + seconds * 500
    }
    const answers = new Answers(at, place, got.lease, (error, id) => { onError(error, got.result.find((message) => message.id === id)!) })
    const blocked = new Set<string | undefined>() // keys of which a message has failed: later ones have to wait for it
    try {
      while (rest.length > 0 && !signal.aborted && time() < enough) {
        const message = rest.shift()!
        if (blocked.has(message.key)) {
          answers.add('released', message.id)
          continue
        }
        try {
          await handle(message, extend, got.lease, at)
          if (acknowledge) answers.add('ids', message.id)
        } catch (error) {
          answers.add('failed', message.id)
          if (keyed && message.key) blocked.add(message.key)
          onError(error, message)
        }
      }
    } finally {
      for (const { id } of rest) answers.add('released', id) // not begun, so that they keep their attempts
      await answers.end()
    }
    most = Math.max(1, Math.min(10 * most, Math.floor(got.result.length * batchTime / time())))
  }
}

function reporter(place: string): (error: unknown, message: Message<unknown>) => void {
  return (error, { id, failed = 0 }) => { console.error(`${place}: delivery ${failed + 1} of the message ${id} failed:`, error) }
}

/** Answers tells the server what became of the messages of a lease. While it does, the next ones gather. */
class Answers {
  private next: Record<string, string[]> = {}
  private sending: Promise<void> | undefined

  /** `lost` is told of messages that were handled and are delivered again all the same. */
  constructor(private readonly core: Core, private readonly place: string, private readonly lease: string, private readonly lost: (error: unknown, id: string) => void) {}

  add(kind: 'ids' | 'failed' | 'released', id: string): void {
    (this.next[kind] ??= []).push(id)
    this.sending ??= this.send()
    this.sending.catch(() => undefined) // end throws it
  }

  async end(): Promise<void> {
    await this.sending
  }

  private async send(): Promise<void> {
    await Promise.resolve()
    while (Object.keys(this.next).length > 0) {
      const { ids = [], ...others } = this.next
      this.next = {}
      try {
        await this.core.call({ method: 'POST', path: `${this.place}/ack`, body: { lease: this.lease, ids, ...others }, repeat: 'safe' })
      } catch (error) {
        const id = ids[(error as SelvedgeError).index ?? 0]
        if (id !== undefined) this.lost(error, id)
      }
    }
    this.sending = undefined
  }
}

/** passing throws errors that do not pass by themselves. */
function passing(error: unknown): void {
  if (!(error instanceof SelvedgeError) || ![0, 503, 504].includes(error.status)) throw error
}

/** insist repeats until an answer comes, the server refuses, or the signal ends it: then there is none. `away` is called after each failure. */
export async function insist<T>(ask: () => Promise<T>, signal: AbortSignal, away?: () => void): Promise<T | undefined> {
  for (let attempt = 0; !signal.aborted; attempt++) {
    try {
      return await ask()
    } catch (error) {
      if (signal.aborted) break
      passing(error)
      away?.()
      await pause(backoff(attempt), signal).catch(() => undefined)
    }
  }
  return undefined
}
