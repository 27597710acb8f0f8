// Watches a collection, in Node.js or in a page, and records the rows of a live query and the keys that a change feed reports.

/**
 * @param {import('../dist/index.js').Selvedge} db
 * @param {string} collection
 * @param {AbortSignal} [signal]
 */
export async function watching(db, collection, signal) {
  const seen = { rows: /** @type {string[]} */ ([]), keys: new Set(), results: 0, error: '' }
  const failed = (/** @type {any} */ error) => { seen.error = String(error) }
  const begun = new Promise((resolve) => {
    db.changes({ collection, opened: resolve, signal }).subscribe(({ changes }) => { for (const { key } of changes) seen.keys.add(key) }, failed)
  })
  const shown = new Promise((resolve) => {
    db.live(query, { '@collection': collection }, { signal }).subscribe((rows) => {
      seen.rows = /** @type {string[]} */ (rows)
      seen.results++
      resolve(null)
    }, failed)
  })
  await Promise.all([begun, shown])
  return seen
}

export const query = 'FOR d IN @@collection FILTER d.n % 3 != 0 SORT d.n DESC, d._key LIMIT 12 RETURN CONCAT(d._key, " ", d.n)'
