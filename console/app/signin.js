// Signing in, with a user and password or with an API key: at first as a page
// of its own, later, when a credential ends, as a dialog above the page that is
// kept.

import { ApiError, plain } from './api.js'
import { dialog } from './dialog.js'
import { h, replace } from './dom.js'
import { logo } from './icons.js'
import * as session from './session.js'
import { failure } from './states.js'
import { tabs } from './tabs.js'
import { visible } from './text.js'

// open tells whether this planet needs no credential: a development planet
// without a password, asked from its own machine.
export async function open(signal) {
  try {
    await plain('GET', '/_fabric/_system/_api/database', { signal })
    return true
  } catch (error) {
    if (error.status === 401) return false
    throw error
  }
}

// verify asks whose a credential is, and fails when it is nobody's.
export async function verify(credential, signal) {
  const body = credential.kind === 'key' ? { apikey: credential.value } : { jwt: credential.value }
  const reply = await plain('POST', '/_api/key/validate', { body, authorization: session.authorization(credential), signal })
  const { tenant = credential.tenant, user = credential.user } = reply.result ?? {}
  return { ...credential, tenant, user }
}

// withPassword gets a token.
export async function withPassword({ tenant, user, password }) {
  const body = user.includes('@') && !tenant ? { email: user, password } : { username: user, password, ...(tenant ? { tenant } : {}) }
  const reply = await plain('POST', '/_open/auth', { body })
  return { kind: 'token', value: reply.jwt, tenant: reply.tenant, user: reply.username }
}

// accounts gives a place that gets a button for each provider of accounts that
// this location takes. The way there and back leaves the page.
function accounts() {
  const place = h('div', { class: 'toolbar', hidden: true })
  plain('GET', '/_open/sign-in').then((reply) => {
    for (const way of reply.result ?? []) {
      if (way.kind !== 'oidc') continue
      const start = `${way.start}?return=${encodeURIComponent(location.pathname + location.search)}`
      place.append(h('a', { class: 'button', href: start, data: { testid: 'signin-account' }, onclick: () => session.leave() }, `Sign in with ${visible(way.name)}`))
      place.hidden = false
    }
  }, () => {}) // then there are the other ways
  return place
}

// invited gives the text of a link from a mail that lets people make an account,
// and takes it out of the address.
function invited() {
  const found = /^#sign-up=([\w.-]+)$/.exec(location.hash)
  if (found) history.replaceState(history.state, '', location.pathname + location.search)
  return found?.[1] ?? null
}

// asking is the way to an account for people who have none. It stays hidden
// where the location offers no such thing.
function asking(back) {
  const open = h('button', { class: 'button', type: 'button', hidden: true, data: { testid: 'signup-open' } }, 'Create an account')
  plain('GET', '/_open/sign-in').then((reply) => {
    open.hidden = !(reply.result ?? []).some((way) => way.kind === 'sign-up')
  }, () => {})
  open.addEventListener('click', () => back(card({
    title: 'Create an account',
    text: 'You get a mail with a link, with which you choose a password.',
    fields: [field('E-mail address', { name: 'email', type: 'email', autocomplete: 'email', required: true, maxlength: '254', data: { testid: 'signup-email' } })],
    submit: 'Send the mail',
    async run([email]) {
      await plain('POST', '/_open/sign-up', { body: { email: email.trim() } })
      return h('p', { role: 'status', data: { testid: 'signup-sent' } }, 'Look into your mailbox: the link is good for an hour.')
    },
  })))
  return open
}

// card is a form in place of the sign-in. What `run` answers takes the place of its fields.
function card({ title, text, fields, submit, run }) {
  const trouble = h('div', { data: { testid: 'signup-error' } })
  const button = h('button', { class: 'button primary', type: 'submit', data: { testid: 'signup-submit' } }, submit)
  const rest = h('div', { class: 'col' }, h('p', { class: 'muted' }, text), ...fields, trouble, h('div', { class: 'toolbar' }, button))
  const form = h('form', { class: 'card signin-card col', aria: { label: title }, novalidate: true }, h('div', { class: 'row' }, logo(), h('h1', null, title)), rest)
  form.addEventListener('submit', async (event) => {
    event.preventDefault()
    if (!form.reportValidity()) return
    button.disabled = true
    trouble.replaceChildren()
    try {
      const next = await run(fields.map((label) => label.querySelector('input').value))
      if (next) rest.replaceChildren(next)
    } catch (error) {
      trouble.replaceChildren(failure(error))
    }
    button.disabled = false
  })
  return form
}

// choosing makes the account of who came by the link of a mail.
function choosing(token, done) {
  return card({
    title: 'Choose a password',
    text: 'Your account is made with it. Its first user is called root; you sign in with your e-mail address.',
    fields: [field('Password, at least 8 characters', { name: 'password', type: 'password', autocomplete: 'new-password', required: true, minlength: '8', data: { testid: 'signup-password' } })],
    submit: 'Create the account',
    async run([password]) {
      const reply = await plain('POST', '/_open/sign-up/confirm', { body: { token, password } })
      done({ kind: 'token', value: reply.jwt, tenant: reply.tenant, user: reply.username })
      return null
    },
  })
}

function field(label, props) {
  return h('label', { class: 'field' }, h('span', null, label), h('input', { type: 'text', spellcheck: 'false', autocapitalize: 'off', ...props }))
}

// form is the fields of both ways, and a function that reads them and gives a
// credential that the planet took.
function form(before) {
  const user = field('User or e-mail address', { name: 'user', autocomplete: 'username', required: true, value: before?.user ?? '', data: { testid: 'signin-user' } })
  const password = field('Password', { name: 'password', type: 'password', autocomplete: 'current-password', data: { testid: 'signin-password' } })
  const tenant = field('Tenant (only where there are several)', { name: 'tenant', autocomplete: 'organization', value: before?.tenant ?? '', data: { testid: 'signin-tenant' } })
  const key = field('API key', { name: 'apikey', type: 'password', autocomplete: 'off', required: true, placeholder: 'TENANT.KEYID.SECRET', data: { testid: 'signin-key' } })
  const input = (label) => label.querySelector('input')
  // With a tenant, an e-mail address counts as a user name. So typing one clears the prefilled tenant.
  let tenantEdited = false
  tenant.addEventListener('input', () => { tenantEdited = true })
  user.addEventListener('input', () => {
    const name = input(user).value.trim()
    if (before?.tenant && !tenantEdited) input(tenant).value = name.includes('@') && name !== before.user ? '' : before.tenant
  })
  const ways = tabs([
    { id: 'user', label: 'User', testid: 'signin-by-user', render: (panel) => panel.append(h('div', { class: 'col' }, user, password, tenant, h('p', { class: 'muted' }, 'The first user of a planet is called root.'))) },
    { id: 'key', label: 'API key', testid: 'signin-by-key', render: (panel) => panel.append(h('div', { class: 'col' }, key, h('p', { class: 'muted' }, 'It was printed when the planet started, or given to you by its owner.'))) },
  ], { selected: before?.kind === 'key' ? 'key' : 'user', label: 'How to sign in' })
  const trouble = h('div', { data: { testid: 'signin-error' } })

  async function read() {
    if (ways.selected === 'key') {
      const value = input(key).value.trim()
      if (value.split('.').length < 3) throw new ApiError({ status: 401, code: 'unauthorized', message: 'this is not an API key', next: 'An API key has the form TENANT.KEYID.SECRET. Copy the whole key.' })
      const [tenantName = '', id = ''] = value.split('.')
      return verify({ kind: 'key', value, tenant: tenantName, user: '', key: id })
    }
    return withPassword({ tenant: input(tenant).value.trim(), user: input(user).value.trim(), password: input(password).value })
  }

  // submit answers the credential, or null when it was not taken and people
  // were told why.
  async function submit() {
    trouble.replaceChildren()
    try {
      return await read()
    } catch (error) {
      trouble.replaceChildren(failure(refined(error)))
      return null
    }
  }

  return { node: h('div', { class: 'signin col' }, ways.node, trouble, accounts()), submit }
}

function refined(error) {
  if (!(error instanceof ApiError) || error.status !== 401 || !error.body) return error
  return new ApiError({
    status: 401, num: error.num, code: error.code, message: 'the user, password or key is not valid here',
    next: 'Check the spelling. selvedge dev prints its key and password when it starts.',
  })
}

// page shows the sign-in in place of a page and is fulfilled when somebody
// signed in, or with null when they went back, which `cancel` offers.
export function page(root, { reason = '', before = null, cancel = false } = {}) {
  return new Promise((resolve) => {
    const fields = form(before)
    const button = h('button', { class: 'button primary', type: 'submit', data: { testid: 'signin-submit' } }, 'Sign in')
    let left = false
    const leave = () => {
      left = true
      resolve(null)
    }
    const back = cancel ? h('button', { class: 'button', type: 'button', data: { testid: 'signin-cancel' }, onclick: leave }, 'Cancel') : null
    const entry = h('form', { class: 'card signin-card col', aria: { label: 'Sign in' }, novalidate: true },
      h('div', { class: 'row' }, logo(), h('h1', null, 'Sign in to Selvedge')),
      h('p', { class: 'muted' }, 'One database, readable and writable at every location.'),
      reason ? h('p', { class: 'muted', role: 'status' }, reason) : null,
      fields.node, h('div', { class: 'toolbar' }, button, back, cancel ? null : asking((form) => show(form))))
    entry.addEventListener('submit', async (event) => {
      event.preventDefault()
      if (!entry.reportValidity()) return
      button.disabled = true
      const credential = await fields.submit()
      button.disabled = false
      if (!credential || left) return
      session.use(credential)
      resolve(credential)
    })
    const show = (form) => {
      replace(root, h('div', { class: 'signin-page' }, form))
      form.querySelector('input')?.focus()
    }
    const token = invited()
    show(token ? choosing(token, (credential) => {
      session.use(credential)
      resolve(credential)
    }) : entry)
  })
}

// again asks, above the page, somebody whose credential has ended; it answers
// the new one, which is not in use yet, or null.
export function again() {
  return new Promise((resolve) => {
    const fields = form(session.current())
    let found = null
    dialog({
      title: 'Sign in again',
      testid: 'signin-dialog',
      body: h('div', { class: 'col' }, h('p', { class: 'muted' }, 'The key or token of this tab is no longer valid. Your work on the page is kept.'), fields.node),
      stays: true,
      onClose: () => resolve(found),
      actions: [
        { label: 'Not now', kind: '', testid: 'signin-cancel' },
        {
          label: 'Sign in', kind: 'primary', testid: 'signin-submit',
          run: async () => {
            found = await fields.submit()
            return found !== null
          },
        },
      ],
    })
  })
}
