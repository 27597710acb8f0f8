// The search box above the documents. Its text is part of the filter, and so of the address.
import { h } from '../../app/dom.js'
import { button, input } from './parts.js'
import { fromQuery, toQuery } from './filter.js'

/** The error number of a search in a collection without an inverted index. */
export const NO_INDEX = 1571

/**
 * @param {any} host
 * @param {() => void} again loads the list if the text has not changed
 * @returns {{node: HTMLElement, set: (text: string) => void}}
 */
export function searchBox(host, again) {
  const applied = () => fromQuery(host.route.query)
  const box = input('data-search', { type: 'search', placeholder: 'Search text', value: applied().search, aria: { label: `Search ${host.name}` }, oninput: () => { if (box.value === '') apply() } })
  function apply() {
    const search = box.value.trim()
    if (search === applied().search) again()
    else host.store.go([host.name], toQuery({ ...applied(), search }))
  }
  const node = h('form', { class: 'row data-lookup', role: 'search', aria: { label: host.name }, onsubmit: event => { event.preventDefault(); apply() } }, box)
  return { node, set(text) { box.value = text } }
}

/**
 * Offers the index that a search needs.
 * @param {any} host
 * @returns {HTMLElement}
 */
export function indexOffer(host) {
  async function create() {
    const fields = await textFields(host).catch(() => []) // they are only a suggestion
    if (!host.signal.aborted) host.store.go([host.name], { tab: 'indexes', index: 'inverted', fields: fields.join(','), name: 'search' })
  }
  return h('div', { class: 'card row', role: 'status' },
    h('p', { class: 'grow' }, 'This collection has no search index. Create one here, or add a line such as ', h('code', null, 'search: [name, description]'), ' to it in selvedge.yaml.'),
    button('data-search-index', 'Create a search index', create, { kind: 'primary' }))
}

/**
 * The fields that most often hold text in a sample of the documents. An index treats its first field as the title.
 * @param {any} host
 * @returns {Promise<string[]>}
 */
async function textFields(host) {
  const query = `FOR d IN @@c LIMIT 100 FOR a IN ATTRIBUTES(d, true) FILTER IS_STRING(d[a])
    COLLECT name = a WITH COUNT INTO n SORT name IN ["name", "title"] DESC, n DESC, name LIMIT 8 RETURN name`
  const { result } = await host.api.call('POST', '/cursor', { body: { query, bindVars: { '@c': host.name } }, signal: host.signal })
  return result.filter(name => /^[\p{L}\p{N}_-]+$/u.test(name))
}
