// The collections of the fabric, at the side of the page.
import { h, replace } from '../../app/dom.js'
import { placementWords } from '../../app/regions.js'
import { count } from '../../app/text.js'
import { aborted, button, input } from './parts.js'
import { KINDS, kindOf, link } from './store.js'
import { createCollection } from './create.js'

const SHOWN = 200 // at first; the rest on demand

/** {node, select(name), close()} */
export function collectionList(store) {
  const isStream = name => Boolean(store.collections.get(name)?.isStream)
  const state = { selected: null, wanted: '', system: false, shown: SHOWN }
  const items = h('ul', { class: 'data-collections', data: { testid: 'data-collection-list' }, aria: { label: 'Collections' } })
  const rest = h('div', { class: 'col' })
  const counts = countWhenSeen(store)
  const find = input('data-collection-find', {
    type: 'search', placeholder: 'Find a collection', aria: { label: 'Find a collection' },
    oninput() { state.wanted = find.value; state.shown = SHOWN; show() },
  })
  const system = h('input', { type: 'checkbox', data: { testid: 'data-system' }, onchange() { state.system = system.checked; show() } })
  const home = h('p', { class: 'grow' })
  const create = button('data-create', 'New', () => createCollection(store), { kind: 'small', title: 'Create a collection', data: { testid: 'data-create', needs: 'admin' } })
  const systems = h('label', { class: 'check muted' }, system, ' System collections')
  const node = h('aside', { class: 'data-side', aria: { label: 'Collections' } },
    h('div', { class: 'row' }, home,
      button('data-collections-reload', 'Refresh', () => store.refresh(), { kind: 'quiet small' }),
      create),
    find, items, rest, systems)

  function show() {
    const streams = isStream(state.selected) // beside a stream stand the others
    replace(home, streams ? link(store, [], '\u2039 All streams', { query: { tab: 'streams' }, data: { testid: 'data-home' } }) : link(store, [], '\u2039 All collections', { data: { testid: 'data-home' } }))
    find.placeholder = streams ? 'Find a stream' : 'Find a collection'
    find.setAttribute('aria-label', find.placeholder)
    create.hidden = systems.hidden = streams
    const all = store.named(state.wanted, state.system, streams)
    counts.forget()
    replace(items, all.slice(0, state.shown).map(info => item(store, info, info.name === state.selected, counts)))
    replace(rest, all.length > state.shown
      ? button('data-collections-more', `Show ${count(Math.min(SHOWN, all.length - state.shown))} more of ${count(all.length)}`, () => { state.shown += SHOWN; show() })
      : null, all.length === 0 ? h('p', { class: 'muted', data: { testid: 'data-collections-empty' } },
      state.wanted ? 'No collection has this in its name.' : 'No collections yet. Create one with New.') : null)
  }

  const stop = store.subscribe(name => {
    if (name === undefined) show()
    else counts.show(name)
  })
  return {
    node,
    select(name) { state.selected = name; show() },
    close() { stop(); counts.close() },
  }
}

function item(store, info, selected, counts) {
  const kind = kindOf(info)
  const number = h('span', { class: 'data-count muted', data: { count: info.name } }, info.count === undefined ? '' : count(info.count))
  const anchor = link(store, [info.name], h('span', { class: 'row' },
    h('span', { class: 'grow data-name' }, info.name),
    info.isLocal ? h('span', { class: 'badge', title: 'Kept at this location only' }, 'local') : null,
    info.placement ? h('span', { class: 'badge', title: placementWords(info.placement) }, info.placement.shards ? 'sharded' : 'placed') : null,
    kind === 'document' || kind === 'stream' ? null : h('span', { class: 'badge' }, { edge: 'edges', kv: 'key-value', series: 'series', derived: 'query' }[kind]), number),
  { data: { testid: `data-collection-${info.name}` }, title: `${info.name}: ${KINDS[kind].title}`, aria: { current: selected ? 'page' : null } })
  counts.watch(anchor, info)
  return h('li', null, anchor)
}

/** Counts collections when their line comes into view, a few at a time. */
function countWhenSeen(store) {
  const waiting = []
  let running = 0
  const nodes = new Map()
  const seen = new IntersectionObserver(entries => {
    for (const e of entries) if (e.isIntersecting) { waiting.push(e.target.dataset.name); seen.unobserve(e.target) }
    work()
  })
  async function work() {
    while (running < 3 && waiting.length > 0) {
      const name = waiting.shift()
      running++
      store.count(name).catch(error => { if (!aborted(error)) nodes.get(name)?.setAttribute('title', error.message) })
        .finally(() => { running--; work() })
    }
  }
  return {
    watch(node, info) {
      nodes.set(info.name, node)
      node.dataset.name = info.name
      if (info.count === undefined) seen.observe(node)
    },
    show(name) {
      const at = nodes.get(name)?.querySelector('[data-count]')
      if (at) replace(at, count(store.collections.get(name)?.count))
    },
    forget() { seen.disconnect(); nodes.clear(); waiting.length = 0 },
    close() { seen.disconnect(); waiting.length = 0 },
  }
}
