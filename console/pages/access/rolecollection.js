// The part of a role for one collection: the right, hidden fields, writable fields, and the row condition.

import { h } from '../../app/dom.js'
import { icon } from '../../app/icons.js'
import { visible } from '../../app/text.js'
import { chips } from './chips.js'
import { pathText } from './condition.js'
import { rowsField } from './rolerows.js'
import { entryFor, levelOf, levels, rightsTo, wildcardFor } from './words.js'

const own = ['_key', '_id', '_rev', '_from', '_to'] // cannot be hidden

/** Writes one part of the rules of a collection, or takes it out. */
function put(rules, part, of, value) {
  rules[part] ??= {}
  if (value === undefined) delete rules[part][of]
  else rules[part][of] = value
  if (Object.keys(rules[part]).length === 0) delete rules[part]
}

/**
 * {node, update(), addTyped()}: update shows the rules that apply now, which can be the wildcard's. addTyped chooses the fields that
 * are typed but not added yet.
 * @param {{of: string, rules: any, schema: any, context: any, signal: AbortSignal, changed: () => void, remove: () => void}} how `rules` are
 *   changed in place
 */
export function collectionPart({ of, rules, schema, context, signal, changed, remove }) {
  const words = of === '*' ? 'All other collections' : visible(of)
  const right = h('select', {
    value: '', aria: { label: `Right to ${words}` }, data: { testid: `access-right-${of}` },
    onchange: () => {
      put(rules, 'collections', of, right.value.split(' ').filter(Boolean))
      changed()
    },
  }, levels.map(([value, label]) => h('option', { value }, label)))
  right.value = levelOf(rightsTo(rules, of))
  const say = (part, chosen) => {
    // A collection's entry replaces the wildcard's. So it starts as a copy of that, and has an effect even when it is empty.
    const fields = { ...entryFor(rules.fields, of) }
    if (chosen.length > 0) fields[part] = chosen
    else delete fields[part]
    put(rules, 'fields', of, Object.keys(fields).length > 0 || wildcardFor(rules.fields, of) ? fields : undefined)
    changed()
  }
  const pick = (part, label, hint) => chips({
    label, hint, testid: `access-${part}-${of}`, place: `fields.${of}.${part}`, options: [], other: 'Another field, such as address.street', changed: (chosen) => say(part, chosen),
  })
  const hide = pick('hide', 'Hidden fields', '')
  const change = pick('change', 'Fields that may be changed', 'None chosen: all that are not hidden.')
  const rows = rowsField({ of, value: rules.rows?.[of] ?? '', context, signal, changed: (condition) => {
    put(rules, 'rows', of, condition || undefined)
    changed()
  } })
  if (of !== '*') {
    schema.attributes(of).then((found) => {
      const paths = found.filter((one) => !own.includes(one.name)).flatMap((one) => [pathText([one.name]), ...one.inner.map((name) => pathText([one.name, name]))])
      for (const part of [hide, change, rows]) part.offer(paths)
    })
  }
  const source = h('p', { class: 'muted' })
  function update() {
    const fields = entryFor(rules.fields, of)
    hide.set(fields?.hide ?? [])
    change.set(fields?.change ?? [])
    rows.inherit(wildcardFor(rules.rows, of) ?? '')
    source.hidden = !wildcardFor(rules.fields, of)
    source.textContent = rules.fields?.[of] ? 'The fields below replace those of "All other collections".' : 'The fields below follow "All other collections" until you change them here.'
  }
  update()
  const more = h('details', { class: 'col', open: Boolean(entryFor(rules.fields, of) || entryFor(rules.rows, of)), data: { testid: `access-more-${of}` } },
    h('summary', {}, 'Fields and documents'), h('div', { class: 'col' }, rows.node, source, hide.node, change.node))
  const node = h('section', { class: 'access-collection', aria: { label: words }, data: { place: `fields.${of}`, testid: `access-collection-${of}` } },
    h('div', { class: 'row', data: { place: `collections.${of}` } }, h('h3', { class: 'grow clip' }, words), right, h('button', {
      class: 'button quiet icon-only', type: 'button', title: 'Leave out', aria: { label: `Leave out ${words}` },
      onclick: () => {
        for (const part of ['collections', 'fields', 'rows']) put(rules, part, of, undefined)
        remove()
      },
    }, icon('close'))), more)
  return { node, update, addTyped: () => [hide, change].forEach((part) => part.addTyped()) }
}
