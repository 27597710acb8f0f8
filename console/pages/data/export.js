// Taking data out: a collection, or what a filter finds, as JSON lines, JSON
// or CSV. It is taken as it comes. A browser that can writes it to a
// file at once, so its size costs no memory; else the browser keeps it first.
import { h, replace } from '../../app/dom.js'
import { escapeFormula, textField } from '../../app/formula.js'
import { bytes, count, ms, plural } from '../../app/text.js'
import { button, checkbox, field, problem, save, scope, select } from './parts.js'
import { KINDS } from './store.js'
import { pace, slices } from './pace.js'
import { ElementStream, kind, member, members } from './scan.js'
import { descriptors } from './descriptors.js'
import { fromQuery, isEmpty, queryText } from './filter.js'

const FORMATS = {
  lines: { title: 'JSON lines', ending: 'jsonl', type: 'application/x-ndjson' },
  array: { title: 'JSON array', ending: 'json', type: 'application/json' },
  csv: { title: 'CSV', ending: 'csv', type: 'text/csv' },
}
const PIECE = 1 << 20 // characters that are written at once
const SEPARATOR = '\0' // between rows of JSON, which cannot contain it

export function exportView(host) {
  const life = scope(host.signal)
  let own = null
  const filter = host.kept.filter ?? fromQuery(host.route.query)
  const format = select('data-export-format', Object.entries(FORMATS).map(([id, f]) => [id, f.title]), { onchange: () => { formulas.node.hidden = format.value !== 'csv' } })
  const formulas = checkbox('data-export-formulas', 'Keep texts that begin with =, +, - or @ from becoming formulas in a spreadsheet, by an apostrophe before them', { checked: true })
  formulas.node.hidden = true
  const what = select('data-export-what', [['all', `the whole collection`], ['query', 'the result of a query']], { value: isEmpty(filter) ? 'all' : 'query', onchange: () => { text.parentElement.hidden = what.value === 'all' } })
  const text = h('textarea', { rows: '6', class: 'mono', spellcheck: 'false', value: safeQuery(host, filter), data: { testid: 'data-export-query' } })
  const direct = checkbox('data-export-direct', 'Stream to the file, for exports of several gigabytes; the browser asks where to save it', { disabled: !window.showSaveFilePicker })
  const report = h('div', { class: 'col', role: 'status' })
  const start = button('data-export-start', 'Export', run, { kind: 'primary' })
  const cancel = button('data-export-cancel', 'Cancel', () => own?.close(), { disabled: true })

  async function run() {
    own = scope(life.signal)
    const f = FORMATS[format.value]
    const name = `${host.name}.${f.ending}`
    const bar = h('progress', { aria: { label: 'Export' }, data: { testid: 'data-export-progress' } })
    const line = h('span', { data: { testid: 'data-export-line' } })
    let out
    try {
      out = await target(name, f.type, direct.box.checked)
    } catch (error) {
      if (error.name !== 'AbortError') replace(report, problem(error))
      return
    }
    replace(report, bar, line)
    start.disabled = true
    cancel.disabled = false
    const began = performance.now()
    const state = { rows: 0, size: 0, files: 0 }
    try {
      const total = what.value === 'all' ? await host.store.count(host.name, own.signal) : null
      if (total) bar.max = total
      const writer = rowWriter(format.value, out, formulas.box.checked ? escapeFormula : text => text, own.signal)
      await readRows(host, what.value === 'all' ? null : text.value, own.signal, async rows => {
        await writer.rows(rows)
        state.rows += rows.length
        for (const row of rows) state.files += countFiles(row)
        if (total) bar.value = Math.min(total, state.rows)
        line.textContent = `${plural(state.rows, KINDS[host.kind].one, KINDS[host.kind].word)}${total ? ' of ' + count(total) : ''}, ${bytes((writer.waiting ?? out).size)}`
      })
      await writer.end()
      await out.close()
      replace(report, h('p', { class: 'data-good', data: { testid: 'data-export-done' } }, `${plural(state.rows, KINDS[host.kind].one, KINDS[host.kind].word)}, ${bytes(out.size)} in ${ms(performance.now() - began)}, as ${name}.`))
      if (state.files > 0) report.append(filesWarning(state.files))
    } catch (error) {
      await out.abort()
      if (life.signal.aborted) return
      if (own.signal.aborted) replace(report, h('p', { data: { testid: 'data-export-cancelled' } }, `Cancelled after ${plural(state.rows, 'row')}; no file was made.`))
      else if (!host.lost(error)) replace(report, problem(error, run))
    } finally {
      start.disabled = false
      cancel.disabled = true
      own.close()
    }
  }
  const box = field('Query', text, 'The query must be read-only. The file has no _id and _rev.')
  box.hidden = what.value === 'all'
  return {
    node: h('section', { class: 'card col', data: { testid: 'data-export' } }, h('p', { class: 'muted' }, 'The file is a snapshot: it has no writes that are made during the export. It contains _key, but not _id and _rev.'),
      h('div', { class: 'data-grid' }, field('What', what), field('Format', format)), box, formulas.node, direct.node, h('div', { class: 'row' }, start, cancel), report),
    close() { own?.close(); life.close() },
  }
}

const countFiles = row => row.includes('"_files"') && kind(row) === 'object' ? descriptors(member(row, '_files')).length : 0

function filesWarning(files) {
  return h('p', { class: 'data-news', role: 'alert', data: { testid: 'data-export-files' } }, h('strong', {}, `The export lacks the bytes of ${plural(files, 'attached file')}.`),
    ' To get them, use the command ', h('code', {}, 'selvedge export'), '.')
}

function safeQuery(host, filter) {
  try { return queryText(host.name, filter, { keyed: host.kind !== 'series' }) } catch { return queryText(host.name, { conditions: [], sort: '', descending: false }) }
}

/** Reads the rows of an export as they come; take(texts) is waited for, so that a slow disk slows the reading. */
async function readRows(host, query, signal, take) {
  const response = query === null
    ? await host.api.response('GET', `/export/${encodeURIComponent(host.name)}`, { query: { limit: 0 }, timeout: 0, signal })
    : await host.api.response('POST', '/export', { body: { query }, timeout: 0, signal })
  const stream = new ElementStream('result')
  const breathe = pace()
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  try {
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      for (const slice of slices(part.value)) {
        await breathe()
        const rows = stream.push(slice)
        if (rows.length > 0) await take(rows)
      }
    }
    stream.end()
  } catch (error) {
    if (error.name === 'AbortError' || error.status !== undefined) throw error
    throw Object.assign(new Error('The response ended early.'), { next: 'Try again; nothing was saved.' })
  } finally {
    reader.cancel().catch(() => {}) // it may have failed; that was told
  }
}

/** Where the file goes: to disk as it comes when that was chosen, else into the browser's keeping first. */
async function target(name, type, direct) {
  if (direct) {
    const handle = await window.showSaveFilePicker({ suggestedName: name })
    const file = await handle.createWritable()
    return buffered(text => file.write(text), () => file.close(), () => file.abort().catch(() => {}))
  }
  const parts = []
  return buffered(text => { parts.push(new Blob([text])) }, () => save(new Blob(parts, { type }), name), () => { parts.length = 0 })
}

/** Gathers texts and writes them in larger pieces. */
function buffered(put, close, abort) {
  let waiting = []
  let size = 0
  const out = {
    size: 0,
    async write(text) {
      waiting.push(text)
      size += text.length
      out.size += text.length
      if (size >= PIECE) await flush()
    },
    async close() { await flush(); await close() },
    abort,
  }
  async function flush() {
    const text = waiting.join('')
    waiting = []
    size = 0
    if (text !== '') await put(text)
  }
  return out
}

function rowWriter(format, out, escape, signal) {
  if (format === 'csv') return new TableWriter(out, escape, signal)
  if (format === 'lines') return { rows: rows => out.write(rows.join('\n') + '\n'), end() {} }
  let first = true
  return {
    async rows(rows) { await out.write((first ? '[\n' : ',\n') + rows.join(',\n')); first = false },
    end: () => out.write(first ? '[]\n' : '\n]\n'),
  }
}

/** A table with a column for every member. The rows wait in blobs, which the browser may keep on disk, until the last one is known. */
class TableWriter {
  names = new Set()
  blobs = []
  waiting = buffered(text => { this.blobs.push(new Blob([text])) }, () => {}, () => {})

  constructor(out, escape, signal) { Object.assign(this, { out, escape, signal }) }

  rows(rows) {
    for (const row of rows) for (const name of cellsOf(row).keys()) this.names.add(name)
    return this.waiting.write(rows.join(SEPARATOR) + SEPARATOR)
  }

  async end() {
    await this.waiting.close()
    const names = this.names.size > 0 ? [...this.names] : ['value']
    await this.out.write(names.map(name => textField(this.escape(name))).join(',') + '\r\n')
    const breathe = pace()
    for (let blob = this.blobs.shift(); blob; blob = this.blobs.shift()) {
      for (const row of (await blob.text()).split(SEPARATOR).slice(0, -1)) {
        await breathe()
        this.signal.throwIfAborted()
        const cells = cellsOf(row)
        await this.out.write(names.map(name => cellText(cells.get(name), this.escape)).join(',') + '\r\n')
      }
    }
  }
}

/** The JSON of a row's values by column. */
function cellsOf(row) {
  return new Map(kind(row) === 'object' ? members(row).map(m => [m.name, m.text]) : [['value', row]])
}

/** Texts as they are, nothing for what is not there, JSON for arrays and objects. */
function cellText(text, escape) {
  if (text === undefined || text === 'null') return ''
  if (kind(text) === 'text') return textField(escape(JSON.parse(text)))
  return /^[[{]/.test(text) ? textField(text) : text
}
