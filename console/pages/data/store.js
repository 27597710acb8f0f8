// What the parts of the data page share: the collections of the fabric, the
// undo of the last removal, and the way to addresses.
import { visible } from '../../app/text.js'
import { h } from '../../app/dom.js'
import { segment } from '../../app/api.js'
import { conceal, href } from '../../app/router.js'
import { draftsOf } from './drafts.js'

export const KINDS = {
  document: { word: 'documents', one: 'document', title: 'Documents', text: 'JSON objects under a key.' },
  edge: { word: 'edges', one: 'edge', title: 'Edges', text: 'Documents with _from and _to that connect two documents.' },
  kv: { word: 'entries', one: 'entry', title: 'Key-values', text: 'One value per key, with an optional expiry.' },
  stream: { word: 'messages', one: 'message', title: 'Stream', text: 'Messages in the order in which they arrive.' },
  derived: { word: 'rows', one: 'row', title: 'Materialized query', text: 'The rows of a query, which every location keeps up to date as the data changes.' },
  series: { word: 'points', one: 'point', title: 'Time series', text: 'Points with a time and numbers, grouped into series. Points are written once and not changed.' },
}

/** 'document', 'edge', 'kv', 'series', 'derived' or 'stream'. */
export function kindOf(info) {
  if (info.isStream) return 'stream'
  if (info.materialized) return 'derived'
  if (info.timeseries) return 'series'
  if (info.collectionModel === 'KV') return 'kv'
  return info.type === 3 ? 'edge' : 'document'
}

export class Store {
  /** The view of a placed collection has a store of its own, with that of the page as its parent. */
  constructor(context, parent = null) {
    this.parent = parent
    this.regions = new Map() // the chosen region of each placed collection
    this.context = context
    this.api = context.api
    this.collections = new Map()
    this.listeners = new Set()
    this.drafts = parent?.drafts ?? draftsOf(context) // what was typed and not saved
    this.file = null // chosen for a collection that was just made
    this.removed = null // {collection, key, text}: what can be put back
  }

  /** Reads the collections; system ones come last and are marked. */
  async load(signal = this.context.signal) {
    const [all, kv] = await Promise.all([
      this.api.call('GET', '/collection', { signal }),
      this.api.call('GET', '/kv', { signal }),
    ])
    this.hasPlaced = all.result.some(info => info.placement)
    if (this.hasPlaced) conceal(this.context.fabric)
    const expires = new Map(kv.result.map(k => [k.name, k.expiration]))
    const before = this.collections
    this.collections = new Map(all.result.map(info => {
      info.expiration = expires.get(info.name) ?? false
      info.count = before.get(info.name)?.count
      return [info.name, info]
    }))
    this.tell()
  }

  /** The collections, or the streams, with a text in their name; those of the system only when asked for. */
  named(text, system, streams = false) {
    const wanted = text.trim().toLowerCase()
    return [...this.collections.values()].filter(c => Boolean(c.isStream) === streams && (system || !(c.isSystem || c.name.startsWith('_'))) && c.name.toLowerCase().includes(wanted))
  }

  /** Reads the collections again because somebody asked; says so when that fails. */
  refresh() {
    for (const info of this.collections.values()) info.count = undefined // counted again where it is seen
    return this.load().catch(error => { if (error?.name !== 'AbortError') this.context.toast('bad', `${error.message}. ${error.next ?? ''}`) })
  }

  async count(name, signal = this.context.signal) {
    const { count } = await this.api.call('GET', `/collection/${segment(name)}/count`, { signal })
    const info = this.collections.get(name)
    if (info) info.count = count
    this.tell(name)
    return count
  }

  /** Calls fn whenever the collections, or one of them, changed. */
  subscribe(fn) {
    this.listeners.add(fn)
    return () => this.listeners.delete(fn)
  }

  tell(name) { for (const fn of this.listeners) fn(name) }

  /** Goes to an address of the page; says so when there cannot be one. */
  go(path, query = {}, how = {}) {
    try {
      path.forEach(segment)
    } catch (error) {
      this.context.toast('bad', `${error.message}. ${error.next}`)
      return
    }
    const { region } = this.context
    if (region && path.length === 1) { // Back and a reload must not send a filter to another region
      query = { ...query, region: region.name }
    }
    this.context.navigate('data', path, query, how)
  }
}

/** A link within the page; a click with a key pressed opens it elsewhere, as links do. */
export function link(store, path, label, { query = {}, ...props } = {}) {
  return h('a', {
    href: href('data', path, query, store.context.fabric),
    ...props,
    onclick(event) {
      if (event.metaKey || event.ctrlKey || event.shiftKey || event.altKey || event.button !== 0) return
      event.preventDefault()
      event.stopPropagation() // a row of a table would open itself, too
      store.go(path, query)
    },
  }, typeof label === 'string' ? visible(label) : label)
}

/** A link to the document of a handle such as places/fra; text when it is no handle. */
export function handleLink(store, handle) {
  const slash = handle.indexOf('/')
  if (slash <= 0 || slash === handle.length - 1) return visible(handle)
  return link(store, [handle.slice(0, slash), handle.slice(slash + 1)], handle, { class: 'mono data-handle' })
}

/** The path of a document below F. */
export const documentPath = (collection, key) => `/document/${segment(collection)}/${segment(key)}`
