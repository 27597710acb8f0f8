// The tab Import. The location reads the file: a dry run gives the preview, and one more upload writes the rows.
import { ask } from '../../app/asked.js'
import { h, replace } from '../../app/dom.js'
import * as session from '../../app/session.js'
import { bytes, ms, plural } from '../../app/text.js'
import { hold } from '../../app/unload.js'
import { button, formDialog, problem, scope } from './parts.js'
import { reach } from './placement.js'
import { rememberOrder } from './columnorder.js'
import { ImportForm } from './importform.js'
import { changedTypes, counts, previewTable, rejectedRows, warningList } from './importreport.js'
import { collectionName } from './filter.js'
import { KINDS, link } from './store.js'
import { columnNames, dryRun, post } from './upload.js'

const COUNT_EVERY = 1000 // milliseconds, while the location writes

/** @typedef {{text?: string, error?: any, cancelled?: boolean}} Outcome */

/** @type {Map<string, ImportView>} the imports that are running or whose report has not been shown, by targetOf */
const pending = new Map()

/** Identifies the collection and region that a page imports into. @param {any} host */
const targetOf = ({ api, name, info }) => JSON.stringify([api.fabric, api.scope, name, info?.id])

/** @param {Outcome} outcome @returns {import('./upload.js').Report | null} */
const reportOf = ({ text, error }) => (error ? (error.body?.rows === undefined ? null : error.body) : JSON.parse(text))

/** @param {any} host the page of a collection */
export function importView(host) {
  const life = scope(host.signal)
  const view = pending.get(targetOf(host)) ?? new ImportView()
  view.attach(host, life.signal)
  if (host.store.file) view.choose(host.store.file) // chosen before the collection was made for it
  host.store.file = null
  return { node: view.node, close: life.close }
}

class ImportView {
  /** @type {File} */
  file
  /** @type {ImportForm} */
  form
  /** @type {{signal: AbortSignal, close: () => void} | undefined} the latest dry run */
  previewing
  /** @type {Promise<void> | undefined} */
  previewed
  busy = false // from the click on Import until the reply
  /** @type {(() => void) | null} shows the report of an import that ended while the tab was closed */
  onReturn = null

  constructor() {
    this.chooser = h('input', { type: 'file', class: 'sr-only', tabindex: '-1', data: { testid: 'data-import-file' }, aria: { label: 'File to import' }, onchange: () => this.choose(this.chooser.files[0]) })
    const drop = h('div', {
      class: 'data-drop',
      ondragover: (event) => { event.preventDefault(); drop.classList.add('over') },
      ondragleave: () => drop.classList.remove('over'),
      ondrop: (event) => { event.preventDefault(); drop.classList.remove('over'); this.choose(event.dataTransfer.files[0]) },
    }, h('p', null, 'CSV, JSON, JSON lines, Excel or Parquet, also as .gz or .zip. Drop a file here, or'), button('data-import-choose', 'Choose a file', () => this.chooser.click(), { kind: 'primary' }), this.chooser)
    this.options = h('div', { class: 'col' })
    this.preview = h('div', { class: 'col' })
    this.report = h('div', { class: 'col' })
    this.node = h('div', { class: 'col', data: { testid: 'data-import' } }, drop, this.options, this.report, this.preview)
  }

  /** Binds the view to the tab that shows it. @param {any} host @param {AbortSignal} signal ends when the user leaves the tab */
  attach(host, signal) {
    this.host = host
    this.signal = signal
    if (this.onReturn) queueMicrotask(this.onReturn) // after the tab is in the page
    this.onReturn = null
  }

  /** @param {File | undefined} file */
  choose(file) {
    if (!file || this.busy) return
    this.file = file
    this.chooser.value = '' // the same file can be chosen again
    this.form = new ImportForm(this.host, file, { onchange: () => this.refresh(), start: () => this.start() })
    replace(this.options, this.form.node)
    replace(this.preview, h('p', { class: 'muted', role: 'status' }, 'Reading the file'))
    this.refresh()
  }

  refresh() { return (this.previewed = this.showPreview()) }

  async showPreview() {
    const { host, form } = this
    this.previewing?.close()
    const { signal } = this.previewing = scope(this.signal)
    replace(this.report) // it was about other options
    try {
      const read = (/** @type {import('./upload.js').Query} */ query = form.readingQuery()) => dryRun(host.api, this.file, { collection: host.name, ...query }, signal)
      await form.measureTable(read)
      const asked = JSON.stringify(form.readingQuery())
      let preview = await read()
      if (signal.aborted) return
      form.setDetected(preview.detected)
      if (JSON.stringify(form.readingQuery()) !== asked) preview = await read() // the options depend on the format
      if (signal.aborted) return
      form.show(preview)
      replace(this.preview, previewTable(preview, form.applies('types') ? (name, type) => this.chooseType(name, type) : null))
    } catch (error) {
      if (signal.aborted || host.lost(error)) return
      form.show(null)
      replace(this.preview)
      replace(this.report, problem(error, error.code === 'bad-file' ? null : () => { form.types.clear(); this.refresh() }))
    }
  }

  /** @param {string} name @param {string} type */
  async chooseType(name, type) {
    this.form.types.set(name, type)
    await this.refresh()
    this.preview.querySelector(`[data-testid="${CSS.escape(`data-import-type-${name}`)}"]`)?.focus()
  }

  /** Whether the rows lack keys by which the location could detect duplicates. */
  keyless() { return ['document', 'edge'].includes(this.host.kind) && this.form.key.value === '' && !columnNames(this.form.preview).includes('_key') }

  async start() {
    if (this.busy) return // the second click of a double one
    const { host, form } = this
    const { one, word } = KINDS[host.kind]
    this.busy = true
    try {
      await this.previewed // leaving a field for the button has changed an option
      if (!form.preview) return
      if (form.overwrite.box.checked) return this.confirmOverwrite()
      const there = this.keyless() ? await host.store.count(host.name, this.signal) : 0
      const agreed = there === 0 || await host.context.confirm({ title: `Add to ${plural(there, one, word)}?`, action: 'Add all rows',
        body: `The rows of ${this.file.name} have no key, so each becomes a new ${one}. If you have imported this file before, all of its rows will be there twice. To avoid that, cancel and choose a column as the key, or empty the collection first.` })
      if (agreed) await this.upload()
    } catch (error) {
      if (!host.lost(error)) replace(this.report, problem(error, () => this.start()))
    } finally {
      this.busy = false
    }
  }

  confirmOverwrite() {
    const { name } = this.host
    formDialog({ title: `Empty ${name} first`, testid: 'data-import-empty-dialog', action: 'Empty and import', danger: true, typed: name,
      body: h('p', null, `Everything in ${name} is removed, ${reach(this.host.context)}, before the rows of the file are written. It cannot be undone.`), run: async () => { this.upload() } })
  }

  async upload() {
    const { host, file, form } = this
    const request = new AbortController() // outlives the tab, because stopping would leave a part of the rows
    const release = this.keepPending(request)
    const bar = h('progress', { max: String(file.size || 1), value: '0', aria: { label: 'Import' }, data: { testid: 'data-import-progress' } })
    const line = h('span', { data: { testid: 'data-import-line' } }, 'Sending the file')
    const card = h('section', { class: 'card col' }, h('div', { class: 'row' }, bar, button('data-import-cancel', 'Cancel', () => request.abort())), line)
    replace(this.report, card)
    this.report.scrollIntoView({ block: 'nearest' })
    this.setRunning(true)
    let counting
    const onUpload = (/** @type {number} */ sent) => {
      bar.value = sent
      line.textContent = sent < file.size ? `${bytes(sent)} of ${bytes(file.size)} sent` : 'The location is reading the file'
      if (sent < file.size) return
      bar.removeAttribute('value')
      counting ??= setInterval(() => this.showCount(line, request.signal), COUNT_EVERY)
    }
    const began = performance.now()
    const query = { collection: host.name, fileName: file.name, ...form.readingQuery(), ...form.writingQuery() }
    const outcome = await post(host.api, file, query, request.signal, onUpload).then((text) => ({ text }), (error) => ({ error, text: error.text, cancelled: request.signal.aborted }))
    clearInterval(counting)
    request.abort()
    this.setRunning(false)
    const took = performance.now() - began
    const show = () => { release(); this.showOutcome(card, outcome, took) }
    if (!this.signal.aborted) return show()
    this.onReturn = show
    this.toastOutcome(outcome)
  }

  /** Keeps the view for the user's return until the returned function is called. A change of user stops the import. @param {AbortController} request */
  keepPending(request) {
    const target = targetOf(this.host)
    const user = session.current()
    const release = () => { pending.delete(target); unsubscribe() }
    const unsubscribe = session.subscribe((next) => {
      if (session.same(user, next)) return
      release()
      request.abort()
    })
    pending.set(target, this)
    return release
  }

  /** Reports the end of an import whose tab the user has left. @param {Outcome} outcome */
  toastOutcome(outcome) {
    const { name, context, signal } = this.host
    if (outcome.cancelled) return context.toast('bad', 'An import was stopped because the user changed. Rows that were written stay.')
    if (!signal.aborted) this.reloadCollection()
    const report = reportOf(outcome)
    const state = outcome.error || report.undecided > 0 ? 'incomplete' : 'done'
    context.toast(outcome.error || report.errors > 0 ? 'bad' : 'good', `The import into ${name} is ${state}. ${report ? `${counts(report)}. ` : ''}Its tab Import has the report.`)
  }

  reloadCollection() {
    const { name, store, kept } = this.host
    store.count(name).catch(() => {}) // only the figure at the side is old then
    kept.reload?.()
  }

  /** @param {boolean} running */
  setRunning(running) {
    this.busy = this.options.inert = this.preview.inert = running
    hold(this, running)
  }

  /** @param {HTMLElement} line @param {AbortSignal} signal */
  showCount(line, signal) {
    if (this.signal.aborted) return
    const { name, kind, store } = this.host
    store.count(name, signal).then((n) => { line.textContent = `The location is writing the rows: ${name} has ${plural(n, KINDS[kind].one, KINDS[kind].word)}` }, () => {}) // the import reports its own failure
  }

  /** @param {HTMLElement} card @param {Outcome} outcome @param {number} took */
  showOutcome(card, { text, error, cancelled }, took) {
    const { host, form } = this
    const report = reportOf({ text, error })
    this.reloadCollection()
    const undecided = report?.undecided > 0
    host.context.announce(error || undecided ? 'The import is incomplete' : 'The import is complete')
    if (error && !cancelled && host.lost(error)) return
    const written = report?.created + report?.updated > 0
    if (written) rememberOrder(host, columnNames(form.preview))
    const again = this.keyless() ? 'The rows have no key, so importing the file again adds them a second time: empty the collection first.'
      : `Import the file again${form.duplicate.value === 'error' ? ' with "skip the row"' : ''} to go on.`
    replace(card,
      report ? h('span', { data: { testid: 'data-import-line' } }, counts(report)) : null,
      cancelled ? h('p', { data: { testid: 'data-import-cancelled' } }, `Cancelled. Rows that were written stay. ${again}`) : null,
      error && !cancelled ? [problem(error), !undecided && (written || error.status === 0) ? h('p', null, `Rows that were written stay. ${again}`) : null] : null,
      undecided ? h('p', { class: 'data-news', data: { testid: 'data-import-undecided' } }, `The import is incomplete: ${plural(report.undecided, 'row')} may or may not have been written. ${again}`) : null,
      error || undecided ? null : h('p', { class: report.errors > 0 ? null : 'data-good', data: { testid: 'data-import-done' } }, `Done in ${ms(took)}${report.errors > 0 ? ', without the rejected rows' : ''}.`),
      report ? [changedTypes(form.preview, report), warningList((report.warnings ?? []).filter((warning) => !form.preview.warnings.includes(warning)))] : null,
      written ? this.nextSteps() : null,
      report?.errors > 0 ? rejectedRows(host.name, report, text, host.kind === 'edge' && !(form.from.value.trim() && form.to.value.trim())) : null)
  }

  /** Links to what was imported. */
  nextSteps() {
    const { name, kind, store, context } = this.host
    const text = `FOR d IN ${collectionName(name)}\n  LIMIT 100\n  RETURN d`
    const primary = { query: {}, class: 'button primary', data: { testid: 'data-import-show' } }
    return h('div', { class: 'row' }, link(store, [name], `Show the ${KINDS[kind].word}`, primary),
      h('a', { class: 'button', href: context.href('query', [], { text }), onclick: () => ask(text), data: { testid: 'data-import-query' } }, 'Query them'))
  }
}
