// The editor of a role. It shows the resulting rules beside the form, as JSON.

import { segment } from '../../app/api.js'
import { dialog } from '../../app/dialog.js'
import { append, h, replace } from '../../app/dom.js'
import { visible } from '../../app/text.js'
import { schema as schemaOf } from '../query/schema.js'
import { chips } from './chips.js'
import { mark } from './faults.js'
import { collectionPart } from './rolecollection.js'
import { collectionsOf, levelOf, levels, rulesOf } from './words.js'

/**
 * Changes a role, or makes one when there is none yet.
 * @param {any} context @param {any} role @param {() => void} saved
 */
export function roleForm(context, role, saved) {
  const before = role?.name ?? ''
  const rules = structuredClone(rulesOf(role ?? {}))
  const life = new AbortController()
  const signal = AbortSignal.any([context.signal, life.signal])
  const name = h('input', { value: before, required: true, maxlength: 64, autocomplete: 'off', spellcheck: 'false', placeholder: 'clerk', data: { testid: 'access-role-name' } })
  const json = h('pre', { class: 'json', tabindex: 0, aria: { label: 'JSON of the role' }, data: { testid: 'access-role-json' } })
  const show = () => {
    json.textContent = visible(`PUT /_fabric/${context.fabric}/_api/role/${name.value || 'NAME'}\n\n${JSON.stringify(rules, null, 2)}`, { lines: true })
  }
  name.addEventListener('input', show)
  const named = collections({ rules, context, signal, changed: show })
  const form = h('div', { class: 'col access-form' },
    before === '' && h('label', { class: 'field', data: { place: 'name' } }, h('span', {}, 'Name of the role'), name),
    general(rules, show), named.node, workers({ rules, context, signal, changed: show }))
  show()
  dialog({
    title: before ? `Role ${visible(before)}` : `New role in the fabric ${visible(context.fabric)}`,
    testid: 'access-role-dialog', wide: true, onClose: () => life.abort(),
    body: h('div', { class: 'access-editor' }, form, h('aside', { class: 'col', aria: { label: 'As JSON' } }, h('h3', {}, 'JSON'), json)),
    actions: [{ label: 'Cancel', kind: '' }, {
      label: before ? 'Save role' : 'Create role', kind: 'primary', testid: 'access-role-save',
      run: async () => {
        named.addTyped()
        if (before === '') await requireUnused(context.api, name.value.trim(), signal)
        let reply
        try {
          reply = await context.api.call('PUT', `/role/${segment(name.value.trim())}`, { body: rules, signal })
        } catch (error) {
          if (error.status !== 400 || !mark(form, error)) throw error
          return false
        }
        if (reply.warnings) context.toast('info', `The role ${visible(reply.name)} was saved with warnings: read them in the list.`)
        else context.toast('good', `The role ${visible(reply.name)} was saved.`)
        saved()
        return true
      },
    }],
  })
}

/** Throws if a role has this name, because PUT would replace it. @param {any} api @param {string} name @param {AbortSignal} signal */
async function requireUnused(api, name, signal) {
  const { result } = await api.call('GET', '/role', { signal })
  if (result.some((one) => one.name === name)) throw new Error(`The role ${visible(name)} exists. Choose another name, or change that role in the list.`)
}

/** The right to everything in the fabric. */
function general(rules, changed) {
  const right = h('select', { data: { testid: 'access-right-fabric' }, onchange: () => {
    if (right.value) rules.fabric = right.value.split(' ')
    else delete rules.fabric
    changed()
  } }, [['', 'Only what is chosen below'], ...levels.filter(([value]) => value)].map(([value, label]) => h('option', { value }, label)))
  right.value = levelOf(rules.fabric ?? [])
  return h('label', { class: 'field', data: { place: 'fabric' } }, h('span', {}, 'Everything in the fabric'), right)
}

/** The collections that the role names, and a list to add others: {node, addTyped()}. */
function collections({ rules, context, signal, changed }) {
  const schema = schemaOf(context.api, signal)
  const list = h('div', { class: 'col' })
  const none = h('p', { class: 'muted' }, 'Choose a collection to say what the role may do with it.')
  const add = h('select', { aria: { label: 'Add a collection' }, data: { testid: 'access-collection-add' }, onchange: () => {
    (rules.collections ??= {})[add.value] = ['read']
    part(add.value).querySelector('select').focus()
    offer()
    changed()
  } })
  let names = []
  /** @type {Map<string, ReturnType<typeof collectionPart>>} */
  const parts = new Map()

  function update() {
    for (const one of parts.values()) one.update()
    changed()
  }
  function addTyped() {
    parts.get('*')?.addTyped() // first, because the others may copy its fields
    for (const one of parts.values()) one.addTyped()
  }
  function part(of) {
    const made = collectionPart({ of, rules, schema, context, signal, changed: update, remove: () => {
      made.node.remove()
      parts.delete(of)
      offer()
      update()
      add.focus()
    } })
    parts.set(of, made)
    append(list, made.node)
    return made.node
  }
  function offer() {
    const there = collectionsOf(rules)
    none.hidden = there.length > 0
    replace(add, h('option', { value: '', disabled: true, selected: true }, 'Add a collection'),
      [...names.filter((one) => !there.includes(one)).map((one) => h('option', { value: one }, visible(one))), there.includes('*') ? null : h('option', { value: '*' }, 'All other collections')])
  }
  collectionsOf(rules).forEach(part)
  offer()
  schema.rightful().then((all) => {
    names = all.filter((one) => !one.system).map((one) => one.name)
    offer()
  })
  return { addTyped, node: h('section', { class: 'col', aria: { label: 'Collections' }, data: { place: 'collections' } }, h('h3', {}, 'Collections'), none, list, add) }
}

/** The query workers that the role may run. */
function workers({ rules, context, signal, changed }) {
  const place = h('div', { hidden: true })
  const before = Object.keys(rules.workers ?? {})
  const pick = chips({
    label: 'Query workers that it may run', testid: 'access-workers', place: 'workers', options: [], chosen: before, name: (one) => (one === '*' ? 'all' : one),
    changed: (chosen) => {
      rules.workers = Object.fromEntries(chosen.map((one) => [one, rules.workers?.[one] ?? ['run']]))
      if (chosen.length === 0) delete rules.workers
      changed()
    },
  })
  append(place, pick.node)
  place.hidden = before.length === 0
  context.api.call('GET', '/restql/user', { signal }).then(({ result }) => {
    if (result.length > 0) pick.offer([...result.map((one) => one.name), '*'])
    place.hidden &&= result.length === 0
  }, () => {}) // then there are none to choose from
  return place
}
