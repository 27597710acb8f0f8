import { type Call, type Core } from './core.js'
import { SelvedgeError, transient } from './errors.js'
import { backoff, pause } from './locations.js'
import type { Message } from './message.js'

export interface SubscriptionOptions {
  /**
   * `local` (the default) for a subscription of one location. All locations share a `global` one, so that each message is handled once: where it
   * was published if consumers are connected there, and else at another location that has some.
   */
  scope?: 'local' | 'global'
  /**
   * How messages are distributed: `shared` gives each to any one consumer; `exclusive`, `failover` and `key-shared` preserve order. If left out,
   * an existing subscription keeps its type, and a new one is `shared`.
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
  /**
   * Where a new subscription begins: `earliest`, `latest` (the default), a time or the id of a message. An existing one continues from its
   * position.
   */
  after?: string
}

export interface ConsumeOptions<T = unknown> extends SubscriptionOptions {
  /**
   * The maximum number of messages per pull (100 if left out). The client pulls fewer when handling is slow, so that other consumers
   * get some.
   */
  limit?: number
  /** Seconds that handling a message may take (60 if left out), unless it extends the lease. After that it is delivered again. */
  lease?: number
  /** Called with the error of a failed message, which is then delivered again. The default is `console.error`. */
  onError?: (error: unknown, message: Message<T>) => void
  signal?: AbortSignal
}

/** Extend extends the lease of the current message to this many seconds from now, by default the option `lease`. */
export type Extend = (seconds?: number) => Promise<void>

/** Handler gets a message, its lease, and the location of the subscription. */
type Handler<T> = (message: Message<T>, extend: Extend, lease: string, at: Core) => unknown

const batchTime = 1_000 // target duration for handling the messages of one pull

/** Subscription has the path of a stream, and the name and the path of one of its subscriptions. */
export interface Subscription { stream: string, name: string, place: string }

/** declare creates or changes a subscription, and returns its location and its type. */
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
 * consume passes the messages of a subscription to `handle`, one at a time, until the signal aborts or the server
 * refuses. It acknowledges them, unless `handle` does.
 */
export async function consume<T>(core: Core, subscription: Subscription, handle: Handler<T>, acknowledge: boolean, options: ConsumeOptions<T>): Promise<void> {
  const { place } = subscription
  const { limit = 100, lease = 60, signal = new AbortController().signal, onError = reporter(place), ...more } = options
  let member = core
  const declared = await insist(async () => {
    member = await core.route({ method: 'PUT', path: place, signal })
    // Every run must find a subscription of one location at the same location. Another one would have its own position.
    const bound = member === core ? core.settings.bound ?? core.locations.list[0] : [...member.locations.list].sort()[0]
    return declare(options.scope === 'global' ? member : member.with({ bound }), subscription, more, signal)
  }, signal)
  if (!declared) return
  let at = declared[0]
  const keyed = declared[1] === 'key-shared'
  const { list } = member.locations
  const leave = (): void => { // a global subscription continues at another location
    if (options.scope === 'global') at = core.with({ bound: list[(list.indexOf(at.settings.bound!) + 1) % list.length]! })
  }
  for (let most = 1; !signal.aborted;) {
    const pull = (): Call => ({ method: 'POST', path: `${place}/pull`, query: { limit: Math.min(most, limit), lease, wait: 20 }, signal })
    const got = await insist(() => at.call<{ lease: string, result: Message<T>[] }>(pull()), signal, leave)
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

/**
 * Answers reports the outcomes of a lease's messages to the server. Outcomes that arrive during a request are batched
 * for the next.
 */
class Answers {
  private next: Record<string, string[]> = {}
  private sending: Promise<void> | undefined

  /** `lost` is called for messages that were handled but will be delivered again. */
  constructor(private readonly core: Core, private readonly place: string, private readonly lease: string, private readonly lost: (error: unknown, id: string) => void) {}

  add(kind: 'ids' | 'failed' | 'released', id: string): void {
    (this.next[kind] ??= []).push(id)
    this.sending ??= this.send()
    this.sending.catch(() => undefined) // end() throws the error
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

/** rethrowPermanent throws an error unless it is transient. */
function rethrowPermanent(error: unknown): void {
  if (!(error instanceof SelvedgeError) || !transient(error)) throw error
}

/**
 * insist retries until it gets an answer or the server refuses. It returns undefined if the signal aborts. `away` is called after each failure.
 */
export async function insist<T>(ask: () => Promise<T>, signal: AbortSignal, away?: () => void): Promise<T | undefined> {
  for (let attempt = 0; !signal.aborted; attempt++) {
    try {
      return await ask()
    } catch (error) {
      if (signal.aborted) break
      rethrowPermanent(error)
      away?.()
      await pause(backoff(attempt), signal).catch(() => undefined)
    }
  }
  return undefined
}
