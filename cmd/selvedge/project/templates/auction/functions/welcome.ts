import type { Database, Message } from '../selvedge'

// Each new account gets play money. A trigger handles each message once, so nobody gets it twice.
export default function ({ value }: Message<{ type: string; user: string }>, db: Database) {
  if (value.type === 'created') db.increment('wallets', { _key: value.user, credits: 1000 })
}
