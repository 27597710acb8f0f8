import type { Context, Database } from '../../selvedge'
import { attemptLimits } from './settings'
import { digest, expiryIn } from './tokens'

type Kind = keyof typeof attemptLimits

const bucketOf = (context: Context, kind: Kind, email: string) => digest(context, `${kind} ${email}`)

/**
 * countAttempt records an attempt and returns its key, or throws if there were too many. Call it in a transaction.
 * Each attempt is a document of its own, so the attempts at all locations add up.
 */
export function countAttempt(db: Database, context: Context, kind: Kind, email: string): string {
  const { count, seconds } = attemptLimits[kind]
  const bucket = bucketOf(context, kind, email)
  const earlier = db.query('FOR a IN accountAttempts FILTER a.bucket == @bucket LIMIT @count RETURN 1', { bucket, count })
  if (earlier.length >= count) {
    throw new FunctionError(`Too many attempts. Try again in ${Math.ceil(seconds / 60)} minutes.`, { status: 429, code: 'too-many-attempts' })
  }
  return db.insert('accountAttempts', { bucket, expiresAt: expiryIn(seconds) })._key
}

/** forgetAttempt takes back an attempt that has succeeded. */
export function forgetAttempt(db: Database, key: string) {
  db.query('FOR a IN accountAttempts FILTER a._key == @key REMOVE a IN accountAttempts', { key })
}

export function forgetGuesses(db: Database, context: Context, email: string) {
  db.query('FOR a IN accountAttempts FILTER a.bucket == @bucket REMOVE a IN accountAttempts', { bucket: bucketOf(context, 'password', email) })
}
