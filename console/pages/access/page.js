// The Access page: users and API keys of the tenant, the roles of the chosen fabric, and what the tenant uses.

import { h, replace } from '../../app/dom.js'
import { tabs } from '../../app/tabs.js'
import { accounts } from './accounts.js'
import { rolesTab } from './roles.js'
import { usageTab } from './usage.js'

export const title = 'Access'

/** @type {[string, string, (panel: HTMLElement, context: any) => () => void][]} */
const parts = [['people', 'People and keys', accounts], ['roles', 'Roles', rolesTab], ['usage', 'Usage', usageTab]]

export function mount(root, context) {
  const all = tabs(parts.map(([id, label, render]) => ({ id, label, testid: `access-tab-${id}`, render: (panel) => {
    panel.classList.add('access-body')
    return render(panel, context)
  } })), {
    label: 'Access control',
    selected: chosen(context.route),
    onSelect: () => context.navigate('access', all.selected === parts[0][0] ? [] : [all.selected], {}, { replace: true }),
  })
  replace(root, h('div', { class: 'toolbar' }, h('h1', { class: 'grow' }, 'Access'),
    h('a', { class: 'button quiet', href: context.href('application', [], { tab: 'users' }), data: { needs: 'admin' } }, 'End users')), all.node)
  return {
    unmount: () => all.destroy(),
    changed: (route) => { if (chosen(route) !== all.selected) all.select(chosen(route), { quiet: true }) },
  }
}

function chosen(route) {
  return parts.some(([id]) => id === route.path[0]) ? route.path[0] : parts[0][0]
}
