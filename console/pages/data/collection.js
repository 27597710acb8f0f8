// One collection: its head, its tabs, and the document that is open.
import { h, replace } from '../../app/dom.js'
import { segment } from '../../app/api.js'
import { showTab } from '../../app/tabs.js'
import { count } from '../../app/text.js'
import { aborted, button, checkbox, formDialog, problem, scope } from './parts.js'
import { KINDS, kindOf, link } from './store.js'
import { follow } from './changes.js'
import { createCollection } from './create.js'
import { declarationsView } from './declarations.js'
import { promisesView } from './promises.js'
import { indexesView } from './indexes.js'
import { conflictsView } from './conflicts.js'
import { importView } from './import.js'
import { exportView } from './export.js'
import { settingsView } from './settings.js'
import { documentsView } from './documents.js'
import { documentView } from './document.js'
import { reach } from './placement.js'
import { buildState, followBuild } from './building.js'
import { pointsView } from './points.js'
import { messagesView } from './messages.js'
import { hasRedisKeys, redisView } from './rediskeys.js'
import { subscriptionsView } from './subscriptions.js'

const TABS = [
  { id: 'documents', kinds: ['document', 'edge', 'kv', 'series', 'derived'], label: info => (info.materialized ? 'Rows' : KINDS[kindOf(info)].title), view: host => (host.kind === 'series' ? pointsView(host) : documentsView(host)) },
  { id: 'redis', kinds: ['document'], label: () => 'Redis keys', view: redisView, when: host => host.kept.hasRedisKeys },
  { id: 'messages', kinds: ['stream'], label: () => 'Messages', view: messagesView },
  { id: 'subscriptions', kinds: ['stream'], label: () => 'Subscriptions', view: subscriptionsView },
  { id: 'indexes', kinds: ['document', 'edge', 'kv', 'derived'], label: () => 'Indexes', view: indexesView },
  { id: 'merging', kinds: ['document', 'edge', 'kv'], label: () => 'Merging', view: declarationsView },
  { id: 'promises', kinds: ['document', 'edge', 'kv'], label: () => 'Promises', view: promisesView },
  { id: 'conflicts', kinds: ['document', 'edge', 'kv'], label: () => 'Conflicts', view: host => conflictsView(host) },
  { id: 'import', kinds: ['document', 'edge', 'kv', 'series'], label: () => 'Import', view: importView },
  { id: 'export', kinds: ['document', 'edge', 'kv', 'series', 'derived'], label: () => 'Export', view: exportView },
  { id: 'settings', kinds: ['document', 'edge', 'kv', 'series', 'derived'], label: () => 'Settings', view: settingsView },
]

/** The tab of an address; the first one that the kind has when it names none. */
const tabOf = (route, kind) => TABS.find(t => t.id === route.query.get('tab') && t.kinds.includes(kind)) ?? TABS.find(t => t.kinds.includes(kind))

/** The feed of a stream: its messages are asked for by themselves. */
const noFeed = { state: 'open', subscribe: () => () => {}, close() {} }

/** {node, changed(route), close()}. onPlaced(route) takes over if a collection that was not listed yet turns out to be placed. */
export function collectionView(store, name, route, onPlaced = null) {
  const life = scope(store.context.signal)
  const head = h('header', { class: 'data-head' })
  const body = h('div', { class: 'data-body' })
  const node = h('section', { class: 'col data-collection', aria: { label: `Collection ${name}` } }, head, body)
  const host = { store, api: store.api, context: store.context, name, signal: life.signal, route, kept: {} }
  const children = childSwitcher(host, body)

  /** The collection is not there: everything about it is forgotten, and looked at anew when one of its name comes. */
  function gone() {
    children.close()
    host.feed?.close()
    host.info = undefined
    host.kept = {}
    host.looked = false
    if (store.removed?.collection === name) store.removed = null // it is nothing to put back into another one
    if (store.collections.delete(name)) store.tell()
    replace(head)
    replace(body, goneState(store, name, () => { for (const one of [store, store.parent]) one?.load().catch(() => {}) }))
  }

  /** True when an error means that the collection is gone, and the page says so. */
  host.lost = error => {
    if (aborted(error)) return true
    if (error.code !== 'collection-not-found') return false
    gone()
    return true
  }
  host.showHead = () => { if (host.info) showHead(host, head) }

  /** @param {object} [unlisted] */
  function begin(unlisted) {
    host.info = store.collections.get(name) ?? unlisted
    if (!host.info && !host.looked) {
      host.looked = true // it may be younger than the list
      return store.load().then(() => regionalStream(store, name, life.signal))
        .then(found => { if (!host.info) begin(found) }, error => { if (!aborted(error)) replace(body, problem(error, () => begin())) })
    }
    if (!host.info) return gone()
    if (host.info.placement && onPlaced) return life.signal.aborted || onPlaced(host.route)
    host.kind = kindOf(host.info)
    host.feed?.close()
    host.feed = host.kind === 'stream' ? noFeed : follow(store.api, name, {
      signal: life.signal,
      onState(state, error) { if (state === 'over' && error?.code === 'collection-not-found') gone(); else host.kept.feedState?.(state, error) },
    })
    host.feed.subscribe(changes => { if (changes.some(c => c.type === 'drop')) gone() })
    showHead(host, head)
    children.show(host.route)
    followBuild(host, () => replace(head.querySelector('.data-total'), buildState(host.info)))
    if (host.kind === 'document' && !host.info.placement) hasRedisKeys(host).then(has => { host.kept.hasRedisKeys = has; if (has) host.showHead() })
  }
  begin()
  const stop = store.subscribe(changed => {
    if (changed === name || changed === undefined) {
      const info = store.collections.get(name)
      if (info && !host.info) { begin(); return }
      if (info) { host.info = info; showHead(host, head) }
    }
  })
  return {
    node,
    changed(next) { host.route = next; if (host.info) { showHead(host, head); children.show(next) } },
    close() { stop(); children.close(); host.feed?.close(); life.close() },
  }
}

/**
 * Describes a stream that the fabric does not list because only regions have it, such as one of faults.
 * @param {any} store @param {string} name @param {AbortSignal} signal
 */
async function regionalStream(store, name, signal) {
  if (!store.hasPlaced || store.collections.has(name)) return undefined
  return store.api.call('GET', `/streams/${segment(name)}/messages`, { query: { after: 'latest' }, signal })
    .then(() => ({ name, isStream: true, inRegions: true }), error => { if (aborted(error) || error.status >= 500) throw error })
}

/** Shows the tab or document of an address. The list of documents stays behind an open document. */
function childSwitcher(host, body) {
  let current = null
  let behind = null // the list of documents, while one of them is open
  let at = ''
  const closeAll = () => { current?.close(); behind?.close(); current = behind = null; at = '' }
  return {
    show(route) {
      const key = route.path[1]
      const tab = tabOf(route, host.kind)
      const wanted = key === undefined || host.kind === 'series' || host.kind === 'stream' ? tab.id : `key ${key}`
      if (wanted === at && current) return current.changed?.(route)
      if (at === 'documents' && wanted.startsWith('key ')) { current.hidden?.(); behind = current }
      else if (current !== behind) current?.close()
      at = wanted
      if (wanted === 'documents' && behind) {
        current = behind
        behind = null
        replace(body, current.node)
        return current.shown?.(route)
      }
      if (!wanted.startsWith('key ') && behind) { behind.close(); behind = null }
      current = wanted.startsWith('key ') ? documentView(host, key) : tab.view(host)
      replace(body, current.node)
    },
    close: closeAll,
  }
}

function showHead(host, head) {
  const { info, kind, store, name, route } = host
  const open = route.path[1]
  const selected = tabOf(route, kind)
  const tabs = h('nav', { class: 'views', aria: { label: 'Parts of the collection' } },
    TABS.filter(t => t.kinds.includes(kind) && (!t.when || t.when(host) || t === selected)).map(t => link(store, [name], t.label(info), {
      query: t === tabOf({ query: new URLSearchParams() }, kind) ? {} : { tab: t.id }, data: { testid: `data-tab-${t.id}` },
      aria: { current: t.id === (open === undefined || kind === 'stream' ? selected.id : 'documents') ? 'page' : null },
    })))
  replace(head,
    h('div', { class: 'row data-title' },
      link(store, [], kind === 'stream' ? 'All streams' : 'All collections', { query: kind === 'stream' ? { tab: 'streams' } : {}, class: 'data-back', data: { testid: 'data-back' } }),
      h('h1', { class: 'grow' }, link(store, [name], name, { data: { testid: 'data-collection-name' } })),
      h('span', { class: 'badge', data: { testid: 'data-kind' } }, KINDS[kind].title),
      info.isLocal ? h('span', { class: 'badge', title: 'Never sent to other locations' }, 'local') : null,
      h('span', { class: 'muted data-total', data: { testid: 'data-count' } }, buildState(info) || (info.count === undefined ? '' : `${count(info.count)} ${info.count === 1 ? KINDS[kind].one : KINDS[kind].word}`)),
      kind === 'derived' || info.inRegions ? null : button('data-truncate', 'Truncate', () => truncate(host), { kind: 'quiet', title: `Remove everything from ${name}` }),
      info.inRegions ? null : button('data-drop', 'Drop', () => dropCollection(host), { kind: 'quiet danger', title: `Remove ${name} itself` })),
    tabs)
  const shown = tabs.querySelector('[aria-current]')
  if (shown) showTab(tabs, shown)
}

function truncate({ store, api, name, info, kind, signal, lost, kept }) {
  const atomic = checkbox('data-truncate-atomic', 'Remove nothing unless all can go at once')
  formDialog({
    title: `Truncate ${name}`, testid: 'data-truncate-dialog', action: 'Truncate', danger: true, typed: name,
    body: h('div', { class: 'col' }, h('p', null, `This removes ${info.count === undefined ? 'all' : 'all ' + count(info.count)} ${KINDS[kind].word} of ${name}, ${reach(store.context)}. ${kind === 'stream' ? 'Subscriptions' : 'Indexes and declared types'} stay. It cannot be undone. Export the data first if you may need it again.`), atomic.node),
    async run(own) {
      let reply
      try {
        reply = await api.call('PUT', `/collection/${encodeURIComponent(name)}/${atomic.box.checked ? 'truncate-atomically' : 'truncate?atomic=false'}`, { timeout: 0, signal: own })
      } catch (error) {
        if (!lost(error)) throw error
        return
      }
      store.removed = null
      if (reply.warnings) store.context.toast('info', `${name} is empty, but ${reply.warnings.join('; ')}`)
      else store.context.toast('good', `${name} is empty`)
      store.count(name, signal).catch(() => {})
      kept.reload?.()
    },
  })
}

function dropCollection(host) {
  const { name, kind } = host
  const store = host.store.parent ?? host.store // a drop concerns all regions
  const { api } = store
  const info = store.collections.get(name) ?? {}
  formDialog({
    title: `Drop ${name}`, testid: 'data-drop-dialog', action: 'Drop', danger: true, typed: name,
    body: h('p', null, `This removes the ${kind === 'stream' ? 'stream' : 'collection'} ${name} with ${info.count === undefined ? 'all' : 'all ' + count(info.count)} ${KINDS[kind].word}, ${kind === 'stream' ? 'and its subscriptions' : 'its indexes and its declared types'}, ${info.placement ? 'in all regions' : 'at every location'}. It cannot be undone.`),
    async run(own) {
      await api.call('DELETE', `/collection/${encodeURIComponent(name)}`, { signal: own })
      if (store.removed?.collection === name) store.removed = null
      store.context.toast('good', `${name} was dropped`)
      store.go([], kind === 'stream' ? { tab: 'streams' } : {})
      await store.load()
    },
  })
}

function goneState(store, name, reload) {
  return h('div', { class: 'empty', role: 'alert', data: { testid: 'data-gone' } },
    h('h2', null, `There is no collection ${name}`),
    h('p', null, 'It was dropped, perhaps at another location, or it belongs to another fabric. Choose another collection, choose another fabric at the top, or create an empty one.'),
    h('div', { class: 'row' },
      button('data-gone-back', 'Back to the collections', () => { reload(); store.go([]) }, { kind: 'primary' }),
      button('data-gone-again', `Create ${name} again`, () => createCollection(store, name)),
      button('data-gone-look', 'Refresh', reload)))
}
