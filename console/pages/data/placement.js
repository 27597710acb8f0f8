// The placement of a collection in forms and descriptions.
import { h, replace } from '../../app/dom.js'
import { listRegions, shardOf, storedWords } from '../../app/regions.js'
import { field, input, select, words } from './parts.js'

const RULES = [['', 'Global: at every location'], ['by', 'In the region that a field names'], ['here', 'In the region where it is written'], ['shardBy', 'In shards, by the hash of a field']]

/**
 * The fields for the placement of a new collection or stream. They appear only in a fabric with regions.
 * @param {any} context
 */
export function placementFields(context) {
  const rule = select('data-placement', RULES, { onchange: show })
  const by = input('data-placement-field', { required: true })
  const here = input('data-placement-here', { required: true })
  const shards = input('data-placement-shards', { type: 'number', min: 2, max: 64, value: '8', required: true })
  const details = h('div', { class: 'col' })
  const node = h('div', { class: 'col', hidden: true }, field('Placement', rule, 'Where each row is stored. It cannot be changed later.'), details)

  function show() {
    replace(details, {
      by: () => field('Placing field', by, 'It holds a region, such as eu, or a regional key, such as eu:ana. For key-values and streams, enter _key.'),
      here: () => field('Regions', here, 'Separated by commas. A row goes to the first one that has the receiving location.'),
      shardBy: () => [field('Placing field', by, 'Rows with equal values are stored together. For key-values and streams, enter _key.'), field('Shards', shards)],
    }[rule.value]?.())
  }

  listRegions(context).then((regions) => {
    node.hidden = regions.length === 0
    here.value = regions.map((one) => one.name).filter((name) => shardOf(name).of === 0).join(', ')
  }, () => {}) // the dialog reports an unreachable location when it is sent
  return {
    node,
    /** @returns {import('../../app/regions.js').Placement | undefined} */
    value: () => ({ by: { by: by.value.trim() }, here: { here: words(here.value) }, shardBy: { shardBy: by.value.trim(), shards: Number(shards.value) } })[rule.value],
  }
}

/** Says where a removal takes effect. @param {any} context */
export const reach = ({ region }) => (region ? `in region ${region.name}` : 'at every location')

/** Says where a regional document is stored; null for a global one. @param {any} host @param {string} key */
export function storedCard({ context, name }, key) {
  if (!context.region) return null
  return h('section', { class: 'card col', data: { testid: 'data-stored' } }, h('h3', null, 'Region'), h('p', null, storedWords(context.region)),
    h('a', { href: context.href('planet', [], { document: `${name}/${key}` }) }, 'Show on the map'))
}
