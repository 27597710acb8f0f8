import { Locations, usable } from './locations.js'
import { SetRoute, shardOf } from './sets.js'

/** Placement says in which regions the rows of a collection or stream are stored. */
export type Placement = { by: string } | { here: string[] } | { shardBy: string, shards: number, keys?: 'prefixed' | 'any' }

/** Region is a part of a database that only some locations store. */
export interface Region {
  name: string
  locations: string[]
  /** What other locations may do with its data. */
  outside: 'refuse' | 'aggregates' | 'forward'
  /** The addresses of its members, the nearest first. */
  urls: string[]
  /** Whether the location that answered is one of them. */
  member: boolean
  /** The address of the replica set that serves it at that location. */
  setUrl?: string
}

export interface RegionList { result: Region[], placements?: Record<string, Placement> }

type Batch = { operations?: { collection?: string, stream?: string, key?: string, document?: object }[] } | undefined

export const tableLifetimeMs = 60_000

const sorted = (urls: string[] = []): string => String([...urls].sort())

/** regionIn returns the region that a name, a key or an `_id` begins with. */
const regionIn = (text: unknown): string | undefined => (typeof text === 'string' ? /^(?:[\w-]+\/)?([a-z][a-z\d-]*)(?::|$)/.exec(text)?.[1] : undefined)

/** RegionTable says where the rows of one fabric are. */
export class RegionTable {
  expires = Date.now() + tableLifetimeMs
  /** The members of each region that the client's own location does not serve. */
  readonly members = new Map<string | undefined, Locations>()
  /** The replica set of each region at the client's own location. */
  readonly sets = new Map<string | undefined, SetRoute>()
  private readonly placements: Map<string, Placement>

  /** `at` is the location that gave the list. With `direct`, calls also go to the members of regions that allow forwarding. */
  constructor(list: RegionList, at: string, direct: boolean, before?: RegionTable) {
    this.placements = new Map(Object.entries(list.placements ?? {}))
    for (const { name, outside, member, urls, setUrl } of list.result) {
      if (direct && setUrl && setUrl !== at && usable(at, setUrl)) {
        this.sets.set(name, [...this.sets.values()].find(({ url }) => url === setUrl) ?? new SetRoute(at, setUrl))
      }
      const addresses = urls.filter((url) => usable(at, url))
      if (member || addresses.length === 0 || (outside === 'forward' && !direct)) continue
      const known = before?.members.get(name) // it knows which are down, and where writes are in doubt
      this.members.set(name, known && sorted(known.list) === sorted(addresses) ? known : new Locations(addresses))
    }
  }

  /** hashedShard returns the shard of a call whose first row has no shard in its key. A wrong guess costs a hop. */
  async hashedShard({ path, body }: { path: string, body?: unknown }): Promise<string | undefined> {
    const [, route, name = '', ...rest] = path.split('/')
    const placement = this.placements.get(name)
    if (!placement || !('shardBy' in placement)) return undefined
    const key = rest[route === 'document' || route === 'files' ? 0 : 1]
    const row = (key ? { _key: decodeURIComponent(key) } : [body].flat()[0]) as Record<string, unknown> | undefined
    return shardOf(row?.[route === 'streams' ? 'key' : placement.shardBy], placement.shards)
  }

  private regionsOfBatch(batch: Batch): (string | undefined)[] {
    return (batch?.operations ?? []).flatMap(({ collection = '', stream, key, document }) => this.regionsOf(stream
      ? { path: `/streams/${stream}/messages`, body: { key } }
      : { path: `/document/${collection}`, body: { _key: key, ...document } })).filter(Boolean)
  }

  /** regionsOf returns the region of each row that a call names. It is undefined where the server decides, as for the hash of a shard. */
  regionsOf({ path, body }: { path: string, body?: unknown }): (string | undefined)[] {
    const [, route = '', name = '', ...rest] = path.split('/').map((part) => part.replace(/%3A/gi, ':'))
    if (route === 'regions' && rest.length > 0) return [name]
    if (path === '/batch/atomic') return this.regionsOfBatch(body as Batch)
    const placement = this.placements.get(name)
    if (!placement || !(['document', 'files', 'kv', 'why', 'home'].includes(route) || rest[0] === 'messages')) return []
    const key = rest[route === 'kv' || route === 'streams' ? 1 : 0]
    return [key ?? body].flat().map((item) => {
      const row = (typeof item === 'string' ? { _key: item } : item ?? {}) as Record<string, unknown>
      if (route === 'streams') return 'by' in placement ? regionIn(row.key) : undefined
      const ofKey = typeof row._key === 'string' && row._key.includes(':') ? regionIn(row._key) : undefined
      if ('by' in placement) return ofKey ?? regionIn(row[placement.by])
      return 'here' in placement ? placement.here.find((region) => region === ofKey) : ofKey
    })
  }
}

/** RegionTables has the tables of the clients that share `locations`, by fabric. */
export class RegionTables extends Map<string, RegionTable> {
  constructor(readonly locations: Locations) {
    super()
  }
}
