// Choices as buttons that stay pressed.

import { append, h } from '../../app/dom.js'
import { visible } from '../../app/text.js'

/**
 * A multiple choice of a few options: {node, chosen, offer(more)}. With `other`, a further option can be typed.
 * @param {{label: string, testid: string, options: string[], chosen?: string[], changed?: (chosen: string[]) => void, hint?: string,
 *   other?: string, place?: string, name?: (value: string) => string, disabled?: boolean}} how
 */
export function chips({ label, testid, options, chosen = [], changed = () => {}, hint = '', other = '', place = null, name = (value) => value, disabled = false }) {
  const picked = new Set(chosen)
  const there = new Set()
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
      there.add(value)
      append(list, chip(value))
    }
  }

  const typed = other && typedChoice(other, testid, (value) => {
    if (!picked.has(value)) {
      picked.add(value)
      changed([...picked])
    }
    offer([value])
  })
  offer([...chosen, ...options])
  return {
    node: h('fieldset', { class: 'access-pick', data: { testid, place } }, h('legend', {}, label), hint && h('p', { class: 'muted' }, hint), list, typed),
    offer,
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
  return h('div', { class: 'row access-other' }, input, h('button', { class: 'button small', type: 'button', onclick: add }, 'Add'))
}
