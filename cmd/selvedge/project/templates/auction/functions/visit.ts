import type { Context, Database } from '../selvedge'

// Anybody may watch the auctions without an account.
export default function (_event: unknown, _db: Database, { tickets }: Context) {
  return tickets.issue({ subject: `visitor-${crypto.randomUUID()}`, roles: ['visitor'], seconds: 3600 })
}
