// The conflicts feed: writes of one field that lost to a concurrent one, with
// both values, and a way to take the other one.
import { h, replace } from '../../app/dom.js'
import { ago, count, short, time, visible } from '../../app/text.js'
import { jsonView } from '../../app/jsonview.js'
import { dialog as showDialog } from '../../app/dialog.js'
import { table } from '../../app/table.js'
import { aborted, button, formDialog, problem, scope, select } from './parts.js'
import { elements, member, members, string } from './scan.js'
import { at, parsePath, put, read, write } from './tree.js'
import { documentPath } from './store.js'
import { valueCell } from './columns.js'
import { bare } from './insert.js'
import { learnStates } from './conflictstate.js'

const PAGE = 100
const LATEST = { pages: 20, limit: 500, kept: 500 } // the location lists the oldest first: how far is read for the latest

export function conflictsView(host) {
  if (host.info?.placement && !host.context.region) return { node: h('p', { class: 'empty' }, 'Each region has its own conflicts. Choose one above.'), close() {} }
  const life = scope(host.signal)
  let collection = host.name
  let next = ''
  let rows = 0
  let turn = {} // of the list; what was asked for an earlier one is not shown
  const note = h('div')
  const empty = h('div', { class: 'empty', data: { testid: 'data-conflicts-empty' } })
  const grid = table({ label: 'Conflicts', testid: 'data-conflicts', columns: COLUMNS, empty, onOpen: c => showConflict(host, c, life.signal, () => learn([c])) })

  const learn = learner(host, grid, life.signal)
  const ask = (since, limit) => pageOf(host.api, { collection: collection || undefined, since: since || undefined, limit }, life.signal)

  function put(page) {
    rows += page.length
    if (rows === 0) replace(empty, h('p', null, 'No conflicts. When two locations write the same field at the same time, the later write wins, and both values are listed here for a day.'))
    grid.append(page)
    learn(page)
  }

  async function more() {
    const mine = turn
    grid.setBusy(true)
    grid.setMore(null)
    try {
      if (order.value === 'latest') {
        const end = await latest(ask, () => mine === turn)
        if (mine !== turn) return
        if (end && end.read > end.found.length) replace(note, h('p', { class: 'muted' }, `The latest ${count(end.found.length)} of ${count(end.read)}. "Oldest first" shows all.`))
        if (end) return put(end.found)
        order.value = 'oldest'
        replace(note, h('p', { class: 'muted' }, `There are more than ${count(LATEST.pages * LATEST.limit)}, so the oldest are listed first. Choose a collection to see its latest.`))
      }
      const { page, next: following } = await ask(next, PAGE)
      if (mine !== turn) return
      const on = following !== '' && following !== next && page.length > 0
      next = following
      put(page)
      grid.setMore(on ? more : null)
    } catch (error) {
      if (mine === turn && !host.lost(error)) replace(note, problem(error, reload))
    } finally {
      if (mine === turn) grid.setBusy(false)
    }
  }

  function reload() {
    turn = {}
    next = ''
    rows = 0
    replace(note)
    replace(empty)
    grid.setRows([])
    return more()
  }

  const global = [...host.store.collections.values()].filter(c => !c.placement).map(c => c.name)
  const pick = host.name ? null : select('data-conflicts-collection', [['', host.store.hasPlaced ? 'All global collections' : 'All collections'], ...global.sort()], {
    label: 'Collection', onchange() { collection = pick.value; reload() },
  })
  const order = select('data-conflicts-order', [['latest', 'latest first'], ['oldest', 'oldest first']], { label: 'Order', onchange: reload })
  reload()
  return {
    node: h('div', { class: 'col data-fill' }, h('div', { class: 'toolbar row' }, h('p', { class: 'muted grow' }, 'Writes that lost to a concurrent write, listed for a day. Nothing has to be done: the later write was kept. Open one to compare the two values, or to use the lost one.', pick && host.store.hasPlaced ? ' A placed collection lists its conflicts on its own page.' : null), pick, order,
      button('data-conflicts-reload', 'Refresh', reload)), note, h('div', { class: 'data-table' }, grid.node)),
    close: life.close,
  }
}

/** Gives a function that finds out what has become of conflicts and shows it. Without that the list is as good as before. */
function learner(host, grid, signal) {
  return async list => {
    try {
      await learnStates(host.api, list, signal)
    } catch (error) {
      if (!aborted(error)) for (const c of list) c.state = ''
    }
    grid.table.forget()
    grid.table.draw()
  }
}

async function pageOf(api, query, signal) {
  const text = await api.call('GET', '/conflicts', { query, raw: true, signal })
  return { page: elements(member(text, 'result') ?? '[]').map(readConflict), next: string(member(text, 'next') ?? '') }
}

/** {found: the latest ones, the last first; read: how many there are}; null when the end is too far away. */
async function latest(ask, wanted) {
  let found = []
  let read = 0
  let since = ''
  for (let n = 0; n < LATEST.pages && wanted(); n++) {
    const { page, next } = await ask(since, LATEST.limit)
    read += page.length
    found = [...found, ...page].slice(-LATEST.kept)
    if (next === '' || next === since) return { found: found.reverse(), read }
    since = next
  }
  return null
}

function readConflict(text) {
  const m = new Map(members(text).map(x => [x.name, x.text]))
  const side = name => ({ value: member(m.get(name), 'value') ?? undefined, location: string(member(m.get(name), 'location')), rev: string(member(m.get(name), 'rev')), partial: member(m.get(name), 'partial') === 'true' })
  return { collection: string(m.get('collection')), key: string(m.get('key')), path: string(m.get('path')), reason: string(m.get('reason')), at: Number(m.get('at')), kept: side('kept'), lost: side('lost') }
}

const sideCell = s => h('span', { class: 'row' }, h('span', { class: 'badge' }, visible(s.location)), s.value === undefined ? h('em', { class: 'muted' }, 'removed') : h('bdi', { class: 'data-clip' }, visible(valueText(s.value))))

function valueText(text) {
  const cell = valueCell(text)
  return cell instanceof Node ? cell.textContent : cell
}

const STATES = {
  kept: () => h('span', { class: 'muted' }, 'kept value in use'),
  lost: () => h('span', { class: 'badge good' }, 'settled: lost value in use'),
  changed: () => h('span', { class: 'badge good' }, 'settled: changed since'),
}

const COLUMNS = [
  { name: 'document', title: 'Document', width: 'minmax(9rem, 1.2fr)', cell: c => h('span', { class: 'data-linklike mono', title: 'Compare the two values' }, visible(short(c.key === '' ? c.collection || 'The fabric' : `${c.collection}/${c.key}`, 120))) },
  { name: 'path', title: 'Field', width: 'minmax(6rem, 0.8fr)', cell: c => (c.path === '' ? h('em', null, 'whole document') : short(c.path, 60)) },
  { name: 'kept', title: 'Kept', width: 'minmax(10rem, 1.4fr)', cell: c => (c.reason === 'dropped' ? h('em', { class: 'muted' }, 'collection dropped') : sideCell(c.kept)) },
  { name: 'lost', title: 'Lost', width: 'minmax(10rem, 1.4fr)', cell: c => sideCell(c.lost) },
  { name: 'state', title: 'State', width: 'minmax(11.5rem, 0.8fr)', cell: c => (c.reason === 'dropped' ? '' : STATES[c.state]?.() ?? '') },
  { name: 'reason', title: 'Reason', width: '7rem', cell: c => c.reason },
  { name: 'at', title: 'Found', width: '8rem', cell: c => h('span', { title: time(c.at) }, ago(c.at)) },
]

const REASONS = {
  concurrent: 'Two locations wrote this field before either received the other\'s write; the later write was kept.',
  dropped: 'Another location dropped the collection before it received this write.',
  expired: 'One location extended this Redis key, while another found it expired and started it anew.',
  mixed: 'Two locations retained a message at once, and queries may show members of both. Retain the message again.',
  referenced: 'One location removed this document while a document at another one referred to it; it stays until nothing does.',
  revived: 'A removal freed this unique value, and a concurrent write kept the document without it.',
  sealed: 'Another location sealed this field, and this write has a later timestamp than the seal.',
  truncated: 'A truncation set this reference to null, and has not removed the document.',
  'not-copied': 'This document is a copy that lacks the bytes of this file.',
}

async function showConflict(host, c, signal, changed) {
  let seen // the text that is shown as what it is now; null when it is not there
  const now = h('div', { class: 'col' }, 'Reading the current value')
  const side = (title, s, kind) => h('section', { class: 'card col grow' }, h('h3', null, title, ' ', h('span', { class: ['badge', kind] }, visible(s.location))),
    s.value === undefined ? h('p', { class: 'muted' }, c.path === '' ? 'Removed the document.' : 'Removed the field.') : jsonView(s.value, { label: title, text: true }), h('small', { class: 'muted mono' }, s.rev))
  if (c.key === '' && c.reason === 'concurrent') {
    showDialog({
      title: visible(`${c.collection || 'The fabric'}, ${short(c.path, 200)}`), testid: 'data-conflict', wide: true, actions: [{ label: 'Close', kind: '', testid: 'data-conflict-cancel' }],
      body: h('div', { class: 'col' }, h('p', { class: 'muted' }, `Two locations changed this setting at the same time. To use the lost value, declare it again. Found ${time(c.at)}.`),
        h('div', { class: 'data-sides' }, side('Kept', c.kept, 'good'), side('Lost', c.lost, 'warn'))),
    })
    return
  }
  const dialog = formDialog({
    title: `${c.collection}/${c.key}${c.path ? ', ' + visible(short(c.path, 200)) : ''}`, testid: 'data-conflict', wide: true, action: 'Use the lost value',
    body: h('div', { class: 'col' }, h('p', { class: 'muted' }, `${REASONS[c.reason] ?? c.reason} Found ${time(c.at)}.`), h('div', { class: 'data-sides' }, c.reason === 'dropped' ? null : side('Kept', c.kept, 'good'), side('Lost', c.lost, 'warn')), h('h3', null, 'Now'), now,
      h('div', { class: 'row' }, button('data-conflict-document', 'Open the document', () => { dialog.close(); host.store.go([c.collection, c.key]) }))),
    async run(own) {
      try {
        await takeOther(host, c, seen, own)
        await changed()
      } catch (error) {
        if (error.status !== 412 && error.code !== 'document-not-found') throw error
        await look()
        throw Object.assign(error, { message: 'The document was changed since you opened it; nothing was written.', next: 'Look at the current version, then use the lost value again.' })
      }
      host.context.toast('good', `${c.collection}/${c.key} has the other value now`)
    },
  })
  const act = dialog.node.querySelector('[data-testid="data-conflict-do"]')
  async function look() {
    act.disabled = true
    try {
      seen = await host.api.call('GET', documentPath(c.collection, c.key), { raw: true, signal })
      const value = at(read(seen), parsePath(c.path))
      replace(now, value === undefined ? 'The field is not there.' : jsonView(write(value), { label: 'The value now', text: true }))
      act.disabled = c.reason === 'dropped'
    } catch (error) {
      seen = null
      const whole = c.path === '' && c.lost.value !== undefined
      replace(now, problem(error.status === 404 ? Object.assign(new Error('The document or its collection no longer exists.'), { next: whole ? `Using the lost value inserts the document again${c.lost.partial ? ', with only the fields that are shown here' : ''}.` : 'There is nothing to put the value into.' }) : error))
      act.disabled = c.reason === 'dropped' || error.status !== 404 || !whole
    }
  }
  await look()
}

/** Writes the value that had lost, over what was shown as being there now; refused when that has changed. */
async function takeOther(host, c, now, signal) {
  const path = documentPath(c.collection, c.key)
  if (now === null) {
    const tree = put(read(bare(c.lost.value, ['_id', '_key', '_rev'])), ['_key'], JSON.stringify(c.key))
    return host.api.call('POST', `/document/${encodeURIComponent(c.collection)}`, { body: write(tree), headers: { 'If-None-Match': '*' }, signal })
  }
  const headers = { 'If-Match': `"${string(member(now, '_rev'))}"` }
  if (c.path === '' && c.lost.value === undefined) return host.api.call('DELETE', path, { headers, signal })
  if (c.lost.partial) return host.api.call('PATCH', path, { body: write(put(read('{}'), parsePath(c.path), read(c.lost.value))), headers, signal })
  const value = c.lost.value === undefined ? undefined : read(c.lost.value)
  const tree = c.path === '' ? value : put(read(bare(now, ['_id', '_key', '_rev'])), parsePath(c.path), value)
  return host.api.call('PUT', path, { body: write(tree), headers, signal })
}
