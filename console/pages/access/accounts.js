// Users and API keys: lists with their roles, dialogs, removal; and tickets.

import { aborted, segment } from '../../app/api.js'
import { dialog } from '../../app/dialog.js'
import { h, replace } from '../../app/dom.js'
import { current } from '../../app/session.js'
import { busy, failure } from '../../app/states.js'
import { table } from '../../app/table.js'
import { visible } from '../../app/text.js'
import { hold } from '../../app/unload.js'
import { chips } from './chips.js'
import { copyField } from './copy.js'
import { rolesCell } from './holding.js'
import { ticketDialog } from './tickets.js'

// accounts shows both lists, and returns a function that aborts their requests.
export function accounts(panel, context) {
  const stop = new AbortController()
  const work = { api: context.api.system, context, signal: AbortSignal.any([context.signal, stop.signal]), users: null, keys: null }
  work.users = section({
    work, title: 'Users', testid: 'system-users', path: '/user', add: ['New user', 'system-user-new', () => userDialog(work)],
    text: 'A user without roles can use all fabrics of the tenant. Only root can create and remove users; other users can change only their own account.',
    columns: [
      { name: 'user', title: 'User', width: 'minmax(70px, 1fr)' },
      { name: 'roles', title: 'Roles', width: 'minmax(120px, 1.2fr)', cell: (u) => rolesCell(context, { kind: 'user', name: u.user }, work.signal) },
      { name: 'displayName', title: 'Name', width: 'minmax(110px, 1fr)', wide: true },
      { name: 'email', title: 'E-mail', width: 'minmax(140px, 1.2fr)', wide: true },
      { name: 'active', title: 'State', width: 90, cell: (u) => h('span', { class: ['badge', u.active ? 'good' : 'warn'] }, u.active ? 'active' : 'inactive') },
      { name: 'do', title: 'Actions', width: 270, cell: (u) => userActions(work, u) },
    ],
    rowId: (u) => u.user,
  })
  work.keys = section({
    work, title: 'API keys', testid: 'system-keys', path: '/key', add: ['New key', 'system-key-new', () => keyDialog(work)],
    text: 'A key without roles of its own has the permissions of its user. Its secret is shown only once, when you create the key.',
    columns: [
      { name: 'keyid', title: 'Key', width: 'minmax(90px, 1fr)' },
      { name: 'roles', title: 'Roles', width: 'minmax(120px, 1.2fr)', cell: (k) => rolesCell(context, { kind: 'key', name: k.keyid, of: k.user }, work.signal) },
      { name: 'user', title: 'User', width: 'minmax(90px, 1fr)' },
      { name: 'tenant', title: 'Tenant', width: 'minmax(120px, 1fr)', wide: true },
      { name: 'do', title: 'Actions', width: 120, cell: (k) => small('Remove', `system-key-remove-${k.keyid}`, () => removeKey(work, k), 'danger') },
    ],
    rowId: (k) => k.keyid,
  })
  replace(panel, work.users.node, work.keys.node, ticketCard(context))
  work.users.load()
  work.keys.load()
  return () => stop.abort()
}

function ticketCard(context) {
  const open = async () => {
    try {
      const { result } = await context.api.call('GET', '/role', { signal: context.signal })
      ticketDialog(context, result.map((one) => one.name))
    } catch (error) {
      if (!aborted(error)) context.toast('bad', error.message)
    }
  }
  return h('section', { class: 'card col', aria: { label: 'Tickets' } },
    h('div', { class: 'row' }, h('h2', { class: 'grow' }, 'Tickets'), h('button', { class: 'button primary', type: 'button', data: { testid: 'access-ticket-new' }, onclick: open }, 'New ticket')),
    h('p', { class: 'muted' }, 'A ticket lets a browser or another person do what some roles allow, for a few minutes. It needs no user and no key.'))
}

const small = (words, testid, onclick, kind = '') => h('button', { class: ['button', 'small', kind], type: 'button', data: { testid }, onclick }, words)

function section({ work, title, testid, path, add, text, columns, rowId }) {
  const trouble = h('div')
  const [words, id, run] = add
  const button = h('button', { class: 'button primary', type: 'button', data: { testid: id }, onclick: run }, words)
  const rows = table({ label: title, testid, columns, rowId, empty: `No ${title.toLowerCase()} yet` })
  const load = async () => {
    replace(trouble, busy('Loading'))
    try {
      const reply = await work.api.call('GET', path, { signal: work.signal })
      replace(trouble)
      rows.setRows(reply.result ?? [])
    } catch (error) {
      if (work.signal.aborted || aborted(error)) return
      const refused = error.status === 403
      for (const node of [rows.node, button]) node.hidden = refused
      replace(trouble, refused ? h('p', { data: { testid: `${testid}-refused` } }, `Your roles do not let you see the ${title === 'Users' ? 'users' : title} of the tenant.`) : failure(error, load))
    }
  }
  return {
    load,
    node: h('section', { class: 'card col', aria: { label: title } },
      h('div', { class: 'row' }, h('h2', { class: 'grow' }, title), button),
      h('p', { class: 'muted' }, text), trouble, rows.node),
  }
}

const input = (words, testid, props = {}) => {
  const node = h('input', { autocomplete: 'off', data: { testid }, ...props })
  return { node: h('label', { class: 'field' }, h('span', {}, words), node), input: node }
}

function passwordField(testid, words = 'Password') {
  return input(words, testid, { type: 'password', autocomplete: 'new-password', required: true, minlength: 1 })
}

function userActions(work, user) {
  return h('span', { class: 'row access-actions' },
    small('Change', `system-user-change-${user.user}`, () => changeDialog(work, user)),
    small('Password', `system-user-password-${user.user}`, () => passwordDialog(work, user)),
    user.user !== 'root' && small('Remove', `system-user-remove-${user.user}`, () => removeUser(work, user), 'danger'))
}

/**
 * The choice of roles for a new user or key: {node, members()}. The members go into the request that creates it.
 * @param {any} work @param {string} without what it may do when no role is chosen
 */
function firstRoles({ context, signal }, without) {
  const warning = h('p', { class: 'access-warning', data: { testid: 'access-all-rights' } }, without)
  const pick = chips({ label: `Roles in the fabric ${visible(context.fabric)}`, testid: 'access-new-roles', options: [], changed: (chosen) => { warning.hidden = chosen.length > 0 } })
  pick.node.hidden = context.user !== 'root' // only root gives the first roles
  if (!pick.node.hidden) {
    context.api.call('GET', '/role', { signal }).then(({ result }) => pick.offer(result.map((one) => one.name)), (error) => {
      if (!aborted(error)) context.toast('bad', error.message)
    })
  }
  return { node: h('div', { class: 'col' }, pick.node, warning), members: () => (pick.chosen.length > 0 ? { roles: { [context.fabric]: pick.chosen } } : {}) }
}

function userDialog(work) {
  const roles = firstRoles(work, 'Without a role, the user has all rights in all fabrics.')
  const name = input('User', 'system-user-name', { required: true, spellcheck: 'false' })
  const shown = input('Name', 'system-user-display')
  const email = input('E-mail', 'system-user-email', { type: 'email' })
  const password = passwordField('system-user-passwd')
  dialog({
    title: 'New user',
    testid: 'system-user-dialog',
    body: h('div', { class: 'col' }, name.node, shown.node, email.node, password.node, roles.node),
    actions: [{ label: 'Cancel', kind: '' }, {
      label: 'Create user', kind: 'primary', testid: 'system-user-save',
      run: async () => {
        /** @type {Record<string, any>} */
        const body = { user: name.input.value.trim(), displayName: shown.input.value.trim(), passwd: password.input.value, active: true, ...roles.members() }
        if (email.input.value.trim()) body.email = email.input.value.trim()
        await work.api.call('POST', '/user', { body, signal: work.signal })
        return done(work, 'users', `The user ${visible(body.user)} was created.`)
      },
    }],
  })
}

function changeDialog(work, user) {
  const shown = input('Name', 'system-user-display', { value: user.displayName ?? '' })
  const email = input('E-mail', 'system-user-email', { type: 'email', value: user.email ?? '' })
  const active = h('input', { type: 'checkbox', checked: user.active, disabled: user.user === 'root', data: { testid: 'system-user-active' } })
  dialog({
    title: `User ${visible(user.user)}`,
    testid: 'system-user-change-dialog',
    body: h('div', { class: 'col' }, shown.node, email.node, h('label', { class: 'check' }, active, 'Active: may sign in')),
    actions: [{ label: 'Cancel', kind: '' }, {
      label: 'Save', kind: 'primary', testid: 'system-user-save',
      run: async () => {
        const body = { displayName: shown.input.value.trim() }
        if (email.input.value.trim() !== (user.email ?? '')) body.email = email.input.value.trim()
        if (active.checked !== user.active) body.active = active.checked
        await work.api.call('PATCH', `/user/${segment(user.user)}`, { body, signal: work.signal })
        return done(work, 'users', `The user ${visible(user.user)} was changed.`)
      },
    }],
  })
}

function passwordDialog(work, user) {
  const password = passwordField('system-password', 'New password')
  const again = passwordField('system-password-again', 'New password again')
  const wrong = h('p', { class: 'bad', role: 'alert' })
  dialog({
    title: `Password of ${visible(user.user)}`,
    testid: 'system-password-dialog',
    body: h('div', { class: 'col' }, password.node, again.node, wrong,
      h('p', { class: 'muted' }, 'Sessions that began with the old password end. API keys stay valid.')),
    actions: [{ label: 'Cancel', kind: '' }, {
      label: 'Set password', kind: 'primary', testid: 'system-password-save',
      run: async () => {
        wrong.textContent = password.input.value === again.input.value ? '' : 'The passwords differ. Type the password again.'
        if (wrong.textContent) return false
        const reply = await work.api.call('PATCH', `/user/${segment(user.user)}`, { body: { passwd: password.input.value }, signal: work.signal })
        return done(work, 'users', [`The password of ${visible(user.user)} was set.`, ...(reply.warnings ?? [])].join(' Warning: '))
      },
    }],
  })
}

function keyDialog(work) {
  const roles = firstRoles(work, `Without a role, the key has all rights of ${visible(work.context.user ?? 'your user')}.`)
  const id = input('Id of the key', 'system-key-id', { required: true, spellcheck: 'false', pattern: '[A-Za-z_][A-Za-z0-9_\\-]{0,99}', title: 'Letters, digits, _ and -, starting with a letter or _' })
  dialog({
    title: 'New API key',
    testid: 'system-key-dialog',
    body: h('div', { class: 'col' }, id.node, roles.node),
    actions: [{ label: 'Cancel', kind: '' }, {
      label: 'Create key', kind: 'primary', testid: 'system-key-save',
      run: async () => {
        const reply = await work.api.call('POST', '/key', { body: { keyid: id.input.value.trim(), ...roles.members() }, signal: work.signal })
        secretDialog(work, reply)
        return done(work, 'keys', null)
      },
    }],
  })
}

// secretDialog shows a new key, once. It closes by its button alone, so that the secret is not lost by a slip.
function secretDialog(work, reply) {
  const shown = dialog({
    title: `API key ${visible(reply.keyid)}`,
    testid: 'system-secret-dialog',
    closable: false,
    body: h('div', { class: 'col' }, h('p', {}, 'The secret is shown only now. Store it in a safe place.'),
      copyField('The whole key', reply.key, 'system-key-secret')),
    actions: [{ label: 'I have saved it', kind: 'primary', testid: 'system-secret-close' }],
  })
  hold(shown.node) // the browser asks before it closes the tab with the secret
}

function done(work, which, message) {
  if (message) work.context.toast('good', message)
  work[which].load()
  return true
}

async function removeUser(work, user) {
  const sure = await work.context.confirm({ title: `Remove the user ${visible(user.user)}?`, body: 'Removes the user and the API keys of the user at all locations. Data that the user wrote stays.', action: 'Remove user', danger: true })
  if (sure) await removal(work, `/user/${segment(user.user)}`, `The user ${visible(user.user)} was removed.`)
}

async function removeKey(work, key) {
  const own = current()?.key === key.keyid && current().tenant === key.tenant ? ' This tab is signed in with it, so you will have to sign in again.' : ''
  const sure = await work.context.confirm({ title: `Remove the key ${visible(key.keyid)}?`, body: `Programs that use it are refused from now on, at all locations.${own}`, action: 'Remove key', danger: true })
  if (sure) await removal(work, `/key/${segment(key.keyid)}`, `The key ${visible(key.keyid)} was removed.`)
}

async function removal(work, path, message) {
  try {
    await work.api.call('DELETE', path, { signal: work.signal })
    done(work, 'users', message)
    work.keys.load()
  } catch (error) {
    if (!aborted(error)) work.context.toast('bad', error.next ? `${error.message}. ${error.next}` : error.message)
  }
}
