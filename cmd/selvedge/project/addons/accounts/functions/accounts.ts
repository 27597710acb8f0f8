import { countAttempt, forgetAttempt, forgetGuesses } from '../lib/accounts/attempts'
import { parseEmail, parseNewPassword, parsePassword } from '../lib/accounts/input'
import type { AccountEvent, AccountRequest, MailRequest, SignedIn } from '../lib/accounts/protocol'
import { endAccess, findAccount, requireSession, startSession, type Account } from '../lib/accounts/sessions'
import { digest } from '../lib/accounts/tokens'
import type { Context, Database } from '../selvedge'

// accounts is an action, so that a wrong guess stays counted when the call throws. Anybody can call it, with any body.
export default function (event: { value?: AccountRequest }, db: Database, context: Context): SignedIn | null {
  const request = event.value
  switch (request?.action) {
    case 'signUp':
      return requestMail(db, context, { email: parseEmail(request.email), purpose: 'verify' })
    case 'requestReset':
      return requestMail(db, context, { email: parseEmail(request.email), purpose: 'reset' })
    case 'choosePassword':
      return choosePassword(db, context, request.token, parseNewPassword(request.password))
    case 'signIn':
      return withPassword(db, context, parseEmail(request.email), request.password, (account) => startSession(db, context, account))
    case 'signOut':
      return signOut(db, context, request.refreshToken)
    case 'deleteAccount':
      return deleteAccount(db, context, request.refreshToken, request.password)
    default:
      throw new FunctionError('Post JSON with an action, such as signUp or signIn.', { status: 400, code: 'bad-action' })
  }
}

// A sign-up stores no password and reserves nothing. Only the reader of the mail can create the account.
function requestMail(db: Database, context: Context, request: MailRequest) {
  db.transaction(() => {
    countAttempt(db, context, 'mail', request.email)
    db.publish('accountMail', request)
  })
  return null
}

const badLink = () => new FunctionError('This link was used or has expired. Ask for a new one.', { status: 401, code: 'bad-link' })

// A link works only while the account is as it was when the link was made: missing, or in the same version.
function requireLink(db: Database, context: Context, token: string) {
  const link = db.get('accountLinks', digest(context, token))
  const account = link ? findAccount(db, link.email) : undefined
  if (!link || link.version !== (account?.version ?? null)) throw badLink()
  return { email: link.email, user: account?._key }
}

function choosePassword(db: Database, context: Context, token: string, password: string) {
  db.transaction(() => requireLink(db, context, token)) // a wrong link must not cost a hash
  const passwordHash = context.passwords.hash(password)
  const newUser = `user-${crypto.randomUUID()}`
  const version = crypto.randomUUID()
  try {
    return db.transaction(() => {
      const { email, user } = requireLink(db, context, token)
      const account = { _key: user ?? newUser, email, passwordHash, version }
      if (user) {
        db.update('accounts', user, { passwordHash, version })
      } else {
        db.insert('accounts', account)
        db.publish('accountEvents', { type: 'created', user: newUser } satisfies AccountEvent, { key: newUser })
      }
      endAccess(db, context, account)
      forgetGuesses(db, context, email)
      return startSession(db, context, account)
    })
  } catch (error) {
    // Another location has just created the account.
    throw (error as { code?: string }).code === 'unique-violated' ? badLink() : error
  }
}

// withPassword checks a password, and then runs proceed in a transaction in which the password is still the account's.
function withPassword<T>(db: Database, context: Context, email: string, password: unknown, proceed: (account: Account) => T): T {
  const wrongPassword = () => new FunctionError('The address or the password is wrong.', { status: 401, code: 'wrong-password' })
  // The guess counts before it is checked, so that concurrent guesses cannot pass the limit.
  const { attempt, account } = db.transaction(() => ({ attempt: countAttempt(db, context, 'password', email), account: findAccount(db, email) }))
  const matches = context.passwords.verify(parsePassword(password), account?.passwordHash)
  if (!account || !matches) throw wrongPassword()
  return db.transaction(() => {
    if (db.get('accounts', account._key)?.version !== account.version) throw wrongPassword()
    forgetAttempt(db, attempt)
    return proceed(account)
  })
}

// The revocation also ends the tickets of the user's other devices, which refresh theirs.
function signOut(db: Database, context: Context, refreshToken: string) {
  db.transaction(() => {
    context.tickets.revoke(requireSession(db, context, refreshToken)._key)
    db.remove('accountSessions', digest(context, refreshToken))
  })
  return null
}

function deleteAccount(db: Database, context: Context, refreshToken: string, password: string) {
  const { email } = db.transaction(() => requireSession(db, context, refreshToken))
  return withPassword(db, context, email, password, (account) => {
    db.remove('accounts', account._key)
    endAccess(db, context, account)
    db.publish('accountEvents', { type: 'deleted', user: account._key } satisfies AccountEvent, { key: account._key })
    return null
  })
}
