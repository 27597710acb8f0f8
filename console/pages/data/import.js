// Bringing a file in: what it is, a look at its first rows, options, and the
// upload in chunks with progress, cancel, and a report of what was refused.
import { ask } from '../../app/asked.js'
import { h, replace } from '../../app/dom.js'
import { count, ms, plural, short, visible } from '../../app/text.js'
import { button, formDialog, problem, save, scope } from './parts.js'
import { fileRows, guess, guessDelimiter, headOf, tallyOf } from './files.js'
import { rememberOrder } from './columnorder.js'
import { foreign } from './foreign.js'
import { titles } from './titles.js'
import { importForm, previewTable } from './importform.js'
import { collectionName } from './filter.js'
import { KINDS, link } from './store.js'
import { Upload } from './upload.js'

const LOOK = 256 << 10 // bytes that are read for the preview
const PREVIEW = 20 // rows

export function importView(host) {
  const life = scope(host.signal)
  const view = new Import(host, life)
  if (host.store.file) view.choose(host.store.file) // chosen before the collection was made for it
  host.store.file = null
  return { node: view.node, close: () => { view.upload?.cancel(); life.close() } }
}

class Import {
  constructor(host, life) {
    Object.assign(this, { host, life, file: null, upload: null })
    this.chooser = h('input', { type: 'file', accept: '.csv,.tsv,.json,.jsonl,.ndjson,text/csv,application/json', class: 'sr-only', tabindex: '-1', data: { testid: 'data-import-file' }, aria: { label: 'File to import' }, onchange: () => this.choose(this.chooser.files[0]) })
    this.drop = h('div', { class: 'data-drop', ondragover: e => { e.preventDefault(); this.drop.classList.add('over') }, ondragleave: () => this.drop.classList.remove('over'), ondrop: e => { e.preventDefault(); this.drop.classList.remove('over'); this.choose(e.dataTransfer.files[0]) } },
      h('p', null, 'CSV, JSON (an array of objects) or JSON lines, of any size. Drop a file here, or'), button('data-import-choose', 'Choose a file', () => this.chooser.click(), { kind: 'primary' }), this.chooser)
    this.options = h('div', { class: 'col' })
    this.preview = h('div', { class: 'col' })
    this.report = h('div', { class: 'col' })
    this.node = h('div', { class: 'col', data: { testid: 'data-import' } }, this.drop, this.options, this.report, this.preview)
  }

  async choose(file) {
    if (!file || this.upload?.running) return
    Object.assign(this, { file, chosen: {}, tally: null, names: [] })
    this.chooser.value = '' // the same file can be chosen again
    replace(this.report)
    replace(this.preview)
    try {
      const { bytes, text } = await headOf(file, LOOK)
      const wrong = foreign(file.name, bytes)
      if (wrong) throw wrong
      const calls = { look: () => this.look(), start: () => this.start() }
      this.form = importForm(this.host, file, { format: guess(file.name, text), delimiter: guessDelimiter(text), above: delimiter => titles(text, delimiter) }, calls)
      replace(this.options, this.form.node)
      await this.look()
    } catch (error) {
      replace(this.options)
      replace(this.preview, problem(error.next ? error : { message: `The file cannot be read: ${error.message}.`, next: 'Choose it again.' }))
    }
  }

  fileOptions() {
    const f = this.form
    return { format: f.format.value, delimiter: f.delimiter.value, above: Number(f.above.value) || 0, header: f.header.box.checked, empty: f.empty.value, nullText: f.nullText.value }
  }

  /** The type of each column: what was chosen for it, else what its values allow. */
  types() { return this.tally ? { ...this.tally.types(), ...this.chosen } : {} }

  /** Reads the beginning of the file with the present options. */
  async look() {
    const turn = this.turn = {}
    const own = scope(this.life.signal)
    const options = this.fileOptions()
    const rows = []
    if (!this.upload?.running) replace(this.report) // it told of other options
    try {
      const tally = options.format === 'csv' ? await tallyOf(this.file, options, own.signal, { most: LOOK }) : null
      if (turn !== this.turn) return
      this.tally = tally
      for await (const piece of fileRows(this.file, { ...options, types: this.types() }, own.signal)) {
        rows.push(...piece.rows)
        if (rows.length >= PREVIEW || piece.read >= LOOK) break
      }
      if (turn === this.turn) this.showPreview(rows.slice(0, PREVIEW))
    } catch (error) {
      const told = error.next ? error : { message: `The file does not match the format: ${error.message}.`, next: 'Choose another format or delimiter, or correct the file.' }
      if (turn === this.turn && !this.life.signal.aborted) replace(this.preview, problem(told))
    } finally {
      own.close()
    }
  }

  showPreview(rows) {
    const choose = async (name, type) => {
      this.chosen[name] = type
      await this.look()
      this.preview.querySelector(`[data-testid="${CSS.escape(`data-import-type-${name}`)}"]`)?.focus()
    }
    replace(this.preview, previewTable(rows, { tally: this.tally, types: this.types(), choose, take: (good, names) => { this.names = names; this.form.take(good, names) } }))
  }

  /** Have the rows no keys by which the location knows them again? */
  keyless() { return ['document', 'edge'].includes(this.host.kind) && this.form.key.value === '' && !this.names.includes('_key') }

  async start() {
    if (this.starting || this.upload?.running) return // the second click of a double one
    const { host, form } = this
    const { word } = KINDS[host.kind]
    if (form.first.box.checked) {
      return formDialog({ title: `Empty ${host.name} first`, testid: 'data-import-empty-dialog', action: 'Empty and import', danger: true, typed: host.name,
        body: h('p', null, `Everything in ${host.name} is removed, at every location, before the rows of the file are written. It cannot be undone.`), run: async () => { this.run(true) } })
    }
    this.starting = true
    try {
      const there = this.keyless() ? await host.store.count(host.name, this.life.signal) : 0
      const agreed = there === 0 || await host.context.confirm({ title: `Add to ${plural(there, KINDS[host.kind].one, word)}?`, action: 'Add all rows',
        body: `The rows of ${this.file.name} have no key, so each becomes a new ${KINDS[host.kind].one}. If you have imported this file before, all of its rows will be there twice. To avoid that, cancel and choose a column as the key, or empty the collection first.` })
      if (agreed) this.run(false)
    } catch (error) {
      if (!host.lost(error)) replace(this.report, problem(error, () => this.start()))
    } finally {
      this.starting = false
    }
  }

  query() {
    const { form, host } = this
    const query = { collection: host.name, type: 'documents', details: true }
    if (host.kind !== 'series') Object.assign(query, { onDuplicate: form.duplicate.value, primaryKey: form.key.value || undefined })
    if (host.kind === 'edge') Object.assign(query, { fromPrefix: form.from.value.trim() || undefined, toPrefix: form.to.value.trim() || undefined })
    return query
  }

  async run(emptyFirst) {
    const { host, file, form } = this
    const bar = h('progress', { max: String(file.size || 1), value: '0', aria: { label: 'Import' }, data: { testid: 'data-import-progress' } })
    const line = h('span', { data: { testid: 'data-import-line' } })
    const cancel = button('data-import-cancel', 'Cancel', () => this.upload.cancel())
    const failed = h('div', { class: 'col' })
    replace(this.report, h('section', { class: 'card col' }, h('div', { class: 'row' }, bar, cancel), line, failed))
    this.report.scrollIntoView({ block: 'nearest' })
    this.options.inert = this.preview.inert = true
    let began = performance.now()
    const upload = this.upload = new Upload(host.api, { query: this.query(), rows: Number(form.size.value) || 1000, stop: form.stop.box.checked, signal: this.life.signal, onProgress: s => {
      bar.value = s.read
      line.textContent = words(s, performance.now() - began)
    } })
    upload.running = true // from here on no other file can be chosen
    let error = null
    let turned = []
    try {
      line.textContent = 'Reading the types of the columns'
      turned = await this.allTypes(upload.signal, read => { bar.value = read })
      began = performance.now()
      if (emptyFirst) await host.api.call('PUT', `/collection/${encodeURIComponent(host.name)}/truncate`, { timeout: 0, signal: this.life.signal })
      await upload.run(fileRows(file, { ...this.fileOptions(), types: this.types() }, upload.signal))
    } catch (e) {
      error = e
    }
    upload.running = false
    this.options.inert = this.preview.inert = false
    cancel.remove()
    this.ended(upload, error, failed, performance.now() - began, line)
    if (upload.state.created > 0) rememberOrder(host, this.names)
    failed.prepend(...turned.map(text => h('p', { data: { testid: 'data-import-turned' } }, text)))
  }

  /** Reads a file to its end if the preview did not, for the types that all values allow; gives what differs from the preview. */
  async allTypes(signal, onRead) {
    if (!this.tally || this.tally.whole) return []
    const before = this.types()
    this.tally = await tallyOf(this.file, this.fileOptions(), signal, { onRead })
    return Object.entries(this.types()).filter(([name, type]) => type !== before[name]).map(([name, type]) => {
      const odd = this.tally.oddOf(name)
      return `${visible(short(name, 80))} is ${type} in all rows${odd ? `, because row ${count(odd.row)} has "${visible(short(odd.text, 60))}"` : ''}.`
    })
  }

  ended(upload, error, failed, took, line) {
    const { host } = this
    const s = upload.state
    if (this.life.signal.aborted) return
    line.textContent = words(s, took)
    host.store.count(host.name).catch(() => {}) // only the figure at the side is old then
    host.kept.reload?.()
    const { cancelled } = upload
    host.context.announce(error ? 'The import has ended before the end of the file' : 'The import is complete')
    if (error && host.lost(error) && !cancelled) return
    const again = this.keyless() ? 'The rows have no key, so importing the file again adds them a second time: empty the collection first.' : 'Imported rows stay; import the file again with "skip the row" to go on.'
    replace(failed,
      cancelled ? h('p', { data: { testid: 'data-import-cancelled' } }, `Cancelled after ${plural(s.rows, 'row')}. ${s.rows > 0 ? again : ''}`) : null,
      error && !cancelled ? problem(Object.assign(error, { message: `It ended after ${plural(s.rows, 'row')}: ${error.message}` })) : null,
      !error ? h('p', { class: s.errors > 0 ? null : 'data-good', data: { testid: 'data-import-done' } }, s.errors > 0 ? `Done in ${ms(took)}, without the rejected rows.` : `Done in ${ms(took)}.`) : null,
      s.created + s.updated > 0 ? this.onward() : null,
      s.errors > 0 ? rejected(host, s, this.form) : null)
  }

  /** Where to go with what was imported. */
  onward() {
    const { name, kind, store, context } = this.host
    const text = `FOR d IN ${collectionName(name)}\n  LIMIT 100\n  RETURN d`
    return h('div', { class: 'row' }, link(store, [name], `Show the ${KINDS[kind].word}`, { class: 'button primary', data: { testid: 'data-import-show' } }),
      h('a', { class: 'button', href: context.href('query', [], { text }), onclick: () => ask(text), data: { testid: 'data-import-query' } }, 'Query them'))
  }
}

function rejected(host, s, form) {
  const why = s.failed.map(f => f.error).join('\n')
  const ends = host.kind === 'edge' && /needs _(from|to)/.test(why) && !(form.from.value.trim() && form.to.value.trim())
  return [h('h4', null, `${plural(s.errors, 'row')} rejected`),
    ends ? h('p', { data: { testid: 'data-import-ends' } }, 'If _from or _to is only a key, enter its collection in "Collection of _from" or "Collection of _to" above.') : null,
    /unique constraint/.test(why) ? h('p', { data: { testid: 'data-import-there' } }, 'Some keys exist already. "If the key exists" above says what happens to such rows.') : null,
    h('ul', { class: 'data-failed', data: { testid: 'data-import-failed' } }, s.failed.slice(0, 100).map(f => h('li', null, `Row ${f.number}: ${visible(short(f.error, 300))}`))),
    s.failed.length > 100 ? h('p', { class: 'muted' }, `The first 100 of ${count(s.failed.length)} are shown.`) : null,
    button('data-import-report', 'Save the report', () => save(new Blob([s.failed.map(f => JSON.stringify({ row: f.number, error: f.error, text: f.text })).join('\n') + '\n'], { type: 'application/x-ndjson' }), `${host.name}-rejected.jsonl`))]
}

function words(s, took) {
  const per = took > 500 ? `, ${count(Math.round(s.rows / took * 1000))} rows/s` : ''
  return `${plural(s.rows, 'row')}: ${count(s.created)} new, ${count(s.updated)} changed, ${count(s.ignored)} skipped, ${count(s.errors)} rejected${per}`
}
