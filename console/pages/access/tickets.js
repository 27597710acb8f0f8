// Tickets: tokens that let a browser or a colleague do what some roles allow, for some minutes.

import { dialog } from '../../app/dialog.js'
import { h } from '../../app/dom.js'
import { stringify } from '../../app/json.js'
import { time, visible } from '../../app/text.js'
import { attributes } from './attributes.js'
import { chips } from './chips.js'
import { copyField } from './copy.js'

/** @param {any} context @param {string[]} roles those of the fabric */
export function ticketDialog(context, roles) {
  const picked = chips({ label: 'Roles', testid: 'access-ticket-roles', options: roles, hint: 'Without a role the ticket allows what you may do in this fabric.' })
  const given = attributes({ testid: 'access-ticket-attributes', hint: 'For conditions of roles, such as user for @user.' })
  const minutes = h('input', { type: 'number', min: 1, max: 1440, step: 1, required: true, value: 15, data: { testid: 'access-ticket-minutes' } })
  dialog({
    title: `New ticket for the fabric ${visible(context.fabric)}`,
    testid: 'access-ticket-dialog',
    body: h('div', { class: 'col' }, picked.node, given.node, h('label', { class: 'field' }, h('span', {}, 'Valid for how many minutes'), minutes)),
    actions: [{ label: 'Cancel', kind: '' }, {
      label: 'Create ticket', kind: 'primary', testid: 'access-ticket-save',
      run: async () => {
        const body = { attributes: given.value, seconds: Number(minutes.value) * 60, ...(picked.chosen.length > 0 ? { roles: picked.chosen } : {}) }
        shown(context, await context.api.call('POST', '/ticket', { body: stringify(body), signal: context.signal }))
      },
    }],
  })
}

function shown(context, { ticket, expires }) {
  const address = `${location.origin}/_fabric/${encodeURIComponent(context.fabric)}/_api/collection`
  const example = `await (await fetch(${JSON.stringify(address)}, { headers: { Authorization: "bearer ${ticket}" } })).json()`
  dialog({
    title: 'The ticket', testid: 'access-ticket-shown', closable: false,
    body: h('div', { class: 'col' }, h('p', {}, `It is valid until ${time(expires * 1000)} and is shown only now.`),
      copyField('Ticket', ticket, 'access-ticket'), copyField('Example for a browser: lists the collections', example, 'access-ticket-example')),
    actions: [{ label: 'Close', kind: 'primary', testid: 'access-ticket-close' }],
  })
}
