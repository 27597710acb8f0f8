import type { Selvedge } from '@selvedge-db/client'
import type { AccountRequest, Purpose, SignedIn } from '../lib/accounts/protocol'

export interface Session {
  /** The id that functions see as `caller.user`, and row rules as `@user`. */
  user: string
  email: string
  /** Pass it to `connect` as `token`. It only ever signs in this user, so connect again when the session changes. */
  token: () => Promise<string>
}

export interface Link { purpose: Purpose; token: string }

type SessionStore = Pick<Storage, 'getItem' | 'setItem' | 'removeItem'>

const storageKey = 'accounts.session'

/** linkOf reads `location.hash` of a page that was opened from a mail. Browsers send no fragment to servers, so it reaches no log. */
export function linkOf(hash: string): Link | null {
  const [, purpose, token] = /#(verify|reset)=([0-9a-f]+)$/.exec(hash) ?? []
  return purpose && token ? { purpose: purpose as Purpose, token } : null
}

function defaultStorage(): SessionStore | null {
  try {
    return localStorage
  } catch {
    return null // a sandboxed page has none, so a reload signs the user out
  }
}

const isSignedOut = (error: unknown) => (error as { code?: string } | null)?.code === 'signed-out'

/** Accounts calls the functions of the accounts, and remembers who is signed in. A refusal has a `message` for the user. */
export class Accounts {
  #db: Selvedge
  #storage: SessionStore | null
  #signedIn: SignedIn | null = null
  #session: Session | null = null
  #listeners = new Set<(session: Session | null) => void>()

  /** `db` needs no credentials. */
  constructor(db: Selvedge, storage = defaultStorage()) {
    this.#db = db
    this.#storage = storage
    this.#load()
    if (storage) globalThis.addEventListener?.('storage', () => this.#load()) // another tab has signed in or out
  }

  get session(): Session | null {
    return this.#session
  }

  /** subscribe calls a listener now and whenever the session changes. It returns a function that stops that. */
  subscribe(listener: (session: Session | null) => void): () => void {
    this.#listeners.add(listener)
    listener(this.#session)
    return () => void this.#listeners.delete(listener)
  }

  /** signUp mails a link, behind which the user chooses a password. */
  async signUp(email: string): Promise<void> {
    await this.#call({ action: 'signUp', email })
  }

  async requestReset(email: string): Promise<void> {
    await this.#call({ action: 'requestReset', email })
  }

  /** choosePassword finishes a sign-up or a reset, and signs the user in. */
  async choosePassword({ token }: Link, password: string): Promise<Session> {
    return this.#store(await this.#call({ action: 'choosePassword', token, password }))!
  }

  async signIn(email: string, password: string): Promise<Session> {
    return this.#store(await this.#call({ action: 'signIn', email, password }))!
  }

  /** signOut forgets the session at once. It rejects if the location could not be told. */
  async signOut(): Promise<void> {
    const refreshToken = this.#signedIn?.refreshToken
    if (!refreshToken) return
    this.#store(null)
    try {
      await this.#call({ action: 'signOut', refreshToken })
    } catch (error) {
      if (!isSignedOut(error)) throw error
    }
  }

  async deleteAccount(password: string): Promise<void> {
    const refreshToken = this.#signedIn?.refreshToken ?? ''
    await this.#call({ action: 'deleteAccount', refreshToken, password })
    this.#forget(refreshToken)
  }

  #call(request: AccountRequest) {
    return this.#db.callPublic<SignedIn | null>('accounts', request)
  }

  async #refresh(refreshToken: string): Promise<string> {
    try {
      return (await this.#db.callPublic<{ ticket: string }>('accountsRefresh', { refreshToken })).ticket
    } catch (error) {
      if (isSignedOut(error)) this.#forget(refreshToken) // an outage signs nobody out
      throw error
    }
  }

  #forget(refreshToken: string) {
    if (this.#signedIn?.refreshToken === refreshToken) this.#store(null)
  }

  #load() {
    try {
      this.#change(JSON.parse(this.#storage?.getItem(storageKey) ?? 'null') as SignedIn | null)
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error
      this.#store(null)
    }
  }

  #store(signedIn: SignedIn | null) {
    if (signedIn) this.#storage?.setItem(storageKey, JSON.stringify(signedIn))
    else this.#storage?.removeItem(storageKey)
    return this.#change(signedIn)
  }

  #change(signedIn: SignedIn | null) {
    if (signedIn?.refreshToken === this.#signedIn?.refreshToken) return this.#session
    const session = signedIn && { user: signedIn.user, email: signedIn.email, token: () => this.#refresh(signedIn.refreshToken) }
    this.#signedIn = signedIn
    this.#session = session
    for (const listener of [...this.#listeners]) listener(session)
    return session
  }
}
