// What a fabric knows of the people who use its application: how they sign in, and whose sessions were ended. They have no user records.

import { aborted } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { failure } from '../../app/states.js'
import { count, plural, time, visible } from '../../app/text.js'
import { badge, code, codes, itemList, loaded, section } from './sections.js'

/** @typedef {{count: number, latest: {at: string}[]}} Revocations */

const limitUnits = { requestsPerSecond: 'requests a second', queryMillisPerSecond: 'ms of queries a second', streams: 'open feeds and connections' }

/** @param {any} context @param {AbortSignal} signal @returns {HTMLElement} */
export function endUsers(context, signal) {
  const revocations = h('div')
  const listRevocations = () => replace(revocations, loaded(context, '/ticket/revocations', signal, ({ result }) => revocationList(result)))
  listRevocations()
  return h('div', { class: 'col' },
    h('p', { class: 'muted' }, 'End users carry a token or a ticket, so the database keeps no list of them or of their sessions. ',
      h('a', { href: '/docs/auth/end-users', target: '_blank' }, 'How they sign in')),
    h('div', { class: 'compute-panes' },
      h('div', { class: 'col' },
        section('Issuers', 'The identity providers whose tokens the fabric trusts.', loaded(context, '/issuers', signal, ({ result }) => itemList(result, issuerItem))),
        section('Tickets', 'The functions that sign users in, and the roles that they can give.',
          loaded(context, '/functions', signal, ({ result }) => itemList(result.filter((one) => one.tickets?.length > 0), (one) => ticketItem(context, one)))),
        section('Limits', 'What each end user may use at each location.', loaded(context, '/subject-limits', signal, ({ result }) => limitList(result)))),
      h('div', { class: 'col' },
        section('Sign a user out', 'Ends the tickets, tokens and connections that the user has now. The name is what row rules see as @user. The user can sign in again. A session that your functions keep, as the module of accounts does, gets a new ticket until you remove it from their collection.', signOutForm(context, signal, listRevocations)),
        section('Revocations', 'Each is kept for 31 days, without the name of the user.', revocations))))
}

/** @param {{name: string, issuer: string, audience: string, provider?: string, roles?: string[], roleClaims?: Record<string, Record<string, string[]>>, warnings?: string[]}} issuer */
function issuerItem({ name, issuer, audience, provider, roles = [], roleClaims = {}, warnings }) {
  const given = [...new Set([...roles, ...Object.values(roleClaims).flatMap((byValue) => Object.values(byValue).flat())])]
  return [
    h('strong', {}, visible(name)), ' ', provider ? badge(provider) : null,
    h('p', {}, code(issuer)),
    h('p', { class: 'muted' }, 'Audience ', code(audience), given.length > 0 ? ['. Can give the roles ', codes(given)] : null, '.'),
    warnings?.map((text) => h('p', { class: 'compute-note' }, 'Warning: ', text.split('`').map((part, i) => (i % 2 ? code(part) : visible(part))))),
  ]
}

/** @param {any} context @param {{name: string, public?: boolean, tickets: string[]}} deployment */
function ticketItem(context, deployment) {
  return [
    h('a', { href: context.href('compute', ['functions', deployment.name]) }, h('bdi', {}, visible(deployment.name))), ' ',
    deployment.public ? badge('public', 'warn') : badge('private'), h('span', { class: 'muted' }, ' can give '), codes(deployment.tickets),
  ]
}

/** @param {Record<string, number>} limits 0 is no limit */
function limitList(limits) {
  return itemList(Object.entries(limitUnits).filter(([name]) => limits[name] > 0), ([name, unit]) => `${count(limits[name])} ${unit}`)
}

/** @param {Revocations} revocations */
function revocationList({ count: users, latest }) {
  if (users === 0) return h('p', {}, 'None.')
  return [h('p', {}, `${plural(users, 'user')} signed out. The latest:`), h('ul', { class: 'application-times muted' }, latest.map(({ at }) => h('li', {}, time(at))))]
}

/** @param {any} context @param {AbortSignal} signal @param {() => void} revoked is called after a revocation */
function signOutForm(context, signal, revoked) {
  const outcome = h('div', { role: 'status', data: { testid: 'sign-out-outcome' } })
  const input = h('input', { type: 'text', required: true, autocomplete: 'off', spellcheck: 'false', oninput: () => replace(outcome) })

  /** @param {string} subject */
  async function lookUp(subject) {
    const { result } = await context.api.call('GET', '/ticket/revocations', { query: { subject }, signal })
    return result.count > 0 ? [code(subject), ` was signed out at ${time(result.latest[0].at)}.`] : [code(subject), ' was not signed out in the last 31 days.']
  }

  /** @param {string} subject */
  async function revoke(subject) {
    const body = h('p', {}, 'All tickets and tokens of ', code(subject), ' end at every location. The name must match exactly, because the database cannot tell whether such a user exists.')
    if (!(await context.confirm({ title: 'End the sessions of this user?', body, action: 'End sessions', danger: true }))) return null
    await context.api.call('POST', '/ticket/revoke', { body: { subject } })
    revoked()
    return ['The sessions of ', code(subject), ' have ended. A location that is cut off ends them when it reconnects.']
  }

  /** @param {(subject: string) => Promise<unknown>} action */
  async function run(action) {
    if (!input.reportValidity()) return
    try {
      replace(outcome, await action(input.value))
    } catch (error) {
      if (!aborted(error)) replace(outcome, failure(error))
    }
  }

  return h('form', { class: 'col', onsubmit: (/** @type {Event} */ event) => { event.preventDefault(); run(lookUp) } },
    h('label', { class: 'field' }, h('span', {}, 'Name of the user, such as login:alice'), input),
    h('div', { class: 'toolbar' },
      h('button', { class: 'button', type: 'submit' }, 'Look up'),
      h('button', { class: 'button danger', type: 'button', onclick: () => run(revoke) }, 'End sessions')),
    outcome)
}
