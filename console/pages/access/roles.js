// The roles of the chosen fabric: what each allows, who has it, and what it sees.

import { aborted, segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { busy, empty, failure } from '../../app/states.js'
import { plural, visible } from '../../app/text.js'
import { holders } from './holders.js'
import { roleForm } from './roleform.js'
import { viewDialog } from './viewas.js'
import { builtIn, rulesOf, sentences } from './words.js'

/** @param {HTMLElement} panel @param {any} context */
export function rolesTab(panel, context) {
  const stop = new AbortController()
  const signal = AbortSignal.any([context.signal, stop.signal])
  const list = h('div', { class: 'col', data: { testid: 'access-roles' } })
  const add = h('button', { class: 'button primary', type: 'button', data: { testid: 'access-role-new' }, onclick: () => roleForm(context, null, load) }, 'New role')
  const free = h('p', { class: 'muted' })

  async function load() {
    replace(list, busy('Loading'))
    try {
      const { result } = await context.api.call('GET', '/role', { signal })
      const having = new Map(result.map((one) => [one.name, h('div', { class: 'row access-having' })]))
      replace(list, h('ul', { class: 'access-list' }, result.map((one) => roleItem(context, one, having.get(one.name), load))),
        result.every((one) => Object.hasOwn(builtIn, one.name)) && empty({ title: 'No roles of your own yet', text: 'Create one to give people part of the data: some collections, without some fields, or only some documents.', testid: 'access-roles-empty' }))
      await showHolders(context, having, free, signal)
    } catch (error) {
      if (signal.aborted || aborted(error)) return
      add.hidden = error.status === 403
      replace(list, add.hidden ? refused(context) : failure(error, load))
    }
  }
  replace(panel, h('section', { class: 'card col', aria: { label: 'Roles' } },
    h('div', { class: 'row' }, h('h2', { class: 'grow' }, `Roles of the fabric ${visible(context.fabric)}`), add),
    h('p', { class: 'muted' }, 'A role says what people and API keys may do in this fabric. With several roles, they may do what any of them allows.'), free, list))
  load()
  return () => stop.abort()
}

const refused = (context) => h('p', { data: { testid: 'access-roles-refused' } }, `Only administrators of the fabric ${visible(context.fabric)} see its roles.`)

/** Adds its holders to each role. They are omitted if the caller may not list the users. */
async function showHolders(context, having, free, signal) {
  let found
  try {
    found = await holders(context.api, signal)
  } catch (error) {
    if (aborted(error)) throw error
    return
  }
  for (const [role, node] of having) {
    const list = found.list.filter((one) => one.roles.includes(role))
    replace(node, h('span', { class: 'muted' }, list.length > 0 ? 'Held by' : 'Not assigned'), list.map((one) => h('span', { class: 'badge' }, one.kind === 'key' ? `key ${visible(one.name)}` : visible(one.name))))
  }
  const all = found.list.filter((one) => one.unlimited && one.kind === 'user').map((one) => visible(one.name))
  const rest = found.more > 0 ? ` ${plural(found.more, 'more user or key is', 'more users and keys are')} not shown here.` : ''
  free.textContent = (all.length > 0 ? `Without roles, and free to do everything: ${all.slice(0, 8).join(', ')}${all.length > 8 ? ` and ${all.length - 8} more` : ''}.` : '') + rest
}

const small = (words, testid, onclick, kind = '') => h('button', { class: ['button', 'small', kind], type: 'button', data: { testid }, onclick }, words)

/** What the server says about a role: the operations that it denies without naming them, and its warnings. @param {any} role */
function remarks({ name, implied, warnings = [] }) {
  const denied = implied?.operations?.deny
  return h('div', { class: 'col', hidden: !denied && warnings.length === 0, data: { testid: `access-role-remarks-${name}` } },
    denied && h('p', { class: 'muted' }, `Also denied, as other forms of these operations: ${denied.join(', ')}`),
    warnings.map((text) => h('p', { class: 'access-warning' }, h('strong', {}, 'Warning: '), h('bdi', {}, visible(text)))))
}

function roleItem(context, role, having, again) {
  const { name } = role
  const fixed = builtIn[name]
  return h('li', { data: { testid: `access-role-${name}` } },
    h('div', { class: 'grow col' },
      h('div', { class: 'row' }, h('h3', {}, visible(name)), fixed && h('span', { class: 'badge' }, 'in every fabric')),
      fixed ? h('p', {}, fixed) : h('ul', { class: 'access-sentences' }, sentences(rulesOf(role)).map((one) => h('li', {}, h('bdi', {}, one)))), remarks(role), having),
    h('div', { class: 'row access-actions' },
      small('View as', `access-view-${name}`, () => viewDialog(context, role)),
      !fixed && small('Change', `access-role-change-${name}`, () => roleForm(context, role, again)),
      !fixed && small('Remove', `access-role-remove-${name}`, () => remove(context, name, again), 'danger')))
}

async function remove(context, name, again) {
  if (!await context.confirm({ title: `Remove the role ${visible(name)}?`, body: 'An assigned role cannot be removed: unassign it first.', action: 'Remove role', danger: true })) return
  try {
    await context.api.call('DELETE', `/role/${segment(name)}`, { signal: context.signal })
    context.toast('good', `The role ${visible(name)} was removed.`)
    again()
  } catch (error) {
    if (!aborted(error)) context.toast('bad', error.message)
  }
}
