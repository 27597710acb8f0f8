// The filter above the documents: field, operator and value become a query
// that is shown and can be opened on the query page.
import { h, replace, uniqueId } from '../../app/dom.js'
import { button, input, select } from './parts.js'
import { OPERATORS, fromQuery, isEmpty, queryText, toQuery } from './filter.js'

/** {toggle, node, set(filter)}: the toggle is a button that shows the form. A filter that is applied becomes part of the address; `again` loads when it is the same. */
export function filterForm(host, again) {
  let filter = fromQuery(host.route.query)
  const lines = h('div', { class: 'col' })
  const shown = h('pre', { class: 'mono data-query', data: { testid: 'data-filter-query' }, tabindex: '0', aria: { label: 'The query of the filter' } })
  const sort = input('data-filter-sort', { placeholder: 'key', aria: { label: 'Sort by field' }, oninput: () => { filter.sort = sort.value; showQuery() } })
  const down = h('input', { type: 'checkbox', data: { testid: 'data-filter-descending' }, onchange: () => { filter.descending = down.checked; showQuery() } })
  const node = h('form', { class: 'card col data-filter', id: uniqueId('filter'), data: { testid: 'data-filter' }, aria: { label: 'Filter' }, onsubmit: apply }, lines,
    h('div', { class: 'row' },
      button('data-filter-add', 'Add a condition', () => { filter.conditions.push(blank()); showLines(); lines.lastChild.querySelector('input')?.focus() }, { kind: 'quiet' }),
      h('label', { class: 'row' }, h('span', { class: 'muted' }, 'Sort by'), sort),
      h('label', { class: 'check' }, down, ' descending'), h('span', { class: 'grow' }),
      button('data-filter-clear', 'Clear', () => { filter = { ...filter, conditions: [blank()], sort: '', descending: false }; showAll(); apply() }, { kind: 'quiet' }),
      h('button', { type: 'submit', class: 'button primary', data: { testid: 'data-filter-apply' } }, 'Filter')),
    h('details', { class: 'data-query-box', open: !isEmpty(filter) }, h('summary', null, 'As a query'), shown,
      button('data-open-query', 'Open in Query', () => host.context.navigate('query', [], { text: shown.textContent }), { kind: 'quiet' })))

  function apply(event) {
    event?.preventDefault()
    const query = toQuery(filter)
    const now = toQuery(fromQuery(host.route.query))
    if (JSON.stringify(query) === JSON.stringify(now)) again()
    else host.store.go([host.name], query)
  }

  function showQuery() {
    try {
      shown.textContent = queryText(host.name, filter)
      node.classList.remove('data-invalid')
    } catch (error) {
      shown.textContent = `// ${error.message}`
      node.classList.add('data-invalid')
    }
  }

  function showLines() {
    replace(lines, filter.conditions.map((c, i) => line(c, i, showQuery, () => { filter.conditions.splice(i, 1); showAll() }, filter.conditions.length > 1)))
    showQuery()
  }

  function showAll() {
    if (filter.conditions.length === 0) filter.conditions.push(blank())
    sort.value = filter.sort
    down.checked = filter.descending
    showLines()
  }
  showAll()
  const toggle = button('data-filter-fold', 'Filter', () => {
    show(node.hidden)
    if (!node.hidden) lines.querySelector('input')?.focus()
  }, { aria: { controls: node.id } })
  function show(open) {
    const n = filter.conditions.filter(c => c.field.trim() !== '').length
    node.hidden = !open
    toggle.setAttribute('aria-expanded', String(open))
    toggle.textContent = n > 0 ? `Filter (${n})` : 'Filter'
  }
  show(usesForm(filter))
  return { toggle, node, set(next) { filter = next; showAll(); show(!node.hidden || usesForm(filter)) } }
}

/** @param {object} filter */
const usesForm = filter => !isEmpty({ ...filter, search: '' })

const blank = () => ({ field: '', operator: '==', value: '' })

function line(c, i, changed, remove, removable) {
  const field = input(`data-filter-field-${i}`, { value: c.field, placeholder: 'field, or a.b', aria: { label: 'Field' }, oninput: () => { c.field = field.value; changed() } })
  const value = input(`data-filter-value-${i}`, { value: c.value, placeholder: 'value', aria: { label: 'Value' }, title: 'Numbers, true, null and other JSON are read as such, everything else as text. Put quotes around digits to read them as text.', oninput: () => { c.value = value.value; changed() } })
  const operator = select(`data-filter-operator-${i}`, OPERATORS.map(o => [o.id, o.title]), {
    value: c.operator, label: 'Operator',
    onchange: () => { c.operator = operator.value; bare(); changed() },
  })
  const bare = () => { value.hidden = OPERATORS.find(o => o.id === operator.value)?.bare === true }
  bare()
  return h('div', { class: 'row data-condition' }, field, operator, value,
    removable ? button(`data-filter-remove-${i}`, 'Remove', remove, { kind: 'quiet', aria: { label: 'Remove this condition' } }) : null)
}
