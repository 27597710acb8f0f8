// Shows the server's error about a role at the field that it concerns.

import { h } from '../../app/dom.js'
import { visible } from '../../app/text.js'

/** Splits a message such as "bad argument: rows.orders: ..." into the place and what is wrong there. @param {string} message */
export function placed(message) {
  const [, place, text] = /\b((?:rows|fields|collections|workers|fabric|operations)(?:\.[^:\s]+)?): ([\s\S]+)/.exec(message) ?? []
  if (place) return { place, text }
  const [, wrong] = /\brole "[^"]*": ([\s\S]+)/.exec(message) ?? []
  return wrong ? { place: 'name', text: wrong } : { place: '', text: message }
}

/** Marks the field of a fault within a form, and gives it the focus. False when the form has no such field. */
export function mark(form, error) {
  for (const old of form.querySelectorAll('.access-fault')) old.remove()
  const { place, text } = placed(error.message)
  const parts = place.split('.')
  for (let n = parts.length; n > 0 && place; n--) {
    const node = [...form.querySelectorAll('[data-place]')].find((one) => one.dataset.place === parts.slice(0, n).join('.'))
    if (!node) continue
    for (let above = node; above && above !== form; above = above.parentElement) if (above instanceof HTMLDetailsElement) above.open = true
    node.append(h('p', { class: 'bad access-fault', role: 'alert', data: { testid: 'access-fault' } }, visible(text, { lines: true })))
    node.querySelector('input, select, button')?.focus()
    return true
  }
  return false
}
