import { parseEmail } from '../lib/accounts/input'
import { sendMail } from '../lib/accounts/mail'
import type { MailRequest } from '../lib/accounts/protocol'
import { findAccount } from '../lib/accounts/sessions'
import { lifetimeSeconds } from '../lib/accounts/settings'
import { digest, expiryIn, randomToken } from '../lib/accounts/tokens'
import type { Context, Database } from '../selvedge'

const wording = {
  verify: { subject: 'Finish signing up', text: 'Open this link to choose your password.' },
  taken: { subject: 'You already have an account', text: 'Sign in with your password, or open this link to choose a new one.' },
  reset: { subject: 'Reset your password', text: 'Open this link to choose a new password.' },
}

// accountsMail runs after the reply to the browser, so neither that reply nor its timing depends on whether the account exists.
// The token is made here, so no stream ever stores it.
export default async function (event: { value: MailRequest }, db: Database, context: Context) {
  const email = parseEmail(event.value.email)
  const account = findAccount(db, email)
  if (!account && event.value.purpose === 'reset') return

  const token = randomToken()
  db.insert('accountLinks', { _key: digest(context, token), email, version: account?.version ?? null, expiresAt: expiryIn(lifetimeSeconds.link) })
  // The address comes from the deployment, never from a request, whose Host header anybody can forge.
  const link = context.secrets.get('account-link').replace('{purpose}', account ? 'reset' : 'verify').replace('{token}', token)
  const { subject, text } = wording[account && event.value.purpose === 'verify' ? 'taken' : event.value.purpose]
  const notice = `It works once, for ${Math.floor(lifetimeSeconds.link / 60)} minutes. If you did not ask for it, ignore this mail.`
  await sendMail(context, { to: email, subject, text: `${text} ${notice}`, link })
}
