// The data page: fabrics, collections of every kind, and what is in them.
//   /console/data                  all collections; ?tab=fabrics, conflicts
//   /console/data/COLLECTION       a collection; ?tab= says which part
//   /console/data/COLLECTION/KEY   a document
import { h, replace } from '../../app/dom.js'
import { aborted, problem } from './parts.js'
import { Store } from './store.js'
import { collectionList } from './list.js'
import { collectionView } from './collection.js'
import { homeView } from './home.js'
import { PlacedView } from './placed.js'

export const title = 'Data'

export function mount(root, context) {
  const store = new Store(context)
  const list = collectionList(store)
  const main = h('div', { class: 'data-main', role: 'region', aria: { label: 'Data' } })
  root.classList.add('data-page')
  replace(root, main)
  const views = switcher(store, main, list)

  async function load() {
    replace(main, h('p', { class: 'muted', role: 'status' }, 'Loading collections'))
    try {
      await store.load()
      views.show(context.route)
    } catch (error) {
      if (aborted(error)) return
      replace(main, problem(error, load))
    }
  }
  let ready = load()
  return {
    unmount() { views.close(); list.close() },
    changed(route) { ready = ready.then(() => { if (!context.signal.aborted) views.show(route) }) },
  }
}

/** Keeps the view that belongs to the address, and makes another when it must. */
function switcher(store, main, list) {
  let current = null
  let name
  const drop = () => { current?.close(); current = null }
  const open = route => {
    drop()
    if (!name) current = homeView(store, route)
    else current = store.collections.get(name)?.placement ? new PlacedView(store, name, route) : collectionView(store, name, route, open)
    replace(main, current.node)
  }
  return {
    show(route) {
      const [collection = ''] = route.path
      beside(list.node, main, collection !== '')
      list.select(collection || null)
      if (current && name === collection) return current.changed(route)
      name = collection
      open(route)
    },
    close: drop,
  }
}

/** The list of collections stands beside what is in one of them; the start page has a table of them. */
function beside(list, main, wanted) {
  main.parentElement?.classList.toggle('data-inside', wanted)
  if (!wanted) list.remove()
  else if (!list.isConnected) main.before(list)
}
