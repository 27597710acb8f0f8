// The Application page: an overview of the applied project, its end users, its deploys, and the log of all its functions. ?tab= selects one.

import { h, replace } from '../../app/dom.js'
import { liveLog } from '../../app/livelog.js'
import { tabs } from '../../app/tabs.js'
import { deploysView } from './deploys.js'
import { endUsers } from './endusers.js'
import { overview } from './overview.js'

export const title = 'Application'

/** @param {HTMLElement} root @param {any} context @returns {{changed: (route: any) => void, unmount: () => void}} */
export function mount(root, context) {
  /** @type {{node: HTMLElement, changed?: () => void}} */
  let view
  const body = h('div', { data: { testid: 'application' } })
  const selected = () => context.route.query.get('tab') ?? 'overview'

  /** @param {string} id @param {string} label @param {(signal: AbortSignal) => typeof view} open */
  const tab = (id, label, open) => ({
    id, label,
    render(panel) {
      const stopping = new AbortController()
      view = open(stopping.signal)
      panel.append(view.node)
      return () => stopping.abort()
    },
  })

  let bar = null
  function draw() {
    bar?.destroy()
    bar = tabs([
      tab('overview', 'Overview', (signal) => ({ node: overview(context, signal) })),
      tab('users', 'End users', (signal) => ({ node: endUsers(context, signal) })),
      tab('deploys', 'Deploys', (signal) => deploysView(context, signal)),
      tab('log', 'Log', (signal) => ({ node: liveLog(context, '', signal) })),
    ], { selected: selected(), label: 'Application', onSelect: (id) => context.navigate('application', [], id === 'overview' ? {} : { tab: id }, { replace: true }) })
    replace(body, bar.node)
  }
  draw()

  replace(root, h('section', { class: 'col compute' },
    h('div', { class: 'toolbar' }, h('h1', { class: 'grow' }, title), h('button', { class: 'button', type: 'button', onclick: draw }, 'Refresh')), body))
  return {
    changed(route) {
      context.route = route
      bar.select(selected(), { quiet: true })
      view.changed?.()
    },
    unmount: () => bar.destroy(),
  }
}
