// The messages of a stream: the latest ones or those from a place on, following live.
import { h, replace } from '../../app/dom.js'
import { seen } from '../../app/attempt.js'
import { dialog } from '../../app/dialog.js'
import { parse, stringify } from '../../app/json.js'
import { jsonView } from '../../app/jsonview.js'
import { bytes, count, plural, short, time, visible } from '../../app/text.js'
import { table } from '../../app/table.js'
import { aborted, button, checkbox, input, problem, scope, select } from './parts.js'
import { light } from '../../app/light.js'
import { publishDialog } from './publish.js'

const PAGE = 200
const MAX_ROWS = 20_000 // rows; older ones are dropped
const WAIT = 25 // seconds that the location waits for a message before it answers

/** {node, close()} */
export function messagesView(host) {
  const life = scope(host.signal)
  const view = new Messages(host, life)
  host.kept.reload = () => view.begin()
  return { node: view.node, close: () => { host.kept.reload = undefined; life.close() } }
}

class Messages {
  constructor(host, life) {
    this.host = host
    this.life = life
    this.last = PAGE // how many of the latest ones are shown
    this.next = '' // the place after the last message
    this.done = false // the end was reached
    this.turn = null // aborts the current read
    this.from = select('data-messages-from', [['latest', 'Latest'], ['earliest', 'Earliest'], ['time', 'From a time']], { label: 'Show messages', onchange: () => this.choose() })
    this.at = input('data-messages-at', { type: 'datetime-local', step: 1, hidden: true, aria: { label: 'From this time' }, onchange: () => { if (this.at.value) this.begin() } })
    this.live = checkbox('data-messages-live', 'Live', { checked: true, title: 'Show new messages as they arrive', onchange: () => { if (this.live.box.checked) this.follow() } })
    const publish = () => publishDialog(host, () => { if (!this.live.box.checked || !this.done) this.begin() })
    this.grid = table({
      label: `Messages of ${host.name}`, testid: 'data-messages', rowId: m => m.id, onOpen: openMessage,
      empty: h('div', { class: 'empty', data: { testid: 'data-messages-empty' } }, this.hollow = h('p', { class: 'empty-title' }),
        host.info.inRegions ? null : button('data-publish-first', 'Publish a message', publish, { kind: 'primary' })),
      columns: [
        { name: 'at', title: 'Published', width: 'minmax(5.5rem, max-content)', cell: m => time(m.publishedAt) },
        { name: 'key', title: 'Key', width: 'minmax(4rem, 0.3fr)', wide: true, cell: m => m.key ?? '' },
        { name: 'content', title: 'Message', width: 'minmax(12rem, 2fr)', cell: m => h('span', { class: 'mono' }, visible(short(line(m), 300))) },
      ],
    })
    this.notes = h('div', { class: 'col' })
    this.foot = h('div', { class: 'row data-foot muted', role: 'status', data: { testid: 'data-messages-foot' } })
    this.node = h('div', { class: 'col data-fill' },
      h('div', { class: 'toolbar row' }, host.info.inRegions ? null : button('data-publish', 'Publish', publish, { kind: 'primary' }), this.from, this.at, h('span', { class: 'grow' }), this.live.node,
        button('data-messages-reload', 'Refresh', () => this.begin())),
      this.notes, h('div', { class: 'data-table' }, this.grid.node), this.foot)
    this.begin()
  }

  choose() {
    this.at.hidden = this.from.value !== 'time'
    if (this.from.value !== 'time') return this.begin()
    this.at.value ||= localTime(Date.now() - 3_600_000)
    this.at.focus()
    return this.begin()
  }

  /** Reads from the chosen place. */
  async begin() {
    this.turn?.abort()
    const turn = this.turn = scoped(this.life.signal)
    const from = this.from.value
    this.next = from === 'latest' ? `latest-${this.last}` : from === 'time' ? new Date(this.at.value).toISOString() : from
    this.done = false
    this.hollow.textContent = from === 'time' ? 'No messages since then' : 'No messages yet'
    replace(this.notes)
    this.grid.setMore(null)
    this.grid.setBusy(true)
    try {
      const rows = await this.read(turn.signal, from === 'latest' ? this.last : PAGE)
      this.grid.setRows(rows)
      this.reached(rows.length, from === 'latest' ? this.last : PAGE)
      if (from === 'latest') this.toEnd()
    } catch (error) {
      if (aborted(error) || this.host.lost(error)) return
      replace(this.notes, problem(error, () => this.begin()))
    }
    if (this.turn === turn) this.grid.setBusy(false)
  }

  /** Starts following at the end of the stream. Before that, scrolling loads more. */
  reached(got, asked) {
    this.done = this.from.value === 'latest' || got < asked
    this.grid.setMore(this.done ? null : () => this.more())
    this.showFoot()
    if (this.done) this.follow()
  }

  async more() {
    const rows = await this.read(this.turn.signal, PAGE)
    this.grid.append(rows)
    this.reached(rows.length, PAGE)
  }

  async read(signal, limit, wait = 0) {
    const text = await this.host.api.call('GET', `/streams/${encodeURIComponent(this.host.name)}/messages`, { query: { after: this.next, limit, wait }, signal, raw: true })
    const reply = /** @type {{result: any[], next: string}} */ (parse(text))
    signal.throwIfAborted()
    this.next = reply.next
    return reply.result
  }

  /** Appends messages as they arrive. Only one loop runs at a time. */
  async follow() {
    const { turn } = this
    if (!this.done || turn.following) return
    turn.following = true
    while (this.live.box.checked && !turn.signal.aborted) {
      try {
        await seen(turn.signal)
        const rows = await this.read(turn.signal, 1000, WAIT)
        replace(this.notes)
        if (rows.length > 0) this.take(rows)
      } catch (error) {
        if (aborted(error) || this.host.lost(error)) break
        replace(this.notes, problem(error))
        await pause(2000, turn.signal)
      }
    }
    turn.following = false
  }

  take(rows) {
    const { grid } = this.grid.table
    const atEnd = grid.scrollTop + grid.clientHeight > grid.scrollHeight - 40
    const all = this.grid.rows.length + rows.length
    if (all > MAX_ROWS) this.grid.setRows([...this.grid.rows, ...rows].slice(-MAX_ROWS / 2))
    else this.grid.append(rows)
    if (atEnd) this.toEnd()
    const first = this.grid.rows.length - rows.length
    for (const [n, node] of this.grid.table.shown) if (n >= first) light(node, this.host.context, this.host.context.location)
    this.showFoot()
    if (!this.host.info?.inRegions) this.host.store.count(this.host.name).catch(() => {})
  }

  toEnd() {
    const { table: inner } = this.grid
    inner.grid.scrollTop = inner.grid.scrollHeight
    inner.draw()
  }

  showFoot() {
    const n = this.grid.rows.length
    const some = this.from.value === 'latest' && n >= this.last && this.last < MAX_ROWS / 2
    replace(this.foot, n === 0 ? null : h('span', null, `${plural(n, 'message')} shown${this.done ? '' : ', more as you scroll'}`),
      some ? button('data-messages-more', `Show the last ${count(this.last * 5)}`, () => { this.last *= 5; this.begin() }, { kind: 'small' }) : null)
  }
}

/** A controller that ends with a signal. */
function scoped(signal) {
  const own = new AbortController()
  return { signal: AbortSignal.any([signal, own.signal]), abort: () => own.abort(), following: false }
}

function pause(ms, signal) {
  return new Promise(resolve => {
    const timer = setTimeout(resolve, ms)
    signal.addEventListener('abort', () => { clearTimeout(timer); resolve(null) }, { once: true })
  })
}

const two = n => String(n).padStart(2, '0')

/** A moment as fields for time have it, in the reader's time zone. */
export function localTime(ms) {
  const d = new Date(ms)
  return `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())}T${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}`
}

/** The content of a message that is not JSON: its text, or how long it is. */
function textOf(payload) {
  const raw = Uint8Array.from(atob(payload), c => c.charCodeAt(0))
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(raw)
  } catch {
    return `${bytes(raw.length)} of binary data`
  }
}

const line = m => ('value' in m ? stringify(m.value) : textOf(m.payload))

function openMessage(m) {
  const facts = [['Published', time(m.publishedAt)], ['Key', m.key], ['Event time', m.eventTime && time(m.eventTime)], ['Not delivered before', m.due && time(m.due)], ['Id', m.id],
    ...Object.entries(m.properties ?? {})]
  dialog({
    title: 'Message', testid: 'data-message', wide: true, actions: [{ label: 'Close' }],
    body: h('div', { class: 'col' },
      'value' in m ? jsonView(m.value, { label: 'Message', depth: 3 }) : h('pre', { class: 'data-part', tabindex: 0, aria: { label: 'Message' } }, visible(short(textOf(m.payload), 100_000), { lines: true })),
      h('dl', { class: 'kv' }, facts.filter(([, value]) => value).map(([name, value]) => [h('dt', null, visible(short(name, 60))), h('dd', null, visible(short(String(value), 1000)))]))),
  })
}
