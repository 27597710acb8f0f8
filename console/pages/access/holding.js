// The roles and attributes of a user or an API key: how a table shows them, and the dialog that changes them.

import { aborted } from '../../app/api.js'
import { dialog } from '../../app/dialog.js'
import { h, replace } from '../../app/dom.js'
import { parse, stringify } from '../../app/json.js'
import { visible } from '../../app/text.js'
import { attributes } from './attributes.js'
import { chips } from './chips.js'
import { heldBy, pathOf } from './holders.js'

const maxFabrics = 12 // that are shown besides the chosen one

/** @typedef {import('./holders.js').Holder} Holder */

/**
 * A button that shows a holder's roles and opens the dialog.
 * @param {any} context @param {Holder} holder @param {AbortSignal} signal
 */
export function rolesCell(context, holder, signal) {
  const node = h('button', { class: 'access-held', type: 'button', data: { testid: `access-${holder.kind}-roles-${holder.name}` }, onclick: () => rolesDialog(context, holder, load) }, '\u2026')
  const show = (words) => {
    replace(node, words.map(([text, kind]) => h('span', { class: ['badge', kind] }, visible(text))))
    node.setAttribute('aria-label', `Roles of ${visible(holder.name)}: ${words.map(([text]) => visible(text)).join(', ')}. Change`)
  }
  async function load() {
    try {
      const { roles, unlimited } = await heldBy(context.api, holder, signal)
      if (unlimited) show([[holder.kind === 'key' ? 'as its user' : 'everything', '']])
      else show(roles.length > 0 ? roles.map((name) => [name, 'access-role']) : [['none here', 'warn']])
    } catch (error) {
      if (!aborted(error)) show([['not shown', '']])
    }
  }
  load()
  return node
}

async function fabricsOf(context) {
  const { result } = await context.api.system.call('GET', '/database/user', { signal: context.signal })
  const others = result.map((one) => one.name).filter((name) => name !== context.fabric)
  return { names: [context.fabric, ...others.slice(0, maxFabrics)], more: Math.max(0, others.length - maxFabrics) }
}

/** Reads a holder's roles in a fabric, and the roles that exist there. */
async function inFabric(context, name, holder) {
  const api = context.api.at('', name)
  const [held, { result }] = await Promise.all([heldBy(api, holder, context.signal), api.call('GET', '/role', { signal: context.signal })])
  return { name, api, before: held.roles, unlimited: held.unlimited, all: result.map((one) => one.name), chosen: held.roles }
}

/**
 * Changes roles and attributes of a holder.
 * @param {any} context @param {Holder} holder @param {() => void} changed
 */
export async function rolesDialog(context, holder, changed) {
  const { signal } = context
  let fabrics, given
  try {
    const { names, more } = await fabricsOf(context)
    const [found, reply] = await Promise.all([
      Promise.all(names.map((name) => inFabric(context, name, holder))), context.api.system.call('GET', `${pathOf(holder)}/attributes`, { raw: true, signal }),
    ])
    fabrics = Object.assign(found, { more })
    given = parse(reply).result
  } catch (error) {
    if (!aborted(error)) context.toast('bad', `${error.message}. ${error.next ?? ''}`)
    return
  }
  const free = fabrics[0].unlimited
  const root = holder.kind === 'user' && holder.name === 'root'
  const warning = h('p', { class: 'access-warning', role: 'alert', hidden: true, data: { testid: 'access-first-roles' } }, lost(holder))
  const differs = (one) => one.chosen.length !== one.before.length || one.chosen.some((name) => !one.before.includes(name))
  const picks = fabrics.map((one) => chips({
    label: `Roles in the fabric ${visible(one.name)}`, testid: `access-in-${one.name}`, options: one.all, chosen: one.before, disabled: root,
    changed: (chosen) => {
      one.chosen = chosen
      warning.hidden = !free || !fabrics.some(differs)
    },
  }))
  const own = attributes({ testid: 'access-attributes', given, hint: 'Conditions of roles refer to them as @name.' })
  const save = async () => {
    for (const one of fabrics.filter(differs)) await one.api.call('PUT', `${pathOf(holder)}/roles`, { body: one.chosen, signal })
    const next = own.value
    const gone = Object.keys(given).filter((name) => !Object.hasOwn(next, name)).map((name) => [name, null])
    const edited = Object.entries(next).filter(([name, value]) => stringify(value) !== stringify(given[name]))
    if (edited.length > 0 || gone.length > 0) {
      await context.api.system.call('PUT', `${pathOf(holder)}/attributes`, { body: stringify(Object.fromEntries([...edited, ...gone])), signal })
    }
    context.toast('good', `Saved. What ${visible(holder.name)} may do has changed at all locations.`)
    changed()
  }
  const release = async () => {
    await context.api.call('DELETE', `${pathOf(holder)}/roles`, { signal })
    context.toast('good', `${visible(holder.name)} has no roles any more.`)
    changed()
  }
  dialog({
    title: holder.kind === 'key' ? `Roles of the key ${visible(holder.name)}` : `Roles of ${visible(holder.name)}`,
    testid: 'access-roles-dialog',
    body: h('div', { class: 'col' }, h('p', {}, now(holder, free, root)), picks.map((one) => one.node),
      fabrics.more > 0 && h('p', { class: 'muted' }, `There are ${fabrics.more} more fabrics. Choose one at the top of the page to see its roles here.`), warning, own.node),
    actions: [{ label: 'Cancel', kind: '' }, !free && { label: 'Remove all roles', kind: '', testid: 'access-free', run: async () => (await agreed(context, holder)) && release() }, { label: 'Save', kind: 'primary', testid: 'access-roles-save', run: save }].filter(Boolean),
  })
}

function now(holder, free, root) {
  const name = visible(holder.name)
  if (root) return 'The user root may always do everything. Give roles to an API key of root instead.'
  if (!free) return `${name} may do what these roles allow, and nothing else.`
  return holder.kind === 'key' ? `This key has no roles of its own: it may do what its user ${visible(holder.of ?? '')} may do.` : `${name} has no roles and may do everything in all fabrics.`
}

/** What the first roles take away. @param {Holder} holder */
function lost(holder) {
  return `These are the first roles of ${visible(holder.name)}. They take all other rights away: after saving, only what the chosen roles allow is possible, in all fabrics.`
}

function agreed(context, holder) {
  const after = holder.kind === 'key' ? `The key may then do everything that its user ${visible(holder.of ?? '')} may do.` : `${visible(holder.name)} may then do everything in all fabrics.`
  return context.confirm({ title: `Remove all roles of ${visible(holder.name)}?`, body: after, action: 'Remove all roles', danger: true })
}
