// The types that the functions and the browser share.

export type Purpose = 'verify' | 'reset'

/** The body of a request to the function accounts. */
export type AccountRequest =
  | { action: 'signUp' | 'requestReset'; email: string }
  | { action: 'choosePassword'; token: string; password: string }
  | { action: 'signIn'; email: string; password: string }
  | { action: 'signOut'; refreshToken: string }
  | { action: 'deleteAccount'; refreshToken: string; password: string }

/** The reply to signIn and choosePassword. The function accountsRefresh exchanges the token for tickets. */
export interface SignedIn { user: string; email: string; refreshToken: string }

/** A message of the stream accountMail. */
export interface MailRequest { email: string; purpose: Purpose }

/** A message of the stream accountEvents. */
export interface AccountEvent { type: 'created' | 'deleted'; user: string }
