// The streams of the fabric in one table, and a dialog for another one.
import { h, replace } from '../../app/dom.js'
import { placementWords } from '../../app/regions.js'
import { count, plural } from '../../app/text.js'
import { empty } from '../../app/states.js'
import { table } from '../../app/table.js'
import { aborted, button, checkbox, field, formDialog, input, nameInput, problem, scope } from './parts.js'
import { placementFields } from './placement.js'
import { link } from './store.js'

const POLL_MS = 3000 // milliseconds between polls of the number of messages

/** The view Streams of the part Data: {node, close()} */
export function streamsView(host) {
  const { store } = host
  const life = scope(host.signal)
  const retention = new Map() // name -> how long messages are kept
  const compact = new Set() // names of those that keep the last message of each key
  const create = () => createStream(store)
  const grid = table({
    label: 'Streams', testid: 'data-streams', rowId: one => one.name, onOpen: one => store.go([one.name]),
    empty: empty({
      title: 'No streams yet', text: 'A stream holds messages in the order in which they arrive, and delivers them to subscriptions: for work queues, and for events that programs react to.',
      action: h('div', { class: 'row', data: { needs: 'admin' } }, button('data-streams-first', 'New stream', create, { kind: 'primary' }), h('a', { class: 'button', href: '/docs/streams/streams', target: '_blank' }, 'How streams work')),
    }),
    columns: [
      { name: 'name', title: 'Stream', width: 'minmax(9rem, 1.4fr)', cell: one => link(store, [one.name], one.name) },
      { name: 'count', title: 'Messages', width: 'minmax(6rem, 0.6fr)', align: 'right', cell: one => h('span', { data: { count: one.name } }, one.count === undefined ? '' : count(one.count)) },
      { name: 'retention', title: 'Kept for', width: 'minmax(5rem, 1fr)', cell: one => `${retention.get(one.name) ?? ''}${compact.has(one.name) ? ', the last of each key for ever' : ''}` },
      { name: 'at', title: 'Stored at', width: 'minmax(8rem, 1fr)', wide: true, cell: one => (one.placement ? placementWords(one.placement) : one.isLocal ? 'this location' : 'all locations') },
    ],
  })
  const trouble = h('div')
  const foot = h('p', { class: 'muted', role: 'status' })

  function show() {
    const all = store.named('', false, true)
    grid.setRows(all)
    replace(foot, all.length > 0 ? plural(all.length, 'stream') : '')
  }

  async function load() {
    try {
      for (const one of (await host.api.call('GET', '/streams', { signal: life.signal })).result) {
        retention.set(one._key, one.retention)
        if (one.compact) compact.add(one._key)
        else compact.delete(one._key)
      }
      replace(trouble)
      show()
    } catch (error) {
      if (!aborted(error)) replace(trouble, problem(error, load))
    }
  }

  /** Counts the messages of the visible streams. */
  async function poll() {
    if (!document.hidden) {
      const seen = [...grid.node.querySelectorAll('[data-count]')].map(node => node.dataset.count)
      await Promise.all(seen.map(name => store.count(name, life.signal).catch(() => {})))
    }
    if (!life.signal.aborted) timer = setTimeout(poll, POLL_MS)
  }
  let timer
  show()
  load().then(poll)
  const stop = store.subscribe(name => {
    if (name === undefined) load()
    else for (const node of grid.node.querySelectorAll('[data-count]')) if (node.dataset.count === name) node.textContent = count(store.collections.get(name)?.count)
  })
  const bar = h('div', { class: 'toolbar' }, h('p', { class: 'muted grow' }, 'Messages in order, delivered to subscriptions until consumers acknowledge them.'),
    button('data-streams-reload', 'Refresh', () => store.refresh()), button('data-stream-create', 'New stream', create, { kind: 'primary', data: { testid: 'data-stream-create', needs: 'admin' } }))
  return { node: h('div', { class: 'col data-fill' }, bar, trouble, h('div', { class: 'data-table' }, grid.node), foot), close() { clearTimeout(timer); stop(); life.close() } }
}

/** A dialog for a new stream; opens it when it is made. */
function createStream(store) {
  const name = nameInput('data-stream-name')
  const kept = input('data-stream-retention', { placeholder: '3d', pattern: '\\s*([0-9.]+(d|h|m|s))*\\s*' })
  const last = checkbox('data-stream-compact', 'Keep the last message of each key for ever (compact)')
  const local = checkbox('data-stream-local', 'Keep it at this location only (local)')
  const placement = placementFields(store.context)
  formDialog({
    title: 'New stream', testid: 'data-stream-dialog', action: 'Create',
    body: h('div', { class: 'col' }, field('Name', name, 'Letters, digits, _ and -, starting with a letter. It cannot be changed later.'),
      field('Keep messages for', kept, 'For example 12h or 7d. After that, a message stays until every subscription has acknowledged it, at most for the same time again.'), placement.node, last.node, local.node),
    async run(signal) {
      const made = name.value.trim()
      const query = { global: !local.box.checked, compact: last.box.checked, retention: kept.value.trim() || null }
      await store.api.call('POST', `/streams/${encodeURIComponent(made)}`, { query, body: placement.value() && { placement: placement.value() }, signal })
      await store.load()
      store.context.toast('good', `The stream ${made} was created`)
      store.go([made])
    },
  })
}
