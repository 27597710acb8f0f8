import { type Item, type Meta, unless, write } from './collection.js'
import { type Call, type Core, path } from './core.js'
import { SelvedgeError } from './errors.js'
import type { Placement } from './regions.js'

/** Entry is a key with its value. `expireAt` is in Unix seconds. */
export interface Entry<T> {
  _key: string
  value: T
  expireAt?: number
  groupID?: string
}

/** KeyValues is a key-value collection. */
export class KeyValues<T = unknown> {
  private readonly kv: string

  /** @internal */
  constructor(private readonly core: Core, readonly collectionName: string) {
    this.kv = path('kv', collectionName)
  }

  /** create creates the collection. It returns false if the collection existed. With `expiration`, entries may expire. */
  async create({ expiration = false, placement = undefined as Placement | undefined } = {}): Promise<boolean> {
    const call: Call = { method: 'POST', path: this.kv, query: { expiration }, body: placement && { placement }, repeat: 'safe' }
    return unless(this.core.create(call, placement), [1207], false)
  }

  /** get reads a value; undefined if there is none. */
  async get(key: string): Promise<T | undefined> {
    return unless(this.core.call<Entry<T>>({ method: 'GET', path: `${this.kv}/value${path(key)}` }).then(({ value }) => value), [1202, 101_000], undefined)
  }

  async set(key: string, value: T, { expireAt, groupID }: { expireAt?: number, groupID?: string } = {}): Promise<void> {
    one(await this.setMany([{ _key: key, value, ...(expireAt !== undefined && { expireAt }), ...(groupID !== undefined && { groupID }) }]))
  }

  /** delete removes an entry. It returns false if the entry did not exist. */
  async delete(key: string): Promise<boolean> {
    return unless(this.deleteMany([key]).then(one).then(() => true), [1202, 101_000], false)
  }

  async setMany(entries: Entry<T>[]): Promise<Item<object>[]> {
    return this.core.many(write('PUT', `${this.kv}/value`, entries.map((entry) => ({ expireAt: 0, ...entry }))))
  }

  async deleteMany(keys: string[]): Promise<Item<object>[]> {
    return this.core.many(write('DELETE', `${this.kv}/values`, keys))
  }

  /** entries lists entries by their keys, or those from an offset on, in the order of keys. */
  async entries({ keys, offset = 0, limit = 100, groupID }: { keys?: string[], offset?: number, limit?: number, groupID?: string } = {}): Promise<Entry<T>[]> {
    if (keys?.length === 0 || groupID === '') return [] // the server would list all entries
    const call: Call = { method: 'POST', path: `${this.kv}/values`, query: { offset, limit, groupID }, body: keys ? { keys } : {}, repeat: 'read' }
    return (await this.core.call<{ result: Entry<T>[] }>(call)).result
  }

  /** count counts the entries, or those of a group. */
  async count({ groupID }: { groupID?: string } = {}): Promise<number> {
    if (groupID === '') return 0 // the server would count all entries
    return (await this.core.call<{ count: number }>({ method: 'GET', path: `${this.kv}/count`, query: { groupID } })).count
  }

  /** groups lists the names of the groups in order. */
  async groups({ offset = 0, limit = 100 } = {}): Promise<string[]> {
    return (await this.core.call<{ result: string[] }>({ method: 'GET', path: `${this.kv}/groups`, query: { offset, limit } })).result
  }

  /** renameGroup moves the entries of a group into another. */
  async renameGroup(oldGroupID: string, newGroupID: string): Promise<void> {
    await this.core.call({ method: 'PUT', path: `${this.kv}/groupID`, body: { oldGroupID, newGroupID } })
  }

  /** deleteGroup removes the entries of a group. */
  async deleteGroup(groupID: string): Promise<void> {
    await this.core.call({ method: 'DELETE', path: `${this.kv}/groups`, query: { groupID } })
  }
}

function one(items: Item<object>[]): Meta {
  const [item] = items
  if (item instanceof SelvedgeError) throw item
  return item!
}
