// Applies the changed rows of a live query to an existing table, and keeps its scroll position, its selection and the
// unchanged rows.

import { light } from '../../app/light.js'

const less = matchMedia('(prefers-reduced-motion: reduce)')

/** grid is the inner table of app/table.js, number makes one of its rows. */
export function renew(grid, run, number, context) {
  const before = grid.rows
  grid.rows = run.rows.map(number)
  for (const [n, node] of grid.shown) {
    if (before[n]?.row === grid.rows[n]?.row) continue
    node.remove()
    grid.shown.delete(n)
  }
  grid.changed()
  if (run.fresh.size === 0 || less.matches) return
  for (const [n, node] of grid.shown) if (run.fresh.has(grid.rows[n].row)) light(node, context, context.location)
}
