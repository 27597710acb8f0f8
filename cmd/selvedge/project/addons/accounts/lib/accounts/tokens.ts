import type { Context } from '../../selvedge'

export function randomToken(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(32)), (byte) => byte.toString(16).padStart(2, '0')).join('')
}

/** digest returns the key under which a token is stored, so that a copy of the data signs nobody in. */
export function digest({ secrets }: Context, text: unknown): string {
  return secrets.sign('accounts-key', typeof text === 'string' ? text : '')
}

/** expiryIn returns a value for the field expiresAt. The ttl index hides the document from then on. */
export function expiryIn(seconds: number): number {
  return Math.floor(Date.now() / 1000) + seconds
}
