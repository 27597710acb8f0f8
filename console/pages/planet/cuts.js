// Links that a demonstration cut: it takes them back when it ends, also when the page is left in the middle of it.

import { segment } from '../../app/api.js'

const left = 'selvedge.planet.left'
const mostRequests = 64 // that are to outlive the page; browsers refuse a few hundred

/** The cuts [from, to] of a demonstration in whose middle the page was loaded anew, told once; else null. */
export function cutsLeft() {
  try {
    const was = JSON.parse(sessionStorage.getItem(left) ?? 'null')
    sessionStorage.removeItem(left)
    return Array.isArray(was) ? was : null
  } catch {
    return null
  }
}

/** Keeps cuts for cutsLeft, as the tab is being closed or loaded anew. */
export function noteCuts(cut) {
  if (cut.length === 0) return
  try {
    sessionStorage.setItem(left, JSON.stringify(cut.map(({ from, to }) => [from, to])))
  } catch {
    // Without storage nobody is told of them after the page was loaded anew.
  }
}

/** Heals cuts of a demonstration that was left. The requests outlive the page. Of very many cuts, one request heals all links. */
export function healLeft(context, cut) {
  if (cut.length === 0) return
  const heal = ({ from, to }) => context.api.call('PUT', `/mesh/links/${segment(from)}/${segment(to)}`, { body: { state: 'up' }, keepalive: true, renew: false })
  const requests = cut.length > mostRequests ? [context.api.call('DELETE', '/mesh/links', { keepalive: true, renew: false })] : cut.map(heal)
  Promise.all(requests).then(
    () => context.toast('good', 'You left the demonstration; its links are healed'),
    () => context.toast('bad', 'You left the demonstration, and not all of its links could be healed. Select Heal all links on the Planet page.'))
}
