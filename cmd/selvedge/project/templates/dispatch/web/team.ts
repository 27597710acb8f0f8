import { connect, type Selvedge, siteOf } from '@selvedge-db/client'
import { offline } from '@selvedge-db/client/offline'
import type { City } from '../lib/cities'
import type { Functions } from '../selvedge-client'
import { tokenSource } from './auth'

export interface Team extends Membership { db: Selvedge }

/** Membership is what the page stores to start without a network. `login` names the user at the identity provider. */
interface Membership { login: string; user: string; city: City; invitation: string; urls: string[] }

const flushMillis = 2000
const { tenant, fabric } = siteOf(location.href)

// The account calls functions with the token of the identity provider.
const connectAccount = (urls: string | string[]) => connect(urls, { tenant, fabric, token: tokenSource() })
let account = connectAccount(location.origin)

export const joinTeam = (fields: Functions['joinTeam']['event']) => account.functions<Functions>().call('joinTeam', fields)

/** newTicket fails unless the user's team has the given invitation, so that the queue of one team never goes to another. */
async function newTicket(invitation?: string) {
  const membership = await account.functions<Functions>().call('teamTicket')
  if (!membership || (invitation && invitation !== membership.invitation)) throw new Error('You are no longer in this team.')
  return membership.ticket
}

/** fetchApi calls functions/api.ts. A location that may not read the team's region answers 421, and names those that may. */
export async function fetchApi(path: string, signal: AbortSignal) {
  const options = { signal, headers: { Authorization: `Bearer ${await newTicket()}` } }
  const fetchAt = (url: string) => fetch(`${url}${tenant ? `/_tenant/${tenant}` : ''}/_fabric/${fabric}/_api/web/api${path}`, options)
  const response = await (account.url === location.origin ? fetch(path, options) : fetchAt(account.url))
  return response.status === 421 ? fetchAt((await response.json()).urls[0]) : response
}

async function fetchMembership(login: string): Promise<Membership | null> {
  const [team, locations] = await Promise.all([account.functions<Functions>().call('teamTicket'), account.nearest()])
  const urls = [...new Set([location.origin, ...locations.map(({ url }) => url)])]
  return team && { login, user: team.user, city: team.city, invitation: team.invitation, urls }
}

const storageKey = (login: string) => `membership:${login}`
const store = (membership: Membership) => localStorage.setItem(storageKey(membership.login), JSON.stringify(membership))

/** openTeam connects to the user's team, or returns null if there is none. */
export async function openTeam(login: string): Promise<Team | null> {
  const stored: Membership | null = JSON.parse(localStorage.getItem(storageKey(login)) ?? 'null')
  const membership = stored ?? await fetchMembership(login)
  if (!membership) return null
  account = connectAccount(membership.urls)
  const team = { ...membership, db: connectTeam(membership) }
  if (stored) checkMembership(team).catch(() => {}) // the next start checks again
  else store(membership)
  return team
}

async function checkMembership(team: Team) {
  const current = await fetchMembership(team.login)
  if (current?.invitation === team.invitation) return store(current)
  await forgetTeam(team, 'You are no longer in this team.')
  location.reload()
}

function connectTeam({ user, invitation, urls }: Membership) {
  const queue = offline({
    user,
    // The page shows these writes until the location has run the function.
    predict: {
      deliver: ({ order, photo }: { order: string; photo?: string }) => [{ op: 'update', collection: 'orders', key: order, document: { state: 'delivered', photo } }],
      withdrawOrder: ({ order }: { order: string }) => [{ op: 'remove', collection: 'orders', key: order }],
    },
  })
  return connect(urls, { tenant, fabric, token: () => newTicket(invitation), offline: queue })
}

/** forgetTeam removes the team's data from this device. */
export async function forgetTeam({ db, login }: Team, reason = 'You are signing out.') {
  await db.queue!.flush({ signal: AbortSignal.timeout(flushMillis) }).catch(() => {}) // this also waits until the queue is loaded
  const { pending, refused } = db.queue!.status
  if (pending.length + refused.length > 0 && !confirm(`${reason} Discard the changes that are not saved?`)) throw new Error('You are still signed in.')
  await db.queue!.clear()
  localStorage.removeItem(storageKey(login))
}
