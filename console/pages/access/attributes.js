// Attributes of a user, a key or a ticket: named values that the conditions of roles refer to as @name.

import { append, h } from '../../app/dom.js'
import { icon } from '../../app/icons.js'
import { Exact, parse, stringify } from '../../app/json.js'

/** Reads a typed value: numbers, true, false and arrays as such, everything else as text. @param {string} text */
export function valueOf(text) {
  try {
    const value = parse(text)
    if (value instanceof Exact) return value
    return value === null || (typeof value === 'object' && !Array.isArray(value)) ? text : value
  } catch {
    return text
  }
}

/** Writes a value as valueOf reads it. An input cannot hold an empty string or a line break, so those get quotes. */
const written = (value) => (typeof value === 'string' && /^.+$/.test(value) && valueOf(value) === value ? value : stringify(value))

/**
 * Rows of names and values: {node, value}. Rows without a name or a value do not count.
 * `value` can hold Exact numbers, so callers send it with stringify. `wanted` names rows that start without a value.
 * @param {{testid: string, given?: Record<string, any>, wanted?: string[], hint?: string}} how
 */
export function attributes({ testid, given = {}, wanted = [], hint = '' }) {
  const list = h('div', { class: 'col access-attributes' })
  const rows = new Set()

  function add(name, value) {
    const row = {
      name: h('input', { value: name, placeholder: 'name', autocomplete: 'off', spellcheck: 'false', maxlength: 100, aria: { label: 'Name of the attribute' }, data: { testid: `${testid}-name` } }),
      value: h('input', { value, placeholder: 'value', autocomplete: 'off', spellcheck: 'false', aria: { label: name ? `Value of ${name}` : 'Value of the attribute' }, data: { testid: `${testid}-value${name && '-'}${name}` } }),
    }
    const node = h('div', { class: 'row access-attribute' }, row.name, row.value, h('button', {
      class: 'button quiet icon-only', type: 'button', title: 'Remove', aria: { label: `Remove the attribute ${name}` },
      onclick: () => {
        rows.delete(row)
        node.remove()
        more.focus()
      },
    }, icon('close')))
    rows.add(row)
    append(list, node)
    return row
  }

  const more = h('button', { class: 'button small', type: 'button', data: { testid: `${testid}-add` }, onclick: () => add('', '').name.focus() }, 'Add an attribute')
  for (const [name, value] of Object.entries(given)) add(name, written(value))
  for (const name of wanted) add(name, '')
  return {
    node: h('fieldset', { class: 'access-pick', data: { testid } }, h('legend', {}, 'Attributes'), hint && h('p', { class: 'muted' }, hint), list, more),
    get value() {
      const filled = [...rows].map((row) => [row.name.value.trim(), row.value.value]).filter(([name, value]) => name !== '' && value !== '')
      return Object.fromEntries(filled.map(([name, value]) => [name, valueOf(value)]))
    },
  }
}
