// The order of the columns of an imported file. Documents store their members sorted by name, so the browser remembers
// the order for its session.

const KEPT = 'selvedge.columns'
const MAX_COLLECTIONS = 50 // collections

/** @returns {[string, string[]][]} collections with their columns, the latest last */
function kept() {
  try {
    return JSON.parse(sessionStorage.getItem(KEPT) ?? '[]')
  } catch {
    return [] // the storage is unavailable, or has another format
  }
}

/** @param {{name: string, context: {fabric: string}}} host */
const idOf = ({ name, context }) => `${context.fabric}/${name}`

/** @param {{name: string, context: {fabric: string}}} host @param {string[]} names */
export function rememberOrder(host, names) {
  const id = idOf(host)
  try {
    sessionStorage.setItem(KEPT, JSON.stringify([...kept().filter(([other]) => other !== id), [id, names.slice(0, 200)]].slice(-MAX_COLLECTIONS)))
  } catch { /* without storage columns stand by name */ }
}

/** Names in the order of the file, the others behind. @param {{name: string, context: {fabric: string}}} host @param {string[]} names */
export function inFileOrder(host, names) {
  const order = kept().find(([id]) => id === idOf(host))?.[1] ?? []
  return [...order.filter(name => names.includes(name)), ...names.filter(name => !order.includes(name))]
}
