// The options of an import. Those that are left empty are detected by the location.
import { h, replace } from '../../app/dom.js'
import { bytes, short, visible } from '../../app/text.js'
import { button, checkbox, field, input, select } from './parts.js'
import { string } from './scan.js'
import { columnNames } from './upload.js'

/** @typedef {import('./upload.js').Preview} Preview */

const GENERATED = 'generated, or _key of the row'
const HEADER_ATTEMPTS = 5 // lines that are tried as a header to count the columns

/** The choices for what the location detects, by the name of the parameter. */
const CHOICES = {
  format: [['csv', 'CSV'], ['jsonl', 'JSON lines'], ['json', 'JSON'], ['xlsx', 'Excel workbook'], ['parquet', 'Parquet']],
  encoding: [['utf-8', 'UTF-8'], ['utf-16le', 'UTF-16 LE'], ['utf-16be', 'UTF-16 BE'], ['windows-1252', 'Windows-1252']],
  delimiter: [[',', 'comma'], [';', 'semicolon'], ['\t', 'tab'], ['|', 'vertical bar']],
  decimal: [['.', 'point'], [',', 'comma']],
}

/** The formats that a parameter belongs to. The others belong to all. */
const FORMATS_OF = {
  encoding: ['csv', 'jsonl', 'json', 'geojson'], delimiter: ['csv'], decimal: ['csv'], dateFormat: ['csv'], null: ['csv', 'xlsx'], sheet: ['xlsx'],
  skipLines: ['csv', 'xlsx'], columns: ['csv', 'xlsx'], emptyValues: ['csv', 'xlsx'], types: ['csv', 'xlsx'],
}

/** @param {keyof typeof CHOICES} parameter @param {string} value */
const choiceTitle = (parameter, value) => [...CHOICES[parameter], ['geojson', 'GeoJSON']].find(([one]) => one === value)?.[1] ?? value

/** One record of CSV, as the parameters with lists take it. @param {string[]} entries */
const list = (entries) => entries.map((entry) => `"${entry.replaceAll('"', '""')}"`).join(',')

export class ImportForm {
  /** @type {Preview | null} */
  preview = null
  /** @type {Map<string, string>} the types that the user has chosen, by column */
  types = new Map()
  // The result of measureTable, and the options for which it holds.
  measuredWith = ''
  linesAboveRows = 1
  columnCount = 0
  keyChosen = false
  detectedFormat = ''
  compression = ''

  /** @param {{kind: string}} host @param {File} file @param {{onchange: () => void, start: () => void}} calls onchange follows when the file is to be read in another way */
  constructor(host, file, { onchange, start }) {
    this.kind = host.kind
    const changed = () => { this.types.clear(); onchange() } // the columns may be others then
    const otherContent = () => { this.detectedFormat = ''; changed() }
    const detected = (/** @type {keyof typeof CHOICES} */ name) => select(`data-import-${name}`, [['', 'detect'], ...CHOICES[name]], { onchange: name === 'format' ? otherContent : changed })
    /** @type {[string, string, HTMLInputElement, string?][]} parameter, label, control, hint */
    const reading = [
      ['format', 'Format', detected('format')],
      ['member', 'File in the archive', input('data-import-member', { onchange: otherContent })],
      ['sheet', 'Sheet', input('data-import-sheet', { onchange: changed })],
      ['encoding', 'Encoding', detected('encoding')],
      ['delimiter', 'Delimiter', detected('delimiter')],
      ['decimal', 'Decimal sign', detected('decimal')],
      ['dateFormat', 'Date format', input('data-import-dates', { placeholder: 'DD.MM.YYYY', onchange }), 'Such dates become ISO 8601 text.'],
      ['skipLines', 'Lines above the column names', input('data-import-above', { type: 'number', min: '0', onchange: changed })],
      ['columns', 'Column names', input('data-import-columns', { placeholder: 'from the file', onchange: changed }), 'With commas between. An empty name leaves a column out.'],
      ['emptyValues', 'Empty values become', select('data-import-empty', [['', 'null, "" in text columns'], ['null', 'null'], ['omit', 'no field']], { onchange })],
      ['null', 'Text that means null', input('data-import-null', { placeholder: 'NULL or \\N', onchange })],
    ]
    this.reading = Object.fromEntries(reading.map(([name, label, control, hint]) => [name, { control, node: field(label, control, hint) }]))
    this.header = checkbox('data-import-header', 'The first line of the table has the column names', { checked: true, onchange: changed })
    this.key = select('data-import-key', [['', GENERATED]], { onchange: () => { this.keyChosen = true } })
    this.duplicate = select('data-import-duplicate', [['error', 'reject the row'], ['update', 'merge the row into the document'], ['replace', 'replace the document'], ['ignore', 'skip the row']])
    this.from = input('data-import-from', { placeholder: 'places', oninput: () => this.showEdgeNotes() })
    this.to = input('data-import-to', { placeholder: 'places', oninput: () => this.showEdgeNotes() })
    this.overwrite = checkbox('data-import-overwrite', 'Empty the collection first')
    this.stop = checkbox('data-import-stop', 'Stop after the first batch with a rejected row (up to 5,000 rows)')
    this.start = button('data-import-start', 'Import', start, { kind: 'primary', disabled: true })
    this.notes = h('div', { class: 'col', role: 'status' })
    this.summary = h('p', { data: { testid: 'data-import-detected' } })
    this.details = h('details', { class: 'data-reading', data: { testid: 'data-import-reading' } }, h('summary', null, 'Change how the file is read'),
      h('div', { class: 'col' }, h('div', { class: 'data-grid' }, Object.values(this.reading).map(({ node }) => node)), this.header.node))
    this.node = h('section', { class: 'card col' }, h('h3', null, `${visible(file.name)}, ${bytes(file.size)}`), this.summary, this.details,
      h('div', { class: 'data-grid' }, this.writingFields()), this.notes, this.overwrite.node, this.stop.node, h('div', { class: 'row' }, this.start))
  }

  writingFields() {
    const keyHint = this.kind === 'kv' ? 'Rows have a key, a value, and expireAt if they expire.' : 'The column whose values become the keys.'
    return [
      this.kind === 'series' ? null : [field('Key', this.key, keyHint), field('If the key exists', this.duplicate)],
      this.kind === 'edge' ? [field('Collection of _from', this.from, 'For rows in which _from is only a key.'), field('Collection of _to', this.to, 'For rows in which _to is only a key.')] : null,
    ]
  }

  /** Whether a parameter belongs to the format of the file. All do while that is unknown. @param {string} name */
  applies(name) {
    if (name === 'member') return !this.detectedFormat || this.compression.split('+').includes('zip')
    return !this.format() || (FORMATS_OF[name]?.includes(this.format()) ?? true)
  }

  format() { return this.reading.format.control.value || this.detectedFormat }

  /** Records the format that a dry run has found, which decides what options apply. @param {import('./upload.js').Detected} detected */
  setDetected({ format, compression = '' }) {
    this.detectedFormat = format
    this.compression = compression
  }

  /** The reading options that are filled in and apply to the format. */
  entered() {
    return Object.fromEntries(Object.entries(this.reading).filter(([name, { control }]) => control.value !== '' && this.applies(name)).map(([name, { control }]) => [name, control.value]))
  }

  /**
   * Finds where the header ends or how many columns there are, if readingQuery needs that. It takes a dry run of its own,
   * because the location detects neither when it is given column names.
   * @param {(query: import('./upload.js').Query) => Promise<Preview>} read makes a dry run
   */
  async measureTable(read) {
    const { columns, skipLines, format, member, sheet, encoding, delimiter } = this.entered()
    const query = { skipLines, format, member, sheet, encoding, delimiter }
    const hasHeader = this.header.box.checked
    const needed = this.applies('columns') && (hasHeader ? columns && !skipLines : !columns)
    const options = JSON.stringify([hasHeader, query])
    if (!needed || options === this.measuredWith) return
    let detected
    // A row that repeats a value is refused as a header, but the next row has as many columns.
    for (let line = 0; !detected && line < (hasHeader ? 1 : HEADER_ATTEMPTS); line++) {
      try {
        detected = (await read(line === 0 ? query : { ...query, skipLines: Number(skipLines ?? 0) + line })).detected
      } catch (error) {
        if (error.code !== 'bad-file') throw error // the preview reports a bad file
      }
    }
    if (detected) this.setDetected(detected)
    this.measuredWith = options
    this.linesAboveRows = detected?.linesAboveRows ?? 1
    this.columnCount = detected?.sheetWidth ?? detected?.columns?.length ?? 0
  }

  /** The parameters that say how the file is read. */
  readingQuery() {
    const query = this.entered()
    const types = [...(FORMATS_OF.types.includes(this.format()) ? ['auto'] : []), ...[...this.types].map(([name, type]) => `${name}=${type}`)]
    if (types.length > 0) query.types = list(types)
    if (!this.applies('columns')) return query
    if (!this.header.box.checked) query.columns ??= Array.from({ length: this.columnCount }, (_, i) => `column${i + 1}`).join(',')
    else if (query.columns) query.skipLines = String(query.skipLines ? Number(query.skipLines) + 1 : this.linesAboveRows) // given names replace those of the file
    return query
  }

  /** The parameters that say how the rows are written. */
  writingQuery() {
    return {
      details: true, overwrite: this.overwrite.box.checked || undefined, onError: this.stop.box.checked ? 'stop' : undefined,
      ...(this.kind === 'series' ? {} : { onDuplicate: this.duplicate.value, primaryKey: this.key.value || undefined }),
      ...(this.kind === 'edge' ? { fromPrefix: this.from.value.trim() || undefined, toPrefix: this.to.value.trim() || undefined } : {}),
    }
  }

  /** Shows what a dry run has found. Null stands for one that failed, and opens the options that may correct it. @param {Preview | null} preview */
  show(preview) {
    this.preview = preview
    this.start.disabled = !preview
    this.details.open ||= !preview
    for (const [name, { node }] of Object.entries(this.reading)) node.hidden = !this.applies(name)
    this.header.node.hidden = !this.applies('columns')
    this.summary.textContent = preview ? describe(preview.detected) : ''
    this.showEdgeNotes()
    if (!preview) return
    const { detected } = preview
    for (const name of /** @type {(keyof typeof CHOICES)[]} */ (Object.keys(CHOICES))) {
      const { control } = this.reading[name]
      if (control.value === '') control.firstChild.textContent = detected[name] ? `detected: ${choiceTitle(name, detected[name])}` : 'detect'
    }
    this.reading.skipLines.control.placeholder = detected.headerLine ? `detected: ${detected.linesAboveHeader ?? 0}` : ''
    this.reading.sheet.control.placeholder = detected.sheet ?? ''
    this.offerKeys(columnNames(preview))
  }

  /** @param {string[]} names */
  offerKeys(names) {
    const was = this.key.value
    replace(this.key, h('option', { value: '' }, GENERATED), names.filter((name) => name !== '_key').map((name) => h('option', { value: name }, visible(name))))
    if (this.keyChosen && (was === '' || names.includes(was))) this.key.value = was
    else this.key.value = names.includes('_key') ? '' : names.find((name) => ['id', 'key'].includes(name.toLowerCase())) ?? ''
  }

  /** Says what the ends of edges lack. */
  showEdgeNotes() {
    const rows = this.kind === 'edge' ? this.preview?.documents ?? [] : []
    const note = (/** @type {string} */ text) => h('p', { class: 'data-news', data: { testid: 'data-import-note' } }, text)
    replace(this.notes, [['_from', this.from.value], ['_to', this.to.value]].map(([name, collection]) => {
      if (rows.length > 0 && !rows.some((row) => row.has(name))) return note(`The file has no column ${name}. An edge needs _from and _to: rename the columns that name the two documents.`)
      const plain = rows.map((row) => string(row.get(name) ?? '')).find((text) => text !== '' && !text.includes('/'))
      return plain && collection.trim() === '' ? note(`${name} has keys without a collection, such as "${visible(short(plain, 60))}". Enter their collection in "Collection of ${name}".`) : null
    }))
  }
}

/** @param {import('./upload.js').Detected} detected */
function describe({ format, compression, sheet, encoding, delimiter, decimal, headerLine }) {
  return 'Read as ' + [choiceTitle('format', format), compression && `compressed with ${compression}`, sheet && `sheet "${visible(sheet)}"`,
    encoding && choiceTitle('encoding', encoding), delimiter && `delimiter ${choiceTitle('delimiter', delimiter)}`,
    decimal && `decimal ${choiceTitle('decimal', decimal)}`, headerLine && `column names in line ${headerLine}`].filter(Boolean).join(', ') + '.'
}
