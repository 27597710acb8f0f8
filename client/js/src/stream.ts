import { unless, write } from './collection.js'
import { consume, type ConsumeOptions, type Extend, insist, type Subscription } from './consume.js'
import { type Call, type Core, path } from './core.js'
import { Follower } from './follower.js'
import type { Message, PublishOptions } from './message.js'
import type { Operation } from './operation.js'
import { Room, type RoomEvents } from './room.js'
import type { Placement } from './regions.js'

/** ChangeEvent is a message of the stream `NAME:events`, to which a collection with `events` publishes each change of a document. */
export interface ChangeEvent<T> {
  type: 'insert' | 'update' | 'remove' | 'expire'
  key: string
  before?: T & { _key: string }
  after?: T & { _key: string }
}

/** Stream holds messages in order, until their retention is over and every subscription has handled them. */
export class Stream<T = unknown> {
  private readonly stream: string

  /** @internal */
  constructor(private readonly core: Core, readonly collectionName: string) {
    this.stream = path('streams', collectionName)
  }

  /**
   * create creates the stream. It returns false if the stream existed. `retention` is a duration such as `12h` or `7d`. With `compact` the
   * last message of each key is kept beyond it.
   */
  async create({ retention, local = false, compact, placement }: { retention?: string, local?: boolean, compact?: boolean, placement?: Placement } = {}): Promise<boolean> {
    const call: Call = { method: 'POST', path: this.stream, query: { retention, compact, global: !local }, body: placement && { placement }, repeat: 'safe' }
    return unless(this.core.create(call, placement), [1207], false)
  }

  async drop(): Promise<void> {
    await this.core.call({ method: 'DELETE', path: this.stream })
  }

  /** publish publishes a message and returns its id. */
  async publish(value: T, options?: PublishOptions): Promise<string> {
    return (await this.publishMany([{ ...options, value }]))[0]!
  }

  /** publishMany publishes messages in one transaction. */
  async publishMany(messages: (PublishOptions & { value: T })[]): Promise<string[]> {
    return (await this.core.call<{ result: string[] }>({ method: 'POST', path: `${this.stream}/messages`, body: messages, repeat: 'keyed' })).result
  }

  /** messages yields all messages after a position, and then new ones as they arrive. `after` is as for a subscription. */
  messages({ after = 'latest', signal }: { after?: string, signal?: AbortSignal } = {}): Follower<Message<T>> {
    const { core, stream } = this
    return new Follower(async function* (until, connected) {
      let wait = 0 // the first answer comes immediately, which confirms the connection
      for (let place = after; !until.aborted;) {
        const call = (): Call => ({ method: 'GET', path: `${stream}/messages`, query: { after: place, wait }, long: true, signal: until })
        const answer = await insist(() => core.call<{ result: Message<T>[], next: string }>(call()), until, () => {
          wait = 0
          connected(false)
        })
        if (!answer) return
        wait = 20
        connected(true)
        yield* answer.result
        place = answer.next
      }
    }, signal)
  }

  /**
   * consume hands the messages of a subscription to `handle`, one after another. It acknowledges each when the function returns, and has it
   * delivered again when the function throws: later each time, and in the end to the dead-letter stream if there are `attempts`. It declares
   * the subscription, and runs until the signal ends it or the server refuses.
   *
   * A subscription belongs to one location, so its consumer waits for that location when it is away. With the `scope` `global` it goes on at another
   * one.
   */
  async consume(subscription: string, handle: (message: Message<T>, extend: Extend) => unknown, options: ConsumeOptions<T> = {}): Promise<void> {
    return consume(this.core, this.subscription(subscription), handle, true, options)
  }

  /**
   * consumeOnce is consume for effects that must not repeat: the operations that `handle` returns are committed in the transaction that
   * acknowledges the message. If that fails, nothing is written, and the message is delivered again.
   */
  async consumeOnce(subscription: string, handle: (message: Message<T>, extend: Extend) => Operation[] | Promise<Operation[]>, options: ConsumeOptions<T> = {}): Promise<void> {
    return consume<T>(this.core, this.subscription(subscription), async (message, extend, lease, at) => {
      const done: Operation = { op: 'ack', stream: this.collectionName, subscription, lease, ids: [message.id] }
      await at.call(write('POST', '/batch/atomic', { operations: [...await handle(message, extend), done] }))
    }, false, options)
  }

  /**
   * room enters a room of the stream, for presence and messages that are not stored. Others see the data.
   *
   *     const room = db.stream('boards').room('plans', { name: 'Kim' }, { guests: show })
   */
  room<G = unknown, M = unknown>(name: string, data?: G, events: RoomEvents<G, M> = {}): Room<G, M> {
    return new Room(this.core, this.stream + path('rooms', name), data, events)
  }

  private subscription(name: string): Subscription {
    return { stream: this.stream, name, place: this.place(name) }
  }

  private place(subscription: string): string {
    return this.stream + path('subscriptions', subscription)
  }
}
