import { ErrorResponse, UserManager, WebStorageStateStore } from 'oidc-client-ts'

// config.json is the publicConfig of selvedge.yaml.
const config = await (await fetch('/config.json')).json()
const home = `${location.origin}/`
const userStore = new WebStorageStateStore({ store: localStorage }) // a courier cannot sign in again without a network
const users = new UserManager({ redirect_uri: home, post_logout_redirect_uri: home, automaticSilentRenew: false, userStore, ...config })

// Tabs share the sign-in. A page belongs to one user, and must not send that user's queue with the token of the next.
let login = (await users.getUser())?.profile.sub
addEventListener('storage', async () => {
  if ((await users.getUser())?.profile.sub !== login) location.reload()
})

export const signIn = () => users.signinRedirect({ state: location.href })

/** signOut calls `cleanUp` once it has reached the provider. */
export async function signOut(cleanUp: () => unknown) {
  const endpoint = await users.metadataService.getEndSessionEndpoint()
  await cleanUp()
  if (endpoint) return users.signoutRedirect()
  await users.removeUser()
  location.assign(home)
}

/** currentUser completes a sign-in if the provider has just redirected here, and restores the address at which it began. */
export async function currentUser() {
  const { href, searchParams } = new URL(location.href)
  if (!searchParams.has('state') || !(searchParams.has('code') || searchParams.has('error'))) return users.getUser()
  history.replaceState(null, '', home) // a code works only once, so a reload must not repeat it
  const user = await users.signinRedirectCallback(href)
  history.replaceState(null, '', user.state as string)
  login = user.profile.sub
  return user
}

/** tokenSource returns the token function of one client, which calls it again only when the database has refused the last token. */
export function tokenSource() {
  let last: string | undefined
  // A refresh token may work only once, so clients and tabs take turns.
  return async () => last = await navigator.locks.request('token', () => accessToken(last))
}

async function accessToken(refused?: string) {
  let user = await users.getUser()
  if (user && (user.expired || user.access_token === refused)) user = user.refresh_token ? await renew() : null
  if (!user || user.profile.sub !== login) {
    if (!user) await users.removeUser()
    location.reload()
    throw new Error('Sign in again.')
  }
  return user.access_token
}

/** renew returns null if the provider has ended the session. A failure of the network signs nobody out. */
async function renew() {
  try {
    return await users.signinSilent()
  } catch (error) {
    if (error instanceof ErrorResponse) return null
    throw error
  }
}
