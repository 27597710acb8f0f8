// The condition that selects the documents of a collection that a role can see, with a preview of the matches.

import { aborted } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { stringify } from '../../app/json.js'
import { short, visible } from '../../app/text.js'
import { valueOf } from './attributes.js'
import { attributesIn, equals, matches } from './condition.js'

const pauseMs = 300 // after the last letter

/**
 * {node, offer(fields), inherit(condition)}: offer fills the list of fields that a condition can be made of. inherit sets the
 * wildcard's condition, which applies while the input is empty.
 * @param {{of: string, value: string, context: any, signal: AbortSignal, changed: (condition: string) => void}} how
 */
export function rowsField({ of, value, context, signal, changed }) {
  const condition = h('input', {
    class: 'mono', value, placeholder: 'All documents', autocomplete: 'off', spellcheck: 'false', aria: { label: `Condition for documents of ${of}` }, data: { testid: `access-rows-${of}` },
    oninput: () => take(),
  })
  const field = h('select', { aria: { label: 'Field' }, data: { testid: `access-rows-field-${of}` } })
  const equal = h('input', { value: '@user', autocomplete: 'off', spellcheck: 'false', aria: { label: 'Value' }, data: { testid: `access-rows-value-${of}` } })
  const maker = h('div', { class: 'row access-maker', hidden: true }, h('span', { class: 'muted' }, 'Only where'), field, h('span', { class: 'muted' }, 'is'), equal,
    h('button', { class: 'button small', type: 'button', data: { testid: `access-rows-use-${of}` }, onclick: () => {
      condition.value = equals(field.value, equal.value.trim(), valueOf(equal.value))
      take()
    } }, 'Use'))
  const preview = of === '*' ? { node: null, show() {} } : previewOf({ of, context, signal })
  const hint = h('span', {}, 'Empty: all.')
  let inherited = ''

  function take() {
    changed(condition.value.trim())
    preview.show(condition.value.trim() || inherited)
  }
  preview.show(value)
  return {
    node: h('fieldset', { class: 'access-pick', data: { place: `rows.${of}` } }, h('legend', {}, 'Which documents'),
      h('p', { class: 'muted' }, hint, ' @user is the name of the caller; other attributes work in the same way.'), maker, condition, preview.node),
    /** @param {string} next */
    inherit(next) {
      if (next === inherited) return
      inherited = next
      condition.placeholder = visible(next) || 'All documents'
      hint.textContent = next ? 'Empty: the condition of "All other collections" applies. A condition here replaces it.' : 'Empty: all.'
      preview.show(condition.value.trim() || inherited)
    },
    offer(fields) {
      maker.hidden = fields.length === 0
      replace(field, fields.map((one) => h('option', { value: one }, visible(one))))
    },
  }
}

// previewOf shows how many documents a condition matches, and the first ones, for attributes that can be tried.
function previewOf({ of, context, signal }) {
  const tried = { user: context.user }
  const inputs = h('div', { class: 'row' })
  const told = h('p', { role: 'status', data: { testid: `access-rows-count-${of}` } })
  const list = h('ul', { class: 'access-some mono', data: { testid: `access-rows-some-${of}` } })
  const node = h('div', { class: 'col access-preview', hidden: true }, inputs, told, list)
  let [condition, names, turn] = ['', '', {}]
  let timer

  async function ask() {
    const mine = (turn = {})
    try {
      const found = await matches(context.api, of, condition, tried, signal)
      if (mine !== turn) return
      told.textContent = `Matches ${found.count} of ${found.all} documents.`
      replace(list, found.some.map((one) => h('li', {}, h('bdi', {}, visible(short(stringify(bare(one)), 160))))))
    } catch (error) {
      if (mine !== turn || aborted(error)) return
      told.textContent = visible(error.message.split('\n')[0].replace(/, at line \d+, column \d+$/, ''))
      replace(list)
    }
  }
  function later() {
    clearTimeout(timer)
    timer = setTimeout(() => { if (!signal.aborted) ask() }, pauseMs)
  }
  function show(next) {
    condition = next
    node.hidden = next === ''
    turn = {}
    if (node.hidden) return clearTimeout(timer)
    const wanted = attributesIn(next)
    if (wanted.join() !== names) {
      names = wanted.join()
      replace(inputs, wanted.length > 0 && h('span', { class: 'muted' }, 'Try it with'), wanted.map((name) => h('label', { class: 'row' }, `@${name}`, h('input', {
        value: tried[name] ?? '', data: { testid: `access-try-${of}-${name}` },
        oninput: (event) => {
          tried[name] = valueOf(event.target.value)
          later()
        },
      }))))
    }
    later()
  }
  return { node, show }
}

const bare = (document) => Object.fromEntries(Object.entries(document).filter(([name]) => name !== '_id' && name !== '_rev'))
