import { requireSession } from '../lib/accounts/sessions'
import { lifetimeSeconds } from '../lib/accounts/settings'
import type { Context, Database } from '../selvedge'

// accountsRefresh exchanges a refresh token for a ticket. It is one transaction, so a reset either refuses the session or revokes
// the ticket. It writes nothing, so no merge can bring back a session that has ended.
export default function (event: { value?: { refreshToken?: string } }, db: Database, context: Context) {
  const account = requireSession(db, context, event.value?.refreshToken)
  return context.tickets.issue({ subject: account._key, roles: ['signedIn'], seconds: lifetimeSeconds.ticket })
}
