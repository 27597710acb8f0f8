// The location's report on a file: the first rows with the type of each column, warnings, and the rejected rows.
import { h } from '../../app/dom.js'
import { count, plural, short, visible } from '../../app/text.js'
import { button, save, scroller, select } from './parts.js'
import { elements, kind, member } from './scan.js'
import { columnNames } from './upload.js'

/** @typedef {import('./upload.js').Report} Report */

const SHOWN_COLUMNS = 30
const SHOWN_BAD_ROWS = 100
const NOT_UNIQUE = 1210
const BAD_EDGE = 1233
const TYPES = [['text', 'text'], ['number', 'number'], ['boolean', 'true or false'], ['decimal-comma', 'number with a decimal comma']]

/** @param {string[]} texts */
export const warningList = (texts) => texts.map((text) => h('p', { class: 'data-news', data: { testid: 'data-import-warning' } }, visible(short(text, 500))))

/** @param {import('./upload.js').BadRow} row */
const badRowText = (row) => `Line ${count(row.line)}: ${visible(short(row.errorMessage, 300))}`

/**
 * The first rows as a table.
 * @param {import('./upload.js').Preview} preview
 * @param {((name: string, type: string) => void) | null} chooseType follows when the user changes the type of a column; null where the file fixes them
 */
export function previewTable(preview, chooseType) {
  const { documents, rows, errors, whole, badRows = [] } = preview
  const names = columnNames(preview).slice(0, SHOWN_COLUMNS)
  const types = new Map(preview.detected.columns?.map((column) => [column.name, column.type]))
  const title = whole && documents.length + errors === rows ? plural(rows, 'row') : `The first ${plural(documents.length, 'row')}${whole ? ` of ${count(rows)}` : ''}`
  return h('section', { class: 'card col' }, h('h3', null, title), rows === 0 ? h('p', { class: 'muted' }, 'The file has no rows.') : null,
    warningList(preview.warnings),
    badRows.slice(0, 5).map((row) => h('p', { class: 'data-bad' }, badRowText(row))),
    errors > 5 ? h('p', { class: 'data-bad' }, `${plural(errors - 5, 'more row')} cannot be read.`) : null,
    chooseType && errors * 2 > rows ? h('p', null, 'Most rows cannot be read. Check the types below, and the delimiter and the lines above the column names.') : null,
    names.length === 0 ? null : scroller('The first rows', h('table', { class: 'data-plain data-preview', data: { testid: 'data-import-preview' } },
      h('thead', null, h('tr', null, names.map((name) => h('th', { scope: 'col' }, visible(short(name, 40))))),
        types.size > 0 ? h('tr', null, names.map((name) => h('td', null, typeChoice(name, types.get(name) ?? '', chooseType)))) : null),
      h('tbody', null, documents.map((row) => h('tr', null, names.map((name) => h('td', null, row.has(name) ? cell(row.get(name)) : ''))))))))
}

/** @param {string} text */
const cell = (text) => visible(short(kind(text) === 'text' ? JSON.parse(text) : text, 60))

/** @param {string} name @param {string} type @param {((name: string, type: string) => void) | null} choose */
function typeChoice(name, type, choose) {
  if (!choose || ['_key', '_from', '_to'].includes(name)) return h('span', { class: 'muted' }, type)
  const choices = TYPES.some(([one]) => one === type) ? TYPES : [[type, type], ...TYPES]
  const control = select(`data-import-type-${name}`, choices, { value: type, label: `Type of ${visible(short(name, 80))}`, onchange: () => choose(name, control.value) })
  return control
}

/** Names the columns to which rows behind the preview gave another type. @param {Report} preview @param {Report} report */
export function changedTypes(preview, report) {
  const before = new Map(preview.detected.columns?.map((column) => [column.name, column.type]))
  return (report.detected?.columns ?? []).filter(({ name, type }) => before.has(name) && before.get(name) !== type).map(({ name, type }) =>
    h('p', { data: { testid: 'data-import-turned' } }, `${visible(short(name, 80))} is ${type} in all rows, because of values behind the preview.`))
}

/** @param {Report} report */
export function counts({ rows, created, updated, ignored, errors, undecided = 0 }) {
  return `${plural(rows, 'row')}: ${count(created)} new, ${count(updated)} changed, ${count(ignored)} skipped, ${count(errors - undecided)} rejected${undecided > 0 ? `, ${count(undecided)} undecided` : ''}`
}

/**
 * The rows that were rejected or are undecided.
 * @param {string} collection @param {Report} report @param {string} text the report as the location sent it, with all digits
 * @param {boolean} lacksPrefix whether the rows are edges and a collection of their ends was not given
 */
export function rejectedRows(collection, { errors, undecided = 0, badRows }, text, lacksPrefix) {
  const numbers = new Set(badRows.map((row) => row.errorNum))
  const file = () => new Blob([elements(member(text, 'badRows')).join('\n') + '\n'], { type: 'application/x-ndjson' })
  const verdict = [errors > undecided && 'rejected', undecided > 0 && 'undecided'].filter(Boolean).join(' or ')
  return [h('h4', null, `${plural(errors, 'row')} ${verdict}`),
    lacksPrefix && numbers.has(BAD_EDGE) ? h('p', { data: { testid: 'data-import-ends' } }, 'If _from or _to is only a key, enter its collection in "Collection of _from" or "Collection of _to" above.') : null,
    numbers.has(NOT_UNIQUE) ? h('p', { data: { testid: 'data-import-there' } }, 'Some keys exist already. "If the key exists" above says what happens to such rows.') : null,
    h('ul', { class: 'data-failed', data: { testid: 'data-import-failed' } }, badRows.slice(0, SHOWN_BAD_ROWS).map((row) => h('li', null, badRowText(row)))),
    errors > SHOWN_BAD_ROWS ? h('p', { class: 'muted' }, `The first ${SHOWN_BAD_ROWS} are shown, and the report has ${count(badRows.length)}.`) : null,
    h('div', { class: 'row' }, button('data-import-report', 'Save the report', () => save(file(), `${collection}-rejected.jsonl`)))]
}
