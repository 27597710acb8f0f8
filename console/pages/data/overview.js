// All collections of the fabric in one table: kind, count, indexes, declared types.
import { h, replace } from '../../app/dom.js'
import { placementWords } from '../../app/regions.js'
import { count, plural, visible } from '../../app/text.js'
import { empty } from '../../app/states.js'
import { table } from '../../app/table.js'
import { aborted, button, checkbox, input, scope } from './parts.js'
import { KINDS, kindOf, link } from './store.js'
import { createCollection, importNew } from './create.js'
import { declarationWords } from './declaring.js'

export function overviewView(host) {
  const { store } = host
  const life = scope(host.signal)
  const indexes = new Map() // name -> words, asked for when a row comes into sight
  const first = empty({
    title: 'No collections yet', text: 'A collection holds documents, edges, key-values or time series. Import a CSV or JSON file into a new one, or create it empty.',
    action: h('div', { class: 'row data-first', data: { needs: 'admin' } }, importNew(store, 'data-overview-import', { kind: 'primary' }), button('data-overview-create', 'New collection', () => createCollection(store))),
  })
  const nothing = h('div')
  const grid = table({
    label: 'Collections', testid: 'data-overview', rowId: c => c.name, onOpen: c => store.go([c.name]),
    empty: nothing,
    columns: [
      { name: 'name', title: 'Collection', width: 'minmax(9rem, 1.2fr)', cell: c => link(store, [c.name], c.name) },
      { name: 'kind', title: 'Kind', width: `minmax(7rem, ${store.hasPlaced ? 1.6 : 0.7}fr)`, cell: c => KINDS[kindOf(c)].title + (c.isLocal ? ', local' : '') + (c.placement ? `, ${visible(placementWords(c.placement))}` : '') },
      { name: 'count', title: 'Count', width: 'minmax(5rem, 0.5fr)', align: 'right', cell: c => late(counted, c, 'count') },
      { name: 'indexes', title: 'Indexes', width: 'minmax(8rem, 1fr)', wide: true, cell: c => late(indexed, c, 'indexes') },
      { name: 'crdt', title: 'CRDT types', width: 'minmax(8rem, 1.2fr)', wide: true, cell: c => Object.entries(c.crdt ?? {}).map(([path, d]) => `${path}: ${declarationWords(d)}`).join('; ') },
    ],
  })

  /** A cell that is filled when its words have come. */
  function late(ask, c, what) {
    const node = h('span', { data: { [what]: c.name } })
    ask(c).then(words => { node.textContent = words; node.title = words }, error => { if (!aborted(error)) { node.textContent = error.code === 'outside-region' ? 'regional' : 'not known'; node.title = error.message } })
    return node
  }

  async function counted(c) { return count(c.count ?? await store.count(c.name, life.signal)) }

  function indexed(c) {
    if (kindOf(c) === 'series') return Promise.resolve('')
    if (!indexes.has(c.name)) {
      const asked = host.api.call('GET', '/index', { query: { collection: c.name }, signal: life.signal })
        .then(({ indexes: all }) => all.filter(x => x.type !== 'primary' && x.type !== 'edge').map(x => `${x.name} (${x.type})`).join(', '))
      asked.catch(() => indexes.delete(c.name)) // asked again when the row is drawn again
      indexes.set(c.name, asked)
    }
    return indexes.get(c.name)
  }

  const find = input('data-collection-find', { type: 'search', placeholder: 'Find a collection', aria: { label: 'Find a collection' }, oninput: () => show() })
  const system = checkbox('data-system', 'System collections', { onchange: () => show() })
  const bar = h('div', { class: 'toolbar' }, find, system.node, h('span', { class: 'grow' }),
    button('data-collections-reload', 'Refresh', () => store.refresh()),
    h('span', { data: { needs: 'admin' } }, importNew(store, 'data-import-new')),
    button('data-create', 'New collection', () => createCollection(store), { kind: 'primary', data: { testid: 'data-create', needs: 'admin' } }))
  const foot = h('p', { class: 'muted', role: 'status' })
  function show() {
    const shown = store.named(find.value, system.box.checked)
    const none = store.named('', system.box.checked).length === 0
    find.hidden = none && !system.box.checked
    replace(nothing, none ? first : empty({ title: `No collection has \u201c${visible(find.value.trim())}\u201d in its name` }))
    grid.setRows(shown)
    replace(foot, shown.length > 0 ? plural(shown.length, 'collection') : '')
  }
  show()
  const stop = store.subscribe(name => { if (name === undefined) show() })
  return { node: h('div', { class: 'col data-fill' }, bar, h('div', { class: 'data-table' }, grid.node), foot), close() { stop(); life.close() } }
}
