import type { Connected, Follower, Update } from './follower.js'
import { internals } from './shared.js'
import type { Prediction, View } from './view.js'

/** Writers has the running predictions of each query. */
export type Writers = Map<object, Prediction[]>

/** ownersOf returns the predictions to which a new entry belongs: the latest of each query that is not waiting for the storage. */
export const ownersOf = (writers: Writers): Prediction[] =>
  [...writers.values()].flatMap((running) => (running.at(-1)!.state === 'starting' ? running : running.filter(({ entries }) => entries.at(-1)?.seq !== 0)).slice(-1))

/** cachedQuery returns a live query whose subscriptions are views. With `single` it yields one document instead of a list. */
export function cachedQuery(newView: (connected: Connected) => View, writers: Writers, signal?: AbortSignal, single = false): Follower<unknown> {
  const views = new Set<View>()
  const query = new internals.Follower<unknown>(async function* (until, connected) {
    const view = newView(connected)
    views.add(view)
    try {
      for await (const rows of view.results(until)) yield single ? rows[0] : rows
    } finally {
      views.delete(view)
    }
  }, signal)

  async function optimistic<R>(update: Update<unknown>, write: () => PromiseLike<R>): Promise<R> {
    const prediction: Prediction = { update: (rows) => (single ? [update(rows[0])].filter(Boolean) : update(rows) as unknown[]), entries: [], state: 'starting' }
    const running = writers.get(query) ?? []
    writers.set(query, running)
    running.push(prediction)
    for (const view of views) {
      view.predictions.add(prediction)
      view.changed()
    }
    try {
      const writing = write()
      prediction.state = 'writing'
      const result = await writing
      prediction.state = 'written'
      return result
    } finally {
      if (prediction.state !== 'written') prediction.state = 'failed'
      running.splice(running.indexOf(prediction), 1)
      if (running.length === 0) writers.delete(query)
      for (const view of views) view.changed()
      await Promise.all([...views].map((view) => view.save()))
    }
  }

  // Only Collection.live maps a live query, and it takes the first row.
  return Object.assign(query, { optimistic, map: () => cachedQuery(newView, writers, signal, true) })
}
