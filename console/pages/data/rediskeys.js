// The Redis keys of a collection, read through the REST form: a list by pattern and type, and the members of one key.
import { segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { table } from '../../app/table.js'
import { bytes, count, plural, short, time, visible } from '../../app/text.js'
import { button, input, problem, scope, select } from './parts.js'

/** @typedef {string | {base64: string}} Bytes text, or bytes that are not UTF-8 */
/** @typedef {{name: Bytes, type: string, ttl: number, size: number}} Key ttl is in milliseconds, and negative without an expiry */
/** @typedef {(body: any[]) => Promise<any>} Run sends one command, or an array of them */
/** @typedef {() => Promise<{rows: any[], done: boolean}>} NextPage */

const PAGE = 100 // rows
const SCANS = 20 // in a row that may find nothing, before the user decides whether to go on
const MAX_TEXT = 16 << 10 // characters of a string that are shown

const TYPES = {
  string: { title: 'string', size: 'STRLEN' },
  hash: { title: 'hash', size: 'HLEN', one: 'field', columns: ['Field', 'Value'] },
  list: { title: 'list', size: 'LLEN', one: 'element', columns: ['Index', 'Element'] },
  set: { title: 'set', size: 'SCARD', one: 'member', columns: ['Member'] },
  zset: { title: 'sorted set', size: 'ZCARD', one: 'member', columns: ['Member', 'Score'] },
  stream: { title: 'stream', size: 'XLEN', one: 'message', columns: ['Id', 'Fields'] },
}

/** @param {any} host @param {AbortSignal} signal @returns {Run} */
function runner({ api, name }, signal) {
  return async body => (await api.call('POST', `/redis/${segment(name)}`, { body, signal })).result
}

/** A collection that cannot hold keys, or whose keys the user may not read, has none to show. @param {any} host */
export function hasRedisKeys(host) {
  return runner(host, host.signal)(['DBSIZE']).then(size => size > 0, () => false)
}

/** Writes bytes that are not UTF-8 as redis-cli does. @param {Bytes | number} value @param {number} most characters */
function shown(value, most, lines = false) {
  if (typeof value !== 'object') return visible(short(String(value), most), { lines })
  return short(atob(value.base64).slice(0, most + 1).replace(/[^ -~]|\\/g, c => `\\x${c.charCodeAt(0).toString(16).padStart(2, '0')}`), most)
}

/** @param {Bytes | number} value */
function cell(value) {
  if (value === '') return h('span', { class: 'muted' }, 'empty')
  return h('bdi', { class: 'mono', title: shown(value, 1000) }, typeof value === 'object' && [h('span', { class: 'badge' }, 'binary'), ' '], shown(value, 200))
}

/** @param {Key} key */
const sizeText = ({ type, size }) => (type === 'string' ? bytes(size) : plural(size, TYPES[type].one))

/** @param {number} ttl */
function ttlCell(ttl) {
  if (ttl < 0) return h('span', { class: 'muted' }, 'none')
  const seconds = Math.ceil(ttl / 1000)
  const [unit, length] = /** @type {[string, number][]} */ ([['d', 86400], ['h', 3600], ['min', 60]]).find(([, n]) => seconds >= 2 * n) ?? ['s', 1]
  return h('span', { title: `Expires ${time(Date.now() + ttl)}` }, `${count(Math.round(seconds / length))} ${unit}`)
}

/** @param {string} cursor */
const isLast = cursor => cursor === '0' || cursor.startsWith('cursor:')

/** A key that is deleted or changes its type meanwhile is left out. @param {Run} run @param {Bytes[]} names @returns {Promise<Key[]>} */
async function describe(run, names) {
  if (names.length === 0) return []
  const types = await run(names.map(name => ['TYPE', name]))
  const figures = await run(names.flatMap((name, i) => [['PTTL', name], [TYPES[types[i]]?.size ?? 'EXISTS', name]]))
  return names.map((name, i) => ({ name, type: types[i], ttl: figures[2 * i], size: figures[2 * i + 1] }))
    .filter(key => key.type in TYPES && key.ttl !== -2 && typeof key.size === 'number')
}

/** @param {Run} run @param {string} pattern @param {string} type @returns {NextPage} */
function keyPages(run, pattern, type) {
  let cursor = '0'
  return async () => {
    let next = cursor
    const names = []
    for (let i = 0; i < SCANS && names.length < PAGE && (i === 0 || !isLast(next)); i++) {
      const page = await run(['SCAN', next, 'COUNT', i === 0 ? PAGE : 10 * PAGE, ...(pattern ? ['MATCH', pattern] : []), ...(type ? ['TYPE', type] : [])])
      next = page[0]
      names.push(...page[1])
    }
    const rows = await describe(run, names)
    cursor = next // only now, so that a retry repeats the page
    return { rows, done: isLast(cursor) }
  }
}

/** @param {any[]} items */
const pairs = items => items.flatMap((item, i) => (i % 2 === 0 ? [[item, items[i + 1]]] : []))

/** @param {Run} run @param {Key} key @returns {NextPage} */
function memberPages(run, { name, type }) {
  let cursor = '0'
  let from = 0
  return async () => {
    if (type === 'hash' || type === 'set') {
      const [next, items] = await run([type === 'hash' ? 'HSCAN' : 'SSCAN', name, cursor, 'COUNT', PAGE])
      cursor = next
      return { rows: type === 'hash' ? pairs(items) : items.map(item => [item]), done: isLast(cursor) }
    }
    if (type === 'stream') {
      const entries = await run(['XRANGE', name, `(${cursor}`, '+', 'COUNT', PAGE])
      cursor = entries.at(-1)?.[0] ?? cursor
      return { rows: entries.map(([id, fields]) => [id, fields.map(field => shown(field, 200)).join(' ')]), done: entries.length < PAGE }
    }
    const range = [name, from, from + PAGE - 1]
    const rows = type === 'zset' ? pairs(await run(['ZRANGE', ...range, 'WITHSCORES'])) : (await run(['LRANGE', ...range])).map((item, i) => [from + i, item])
    from += PAGE
    return { rows, done: rows.length < PAGE }
  }
}

/**
 * Fills a table page by page, as the user scrolls. After a page without rows, a button asks for the next one.
 * @param {any} host @param {any} grid @param {HTMLElement} note @param {NextPage} next @param {AbortSignal} signal
 */
async function fill(host, grid, note, next, signal) {
  const again = () => fill(host, grid, note, next, signal)
  replace(note)
  grid.setMore(null)
  grid.setBusy(true)
  try {
    const { rows, done } = await next()
    if (signal.aborted) return
    grid.append(rows)
    if (!done && rows.length > 0) grid.setMore(again)
    else if (!done) replace(note, button('redis-continue', 'Search further', again))
  } catch (error) {
    if (!host.lost(error)) replace(note, problem(error, again))
  } finally {
    if (!signal.aborted) grid.setBusy(false)
  }
}

/** @param {any} host @param {Key} key @param {AbortSignal} signal */
function keyCard(host, key, signal) {
  const run = runner(host, signal)
  const { title, columns } = TYPES[key.type]
  const note = h('div')
  const card = h('section', { class: 'card col', data: { testid: 'redis-key' } },
    h('div', { class: 'row' }, h('h2', { class: 'grow' }, cell(key.name)), h('span', { class: 'badge' }, title), h('span', { class: 'muted' }, sizeText(key))))
  if (columns) {
    const grid = table({ label: 'Members', testid: 'redis-members', empty: 'The key is gone.', columns: columns.map((name, i) => ({ name, title: name, width: 'minmax(5rem, 1fr)', cell: row => cell(row[i]) })) })
    card.append(h('div', { class: 'data-table' }, grid.node))
    fill(host, grid, note, memberPages(run, key), signal)
  } else {
    run(['GET', key.name]).then(
      value => replace(note, value === null ? 'The key is gone.' : h('pre', { class: 'mono data-query', tabindex: '0', role: 'group', aria: { label: 'Value' } }, shown(value, MAX_TEXT, true))),
      error => { if (!host.lost(error)) replace(note, problem(error)) })
  }
  card.append(note)
  return card
}

/** @param {any} host @returns {{node: HTMLElement, close: () => void}} */
export function redisView(host) {
  let listing = scope(host.signal)
  let opened = scope(listing.signal)
  const pattern = input('redis-pattern', { placeholder: 'Pattern, such as user:*', aria: { label: 'Pattern of keys' }, onchange: load })
  const type = select('redis-type', [['', 'all types'], ...Object.entries(TYPES).map(([name, { title }]) => [name, title])], { label: 'Type', onchange: load })
  const note = h('div')
  const detail = h('div')
  const grid = table({
    label: `Redis keys of ${host.name}`, testid: 'redis-keys', empty: 'No key found. In a pattern, * stands for any text.',
    columns: [
      { name: 'key', title: 'Key', width: 'minmax(7rem, 3fr)', cell: key => cell(key.name) },
      { name: 'type', title: 'Type', width: 'minmax(5.5rem, 1fr)', cell: key => TYPES[key.type].title },
      { name: 'size', title: 'Size', align: 'right', width: 'minmax(7rem, 1fr)', cell: sizeText },
      { name: 'ttl', title: 'TTL', align: 'right', width: 'minmax(4.5rem, 1fr)', cell: key => ttlCell(key.ttl) },
    ],
    onOpen(key) {
      opened.close()
      opened = scope(listing.signal)
      replace(detail, keyCard(host, key, opened.signal))
      detail.scrollIntoView({ block: 'nearest' })
    },
  })
  function load() {
    listing.close()
    listing = scope(host.signal)
    replace(detail, h('p', { class: 'muted' }, 'Choose a key to see its value.'))
    grid.setRows([])
    fill(host, grid, note, keyPages(runner(host, listing.signal), pattern.value, type.value), listing.signal)
  }
  host.kept.reload = load
  load()
  const node = h('div', { class: 'col' },
    h('div', { class: 'toolbar row' }, pattern, type, h('span', { class: 'grow' }), button('data-reload', 'Refresh', load)),
    h('div', { class: 'data-redis' }, h('div', { class: 'col' }, h('div', { class: 'data-table' }, grid.node), note), detail))
  return { node, close: () => listing.close() }
}
