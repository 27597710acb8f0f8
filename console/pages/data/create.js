// Making a collection, of any kind, with its options.
import { h, replace } from '../../app/dom.js'
import { button, checkbox, field, formDialog, input, nameInput, select, words } from './parts.js'
import { KINDS } from './store.js'
import { declarationForm } from './declaring.js'
import { placementFields } from './placement.js'
import { promisedFields } from './promises.js'
import { together } from './promising.js'
import { columnNames, dryRun } from './upload.js'

/** A button that asks for a file and makes a collection for it, into which it is then imported. */
export function importNew(store, testid, props = {}) {
  const chooser = h('input', { type: 'file', class: 'sr-only', tabindex: '-1', data: { testid: `${testid}-file` }, aria: { label: 'File to import into a new collection' }, onchange: async () => {
    const [file] = chooser.files
    chooser.value = ''
    if (!file) return
    const name = file.name.replace(/(\.[^.]*)?\.gz$|\.[^.]*$/, '').replace(/[^A-Za-z0-9_-]+/g, '_').replace(/^[^A-Za-z]+/, '').slice(0, 64)
    try {
      const columns = columnNames(await dryRun(store.api, file, { collection: name || 'rows' }, store.context.signal))
      createCollection(store, name, { file, kind: columns.includes('_from') && columns.includes('_to') ? 'edge' : 'document' })
    } catch (error) {
      if (store.context.signal.aborted) return
      // The tab Import has the options that may correct it, and the user may have the right to another name.
      if (error.code === 'bad-file' && error.body?.errorReason !== 'import-option') store.context.toast('bad', error.message)
      else createCollection(store, name, { file })
    }
  } })
  return h('span', null, button(testid, 'Import a file', () => chooser.click(), props), chooser)
}

/** A dialog for a new collection; goes there when it is made, to its import when there is a file for it. */
export function createCollection(store, name = '', { file = null, kind: wanted = 'document' } = {}) {
  const title = nameInput('data-create-name', { value: name })
  const kind = select('data-create-kind', Object.entries(KINDS).filter(([id]) => id !== 'stream').map(([id, k]) => [id, k.title]), { value: wanted, onchange: show })
  const about = h('p', { class: 'muted' })
  const local = checkbox('data-create-local', 'Keep it at this location only (local)')
  const asynchronous = checkbox('data-create-async', 'Allow writes that are acknowledged before they are on disk (allowAsync)')
  const expires = checkbox('data-create-expires', 'Entries can expire (expiration)', { checked: true })
  const query = h('textarea', { rows: '6', spellcheck: 'false', class: 'mono', placeholder: 'FOR o IN orders COLLECT city = o.city WITH COUNT INTO n RETURN {city, n}', data: { testid: 'data-create-query' } })
  const series = seriesFields()
  const declared = declaredFields()
  const promised = promisedFields(store)
  const placement = placementFields(store.context)
  const places = h('div', { class: 'col' })
  const rest = h('div', { class: 'col' }, field('Kind', kind), about, places)

  function show() {
    replace(about, KINDS[kind.value].text)
    if (kind.value === 'derived') return replace(places, field('Query', query, 'C8QL that only reads. Roles give rights to its rows as to those of a collection.'))
    replace(places, placement.node,
      kind.value === 'series' ? series.node : null,
      kind.value === 'kv' ? expires.node : null,
      kind.value === 'document' || kind.value === 'edge' ? [declared.node, promised.node] : null,
      local.node, kind.value === 'series' ? null : asynchronous.node)
  }
  show()
  formDialog({
    title: file ? `New collection for ${file.name}` : 'New collection', testid: 'data-create-dialog', action: file ? 'Create and preview' : 'Create', wide: true,
    body: h('div', { class: 'col' }, field('Name', title, 'Letters, digits, _ and -, starting with a letter. It cannot be changed later.'),
      file && wanted === 'document' ? h('details', { data: { testid: 'data-create-options' } }, h('summary', null, 'Options'), rest) : rest),
    async run(signal) {
      const made = title.value.trim()
      const derived = kind.value === 'derived'
      const options = derived ? {} : { isLocal: local.box.checked, allowAsync: asynchronous.box.checked, placement: placement.value() }
      if (kind.value === 'kv') {
        await store.api.call('POST', `/kv/${encodeURIComponent(made)}`, { query: { expiration: expires.box.checked }, body: options, signal })
      } else {
        const body = { name: made, type: kind.value === 'edge' ? 3 : 2, ...options }
        if (derived) body.materialized = query.value
        else if (kind.value === 'series') body.timeseries = series.value()
        else Object.assign(body, together([{ crdt: declared.value() }, promised.value()]))
        await store.api.call('POST', '/collection', { body, signal }).catch(promised.fail)
      }
      await store.load()
      store.context.toast('good', `${made} was created`)
      store.file = file
      store.go([made], file ? { tab: 'import' } : {})
    },
  })
}

/** The options of a time series. */
function seriesFields() {
  const keys = input('data-create-series', { placeholder: 'machine' })
  const time = input('data-create-time', { value: 'at' })
  const values = input('data-create-values', { placeholder: 'celsius, humidity' })
  const retention = input('data-create-retention', { placeholder: 'for ever' })
  const rollups = input('data-create-rollups', { placeholder: '1m, 1h' })
  const format = select('data-create-format', [['ms', 'milliseconds since 1970'], ['iso', 'ISO 8601 text']])
  return {
    node: h('fieldset', { class: 'col' }, h('legend', null, 'Time series'), h('p', { class: 'muted' }, 'None of this can be changed later.'),
      field('Fields that name a series', keys, 'Separated by commas. Without a field, all points are one series.'),
      field('Field with the time', time), field('Fields with numbers', values, 'Separated by commas.'),
      field('Keep points for', retention, 'For example 90s, 24h, 30d or 52w, counted from the time of the point. Empty means for ever.'),
      field('Aggregate by', rollups, 'For example 1m, 1h, 1d, 1mo or 1y, separated by commas: points are aggregated as they arrive.'),
      field('Times are shown as', format)),
    value() {
      const out = { time: time.value.trim(), values: words(values.value), timeFormat: format.value }
      if (words(keys.value).length > 0) out.series = words(keys.value)
      if (retention.value.trim()) out.retention = retention.value.trim()
      if (words(rollups.value).length > 0) out.rollups = words(rollups.value)
      return out
    },
  }
}

/** Declarations for fields, as many as wanted. */
function declaredFields() {
  const lines = h('div', { class: 'col' })
  const forms = []
  function add() {
    const form = declarationForm(`data-create-crdt-${forms.length}`)
    forms.push(form)
    lines.append(form.node)
  }
  return {
    node: h('details', { class: 'col', data: { testid: 'data-create-merging' } }, h('summary', null, 'Fields with a CRDT type'),
      h('p', { class: 'muted' }, 'When two locations change a field at the same time, the later write wins, unless the field has a CRDT type. Types can be declared later, but never changed.'),
      lines, button('data-create-crdt-add', 'Declare a field', add)),
    value() { return Object.assign({}, ...forms.map(f => f.value()).filter(Boolean)) },
  }
}
