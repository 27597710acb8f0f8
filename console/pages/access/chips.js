// Choices as buttons that stay pressed.

import { append, h } from '../../app/dom.js'
import { visible } from '../../app/text.js'

/**
 * A multiple choice of a few options: {node, chosen, offer(more), set(chosen), addTyped()}. With `other`, a further option can be typed;
 * addTyped chooses it as the Add button does. set does not call `changed`.
 * @param {{label: string, testid: string, options: string[], chosen?: string[], changed?: (chosen: string[]) => void, hint?: string,
 *   other?: string, place?: string, name?: (value: string) => string, disabled?: boolean}} how
 */
export function chips({ label, testid, options, chosen = [], changed = () => {}, hint = '', other = '', place = null, name = (value) => value, disabled = false }) {
  let picked = new Set(chosen)
  const there = new Map() // the button of each option
  const list = h('div', { class: 'row access-chips' })

  function chip(value) {
    const node = h('button', {
      class: 'button small access-chip', type: 'button', disabled, aria: { pressed: picked.has(value) }, data: { testid: `${testid}-${value}` },
      onclick: () => press(value, node),
    }, h('bdi', {}, visible(name(value))))
    return node
  }

  function press(value, node) {
    if (!picked.delete(value)) picked.add(value)
    node.setAttribute('aria-pressed', String(picked.has(value)))
    changed([...picked])
  }

  function offer(more) {
    for (const value of more) {
      if (there.has(value)) continue
      there.set(value, chip(value))
      append(list, there.get(value))
    }
  }

  /** @param {string[]} values */
  function set(values) {
    picked = new Set(values)
    offer(values)
    for (const [value, node] of there) node.setAttribute('aria-pressed', String(picked.has(value)))
  }

  const typed = other ? typedChoice(other, testid, (value) => {
    offer([value])
    if (!picked.has(value)) press(value, there.get(value))
  }) : null
  offer([...chosen, ...options])
  return {
    node: h('fieldset', { class: 'access-pick', data: { testid, place } }, h('legend', {}, label), hint && h('p', { class: 'muted' }, hint), list, typed?.node),
    offer,
    set,
    addTyped: () => typed?.add(),
    get chosen() { return [...picked] },
  }
}

function typedChoice(label, testid, take) {
  const input = h('input', { autocomplete: 'off', spellcheck: 'false', placeholder: label, aria: { label }, data: { testid: `${testid}-other` } })
  const add = () => {
    if (input.value.trim()) take(input.value.trim())
    input.value = ''
  }
  input.addEventListener('keydown', (event) => {
    if (event.key !== 'Enter') return
    event.preventDefault()
    add()
  })
  return { add, node: h('div', { class: 'row access-other' }, input, h('button', { class: 'button small', type: 'button', onclick: add }, 'Add')) }
}
