import type { Context, Database } from '../../selvedge'
import type { SignedIn } from './protocol'
import { lifetimeSeconds } from './settings'
import { digest, expiryIn, randomToken } from './tokens'

export interface Account { _key: string; email: string; passwordHash: string; version: string }

export function findAccount(db: Database, email: string): Account | undefined {
  return db.query<Account>('FOR a IN accounts FILTER a.email == @email RETURN a', { email })[0]
}

export function startSession(db: Database, context: Context, { _key: user, email, version }: Account): SignedIn {
  const refreshToken = randomToken()
  db.insert('accountSessions', { _key: digest(context, refreshToken), user, version, expiresAt: expiryIn(lifetimeSeconds.session) })
  return { user, email, refreshToken }
}

/**
 * requireSession returns the account of a session. A reset cannot remove the sessions that a cut-off location has started with the
 * old password, so the version decides.
 */
export function requireSession(db: Database, context: Context, refreshToken: unknown): Account {
  const session = db.get('accountSessions', digest(context, refreshToken))
  const account = session && db.get('accounts', session.user)
  if (!session || !account || account.version !== session.version) {
    throw new FunctionError('You are signed out. Sign in again.', { status: 401, code: 'signed-out' })
  }
  return account
}

/** endAccess ends the tickets, sessions and links of an account. Call it in the transaction that changes or removes the account. */
export function endAccess(db: Database, { tickets }: Context, { _key: user, email }: Account) {
  tickets.revoke(user)
  db.query('FOR s IN accountSessions FILTER s.user == @user REMOVE s IN accountSessions', { user })
  db.query('FOR l IN accountLinks FILTER l.email == @email REMOVE l IN accountLinks', { email })
}
