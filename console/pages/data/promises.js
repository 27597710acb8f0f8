// The promises of a collection: each in plain words with its state, and a form to declare another.
import { h, replace } from '../../app/dom.js'
import { plural, time, visible } from '../../app/text.js'
import { button, problem, scope } from './parts.js'
import { KINDS, kindOfError, promiseForm, promisesOf, together } from './promising.js'
import { handleLink } from './store.js'

const POLL_MS = 2000 // milliseconds between polls of a pending promise

/** A request replaces all promises of its kind, so the view reads the current ones before each change. */
export function promisesView(host) {
  const life = scope(host.signal)
  const list = h('div', { class: 'col' })
  const message = h('div', { class: 'col' })
  const form = promiseForm('data-promise', names(host.store), host.info.strong ? [...KINDS.slice(1), KINDS[0]] : KINDS)
  const act = button('data-promise-add', 'Declare', add, { kind: 'primary' })
  const path = `/collection/${encodeURIComponent(host.name)}/properties`
  const read = () => host.api.call('GET', path, { signal: life.signal })
  let shown = ''
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer

  async function load() {
    clearTimeout(timer)
    try {
      take(await read())
    } catch (error) {
      if (!host.lost(error)) replace(list, problem(error, load))
    }
  }

  function take(next) {
    clearTimeout(timer)
    Object.assign(host.info, { crdt: next.crdt, strong: next.strong, invariants: next.invariants, promises: next.promises })
    const all = promisesOf(next)
    if (shown !== JSON.stringify(all)) replace(list, all.length === 0 ? nothing(host.info) : h('ul', { class: 'data-promises', data: { testid: 'data-promises' } }, all.map((one) => line(host, one, withdraw))))
    shown = JSON.stringify(all)
    if (all.some((one) => one.state !== 'active') && !life.signal.aborted) timer = setTimeout(load, POLL_MS)
  }

  async function add() {
    replace(message)
    act.disabled = true
    try {
      const change = form.change()
      if (!change) throw Object.assign(new Error('The field is empty.'), { next: 'Enter a value like the example in it.' })
      const reply = await host.api.call('PUT', path, { body: addition(change, await read()), timeout: 0, signal: life.signal })
      take(reply)
      replace(message, warnings(reply.warnings))
      form.clear()
      host.context.announce('The promise is declared')
    } catch (error) {
      if (!host.lost(error)) form.fail(error)
    } finally {
      act.disabled = false
    }
  }

  async function withdraw(one) {
    const agreed = await host.context.confirm({ title: 'Withdraw the promise', danger: true, action: 'Withdraw', body: `${visible(one.text)} The database no longer ensures this. Documents are not changed.` })
    if (!agreed) return
    replace(message)
    try {
      const current = await read()
      const body = promisesOf(current).find(({ name }) => name === one.name)?.rest
      const reply = body ? await host.api.call('PUT', path, { body: { ...body, baseInvariants: current.invariants }, signal: life.signal }) : current
      take(reply)
      replace(message, warnings(reply.warnings?.filter((text) => !text.startsWith(`${one.name} is withdrawn`))))
    } catch (error) {
      if (!host.lost(error)) replace(message, problem(error))
    }
  }

  load()
  return {
    node: h('div', { class: 'col' }, list, message, host.info.isLocal ? null
      : h('section', { class: 'card col' }, h('h2', null, 'Declare a promise'), form.node, h('div', { class: 'row' }, act))),
    close() { clearTimeout(timer); life.close() },
  }
}

/** The request that adds a promise, and keeps what others have changed since the read. @param {any} change @param {{invariants?: any}} current */
const addition = (change, { invariants }) => ({ ...together([change], invariants), baseInvariants: invariants })

/** @param {string[]} [texts] */
const warnings = (texts = []) => texts.map((text) => h('p', { class: 'data-news', role: 'alert', data: { testid: 'data-promise-warning' } }, visible(text)))

/** @param {{invariants?: any, isLocal?: boolean}} info */
function nothing(info) {
  return h('div', { class: 'empty', data: { testid: 'data-promises-empty' } }, h('p', null, info.invariants === null ? 'Your roles show only a part of this collection, so its promises are not shown.' : info.isLocal
    ? 'Only this location writes to a local collection, so it needs no promises. To keep values unique, create a unique index.'
    : 'This collection promises nothing beyond merging: each location writes at once, and concurrent writes merge. Declare below what must be true whichever locations write, such as unique email addresses or stock that never goes below 0.'))
}

/** The collections that a field can refer to. */
export const names = (store) => store.named('', false).filter((one) => !one.isLocal && !one.timeseries).map((one) => one.name)

const LOOKS = { active: ['good', 'active'], broken: ['warn', 'broken'], pending: ['', 'pending'] }

function line(host, one, withdraw) {
  const [look, word] = LOOKS[one.brokenBy ? 'broken' : one.state] ?? LOOKS.pending
  return h('li', { class: 'card', data: { testid: `data-promise-${one.name}` } },
    h('div', { class: 'row data-promise-head' }, h('span', { class: ['badge', look] }, word), h('strong', { class: 'grow data-promise-text' }, visible(one.text)),
      one.rest ? button('data-promise-withdraw', 'Withdraw', () => withdraw(one), { kind: 'quiet danger', aria: { label: visible(`Withdraw: ${one.text}`) } }) : null),
    h('p', { class: 'muted' }, stateWords(one)),
    one.brokenBy ? h('p', { class: 'row data-breaking' }, one.brokenBy.keys.map((key) => handleLink(host.store, `${host.name}/${key}`)),
      one.brokenBy.count > one.brokenBy.keys.length ? `and ${one.brokenBy.count - one.brokenBy.keys.length} more` : null) : null)
}

function stateWords({ state, brokenBy, conflictsWith, since }) {
  if (conflictsWith) return `It conflicts with ${conflictsWith}, which another location declared at the same time. Withdraw one of the two.`
  if (state === 'active') return since ? `Holds at every location since ${time(since)}.` : 'Holds at every location.'
  if (!brokenBy) return 'New writes obey it already. It becomes active when every location knows it and all documents have been checked.'
  return `${plural(brokenBy.count, 'document')} from before ${brokenBy.count === 1 ? 'breaks' : 'break'} it. Correct or remove ${brokenBy.count === 1 ? 'it' : 'them'}; the promise then becomes active by itself.`
}

/** Promises of a new collection, as many as wanted: {node, value(), fail(error)}. */
export function promisedFields(store) {
  const lines = h('div', { class: 'col' })
  const forms = []
  const node = h('details', { class: 'col', data: { testid: 'data-create-promises' } }, h('summary', null, 'Promises'),
    h('p', { class: 'muted' }, 'What must be true whichever locations write at the same time. Each promise costs only the writes that need it. You can also declare promises later.'),
    lines, button('data-create-promise-add', 'Add a promise', () => {
      const form = promiseForm(`data-create-promise-${forms.length}`, names(store))
      forms.push(form)
      lines.append(form.node)
    }))
  return {
    node,
    value: () => together(forms.map((form) => form.change()).filter(Boolean)),
    /** Shows an error at the form that it concerns, and throws any other error. */
    fail(error) {
      const kind = kindOfError(error)
      const form = forms.find((one) => one.kind() === kind)
      if (!form) throw error
      form.fail(error)
      throw Object.assign(new Error('The collection was not created.'), { next: 'Correct the promise that has a message, or remove its text.' })
    },
  }
}
