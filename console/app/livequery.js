// A query whose result follows the data, as it changes at any location.

import { ofReply } from './errors.js'

/**
 * Follows a query until the signal aborts. body is the text of the request. onRows gets all rows and those that changed, or null
 * after a new connection, when all are new. Unchanged rows keep their object identity. onState and onError are those of api.stream,
 * which reconnects by itself and reports only permanent errors. read parses JSON. every is how often the query runs, in seconds, even
 * when the data has not changed.
 * @param {any} api
 * @param {any} body
 * @param {{signal: AbortSignal, onRows: (rows: any[], fresh: Set<any> | null) => void, onState?: (state: string) => void, onError: (error: any) => void, every?: number, read?: (text: string) => any}} how
 */
export function liveQuery(api, body, { signal, onRows, onState = () => {}, onError, every, read = JSON.parse }) {
  let rows = []
  return api.stream('/live', {
    method: 'POST', query: { every }, body, signal, onState, onError,
    onEvent(name, data) {
      if (data === '') return
      const message = read(data)
      if (name === 'error') throw ofReply({ status: message.code, headers: new Headers() }, data)
      if (message.result) {
        rows = message.result
        onRows(rows, null)
        return
      }
      rows = rows.slice()
      const fresh = new Set()
      for (const { at, remove, insert } of message.changes) {
        rows.splice(at, remove, ...insert)
        insert.forEach((row) => fresh.add(row))
      }
      onRows(rows, fresh)
    },
  })
}
