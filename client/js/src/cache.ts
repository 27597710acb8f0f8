import { planOf } from './listplan.js'
import { overlay, type QueueEntry } from './overlay.js'
import type { Statement } from './query.js'
import type { Changes, Store } from './store.js'

const maxResults = 200

/** CachedResult is the last result of a live query. */
export interface CachedResult {
  rows: unknown[]
  /** The rows include the queue's entries up to this one. */
  through: number
  readAt: number
  /** What `optimistic` has made of the rows. Its functions cannot be stored. */
  predicted?: { rows: unknown[], through: number }
}

/** Index lists the results, the least recently stored first. */
type Index = { key: string, size: number, predictedThrough: number }[]

export const cacheKey = ({ query, bindVars }: Statement, region?: string): string => JSON.stringify({ query, bindVars, region })

/** ResultCache keeps results within a size. Its callers hold the journal's lock. */
export class ResultCache {
  constructor(private readonly store: Store, private readonly maxSize: number) {}

  async get(key: string): Promise<CachedResult | undefined> {
    const [json] = await this.store.get<string>([key])
    return json ? JSON.parse(json) as CachedResult : undefined
  }

  /** put stores or deletes a result. It keeps another tab's result instead, if that predicts entries after `settled`. */
  async put(key: string, result: CachedResult | undefined, settled = Infinity): Promise<void> {
    const before = await this.index()
    const predictedThrough = result?.predicted?.through ?? 0
    if (before.some((item) => item.key === key && item.predictedThrough > Math.max(settled, predictedThrough))) return
    const index = before.filter((item) => item.key !== key)
    const json = result && JSON.stringify(result)
    const size = key.length + (json?.length ?? Infinity)
    const fits = json !== undefined && size <= this.maxSize
    const changes: Changes = [[key, fits ? json : undefined]]
    if (fits) index.push({ key, size, predictedThrough })
    for (let total = index.reduce((sum, item) => sum + item.size, 0); total > this.maxSize || index.length > maxResults;) {
      const oldest = index.shift()!
      total -= oldest.size
      changes.push([oldest.key, undefined])
    }
    await this.store.set([...changes, ['results', index]])
  }

  /** absorb applies confirmed entries to the results that lack them, so that the journal can delete those entries. */
  async absorb(entries: QueueEntry[], through: number): Promise<void> {
    for (const { key } of await this.index()) {
      const result = await this.get(key)
      if (!result || result.through >= through) continue
      const statement = JSON.parse(key) as Statement & { region?: string }
      const end = Math.min(through, result.predicted?.through ?? 0)
      const noneRefused = entries.filter(({ seq }) => seq > result.through && seq <= end).length === end - result.through
      const from = (noneRefused && result.predicted) || result
      const rows = overlay(planOf(statement), from.rows, entries.filter(({ seq }) => seq > from.through), statement.region)
      await this.put(key, { rows, through: Math.max(through, from.through), readAt: result.readAt })
    }
  }

  /** documents returns the rows of all simple lists, the oldest result first, after the entries that they lack. */
  async documents(entries: QueueEntry[]): Promise<unknown[]> {
    const results: CachedResult[] = []
    for (const { key } of await this.index()) {
      const plan = planOf(JSON.parse(key) as Statement)
      const result = plan && await this.get(key)
      if (result) results.push({ ...result, rows: overlay({ ...plan, filters: [Boolean], limit: Infinity }, result.rows, entries.filter(({ seq }) => seq > result.through)) })
    }
    return results.sort((a, b) => a.readAt - b.readAt).flatMap(({ rows }) => rows)
  }

  /** keys lists all that the cache has stored. */
  async keys(): Promise<string[]> {
    return ['results', ...(await this.index()).map(({ key }) => key)]
  }

  private async index(): Promise<Index> {
    return (await this.store.get<Index>(['results']))[0] ?? []
  }
}
