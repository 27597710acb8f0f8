// Opens the console as a role sees it.

import { dialog } from '../../app/dialog.js'
import { h } from '../../app/dom.js'
import { stringify } from '../../app/json.js'
import { visible } from '../../app/text.js'
import { attributes } from './attributes.js'
import { attributesIn } from './condition.js'

const seconds = 3600

/** @param {any} context @param {any} role with its name */
export function viewDialog(context, role) {
  const wanted = [...new Set(Object.values(role.rows ?? {}).flatMap((one) => attributesIn(one)))]
  const given = attributes({
    testid: 'access-view-attributes', wanted,
    hint: wanted.length > 0 ? 'The role selects documents by these attributes of the viewer.' : 'This role uses no attributes.',
  })
  dialog({
    title: `See what ${visible(role.name)} sees`, testid: 'access-view-dialog',
    body: h('div', { class: 'col' }, h('p', {}, 'Data and Query open as somebody with this role sees them. A line at the top leads back to your own view.'), given.node),
    actions: [{ label: 'Cancel', kind: '' }, {
      label: 'Open the view', kind: 'primary', testid: 'access-view-open',
      run: async () => {
        // The session keeps the attributes only to show them. As text, large numbers keep their digits there.
        const shown = Object.entries(given.value).map(([name, value]) => [name, typeof value === 'string' ? value : stringify(value)])
        const as = { role: role.name, fabric: context.fabric, attributes: Object.fromEntries(shown) }
        const { ticket } = await context.api.call('POST', '/ticket', { body: stringify({ roles: [role.name], attributes: given.value, seconds }), signal: context.signal })
        await context.viewAs({ kind: 'token', value: ticket, tenant: context.tenant, user: context.user, as })
      },
    }],
  })
}
