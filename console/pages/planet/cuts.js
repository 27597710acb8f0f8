// Links that a demonstration cut. It heals them when it ends, even if the page is left midway.

import { segment } from '../../app/api.js'

const left = 'selvedge.planet.left'
const maxRequests = 64 // requests that outlive the page; browsers refuse a few hundred

/** Returns, once, the cuts [from, to] of a demonstration that a reload interrupted, or null. */
export function cutsLeft() {
  try {
    const was = JSON.parse(sessionStorage.getItem(left) ?? 'null')
    sessionStorage.removeItem(left)
    return Array.isArray(was) ? was : null
  } catch {
    return null
  }
}

/** Saves cuts for cutsLeft, when the tab is closed or reloaded. */
export function noteCuts(cut) {
  if (cut.length === 0) return
  try {
    sessionStorage.setItem(left, JSON.stringify(cut.map(({ from, to }) => [from, to])))
  } catch {
    // Without storage, the cuts are not reported after a reload.
  }
}

/** Heals cuts of a demonstration that was left. The requests outlive the page. Of very many cuts, one request heals all links. */
export function healLeft(context, cut) {
  if (cut.length === 0) return
  const heal = ({ from, to }) => context.api.call('PUT', `/mesh/links/${segment(from)}/${segment(to)}`, { body: { state: 'up' }, keepalive: true, renew: false })
  const requests = cut.length > maxRequests ? [context.api.call('DELETE', '/mesh/links', { keepalive: true, renew: false })] : cut.map(heal)
  Promise.all(requests).then(
    () => context.toast('good', 'You left the demonstration; its links are healed'),
    () => context.toast('bad', 'You left the demonstration, and not all of its links could be healed. Select Heal all links on the Planet page.'))
}
