import type { Context, Database } from '../selvedge'

const batchSize = 500

// forgetAddresses runs every night. A timer continues after a full batch, so that each transaction stays small.
export default function (_event: unknown, db: Database, { timers }: Context) {
  const { length } = db.query(`
    FOR o IN orders
      FILTER o.state == 'delivered' AND o.address != null
      LIMIT @batchSize
      UPDATE o WITH { address: null } IN orders
      RETURN 1`, { batchSize })
  if (length > 0) console.log(`addresses forgotten: ${length}`)
  if (length === batchSize) timers.after(0, null)
}
