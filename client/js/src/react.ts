import { useEffect, useMemo, useState } from 'react'
import type { Bind, Follower, LiveOptions, QueueStatus, Selvedge, Statement, Stored } from './index.js'

/** Live is what a component shows: `data` is undefined until the first result has come. */
export interface Live<T> {
  data: T | undefined
  error: Error | undefined
  /** Whether there is a connection; undefined until that is known. Without one, `data` is the last result. */
  connected: boolean | undefined
}

const nothing = { data: undefined, error: undefined, connected: undefined }

/** useFollower subscribes while the component is mounted, and again when the follower changes. It keeps the data while the key stays. */
function useFollower<T>(key: string, follower: Follower<T>): Live<T> {
  const [state, setState] = useState<Live<T> & { of?: string }>(nothing)
  useEffect(() => {
    const change = (part: Partial<Live<T>>): void => {
      setState((before) => ({ ...(before.of === key ? before : nothing), ...part, of: key }))
    }
    return follower.subscribe(
      (data) => { change({ data, error: undefined }) },
      (error) => { change({ error: error as Error }) },
      (connected) => { change({ connected }) },
    )
  }, [key, follower])
  return state.of === key ? state : nothing
}

/**
 * useLiveQuery shows the result of a query, and every change of it.
 *
 *     const { data: orders = [] } = useLiveQuery<Order>(db, c8ql`FOR o IN orders FILTER o.state == ${state} RETURN o`)
 */
export function useLiveQuery<T = unknown>(db: Selvedge, query: string | Statement, bind: Bind = {}, options: Pick<LiveOptions, 'every'> = {}): Live<T[]> {
  return useOptimisticQuery<T>(db, query, bind, options)[0]
}

/** useOptimisticQuery returns what `useLiveQuery` does, and the function `optimistic` of that query. */
export function useOptimisticQuery<T = unknown>(
  db: Selvedge, query: string | Statement, bind: Bind = {}, options: Pick<LiveOptions, 'every'> = {},
): [Live<T[]>, Follower<T[]>['optimistic']] {
  const statement = typeof query === 'string' ? { query, bindVars: bind } : query
  const key = JSON.stringify([statement, options])
  const live = useMemo(() => db.live<T>(statement, options), [db, key]) // the key identifies the statement and the options
  return [useFollower(key, live), useMemo(() => live.optimistic.bind(live), [live])]
}

/** useDocument shows a document, and every change of it; null if there is none with that key. */
export function useDocument<T extends object = Record<string, unknown>>(db: Selvedge, collection: string, key: string): Live<Stored<T> | null> {
  const { data, ...state } = useLiveQuery<Stored<T>>(db, 'FOR d IN @@collection FILTER d._key == @key RETURN d', { '@collection': collection, key })
  return { data: data && (data[0] ?? null), ...state }
}

/** usePending shows the pending and refused writes of the offline queue. A client without the option `offline` has none. */
export function usePending({ queue }: Selvedge): QueueStatus & { dismiss: (seq: number) => Promise<void> } {
  const [, setStatus] = useState<QueueStatus>()
  useEffect(() => queue?.subscribe(setStatus), [queue])
  const status = queue?.status
  return useMemo(() => ({ pending: [], refused: [], paused: undefined, ...status, dismiss: async (seq) => queue?.dismiss(seq) }), [queue, status])
}
