import { withoutToken } from './errors.js'

/** Credentials identify the caller. If several are given, the first in this order is used. */
export interface Credentials {
  /** `TENANT.KEYID.SECRET`. Never put it into a public page. */
  apiKey?: string
  /** A token or ticket, or a function that gets a fresh one: it is called before the first request, and whenever a token has expired. */
  token?: string | (() => string | Promise<string>)
  user?: string
  password?: string
}

/** Authorization keeps the header of the credentials. */
export class Authorization {
  private fresh: Promise<string> | undefined
  private last: string | undefined // the value of fresh, once it has resolved

  constructor(private readonly given: Credentials) {}

  async header(): Promise<string | undefined> {
    const { apiKey, token, user, password } = this.given
    if (apiKey) return `apikey ${apiKey}`
    if (typeof token === 'function') {
      this.fresh ??= Promise.resolve().then(token).then((text) => this.last = `bearer ${text}`)
      try {
        return await this.fresh
      } catch (cause) {
        this.fresh = undefined
        throw withoutToken(cause)
      }
    }
    if (token) return `bearer ${token}`
    return user ? `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password ?? ''}`)))}` : undefined
  }

  /** expired forgets the token that was refused, and reports whether a new one can be fetched. */
  expired(refused: string | undefined): boolean {
    if (refused && refused === this.last) this.fresh = this.last = undefined
    return this.renewable
  }

  get renewable(): boolean {
    return typeof this.given.token === 'function' && !this.given.apiKey
  }
}
