import { passwordLength } from './settings'

// It admits no list of addresses and no display name, which a mail provider would deliver to somebody else.
const emailPattern = /^[\p{L}\p{M}\p{N}.#$&'*+/=?^_`{|}~-]+@[\p{L}\p{M}\p{N}-]+(\.[\p{L}\p{M}\p{N}-]+)+$/u

/** parseEmail returns the one spelling under which an address is stored and mailed. */
export function parseEmail(typed: unknown): string {
  const email = typeof typed === 'string' ? typed.trim().toLowerCase().normalize() : ''
  if (email.length > 254 || !emailPattern.test(email)) {
    throw new FunctionError('Enter an email address, such as ada@example.org.', { status: 400, code: 'bad-email' })
  }
  return email
}

/** parsePassword normalizes a password, because keyboards encode the same accent differently. */
export function parsePassword(typed: unknown): string {
  return typeof typed === 'string' ? typed.normalize() : ''
}

export function parseNewPassword(typed: unknown): string {
  const password = parsePassword(typed)
  const { min, max } = passwordLength
  if (password.length > 2 * max || [...password].length < min || [...password].length > max) {
    throw new FunctionError(`Choose a password of ${min} to ${max} characters.`, { status: 400, code: 'bad-password' })
  }
  return password
}
