// What a collection promises in plain words, and a form for one promise.
import { h, replace, uniqueId } from '../../app/dom.js'
import { visible } from '../../app/text.js'
import { field, input, select, words } from './parts.js'
import { parsePath, pathText } from './tree.js'

export const KINDS = [
  { id: 'strong', title: 'Strong documents', means: 'Everyone reads the latest write. Each document has a home, the one location that writes it. Other locations ask the home, so their writes and strong reads fail while it cannot be reached.' },
  { id: 'unique', title: 'Unique value', means: 'No two documents have the same value, even when two locations write at the same moment. A write that sets the field may ask another location first.' },
  { id: 'check', title: 'Check', means: 'Every document fulfils a condition. The fields that it names merge as one unit. No other location is asked.' },
  { id: 'reference', title: 'Reference (foreign key)', means: 'A field refers to a document that exists. No other location is asked.' },
  { id: 'increasing', title: 'Increasing field', means: 'The highest value wins, as with bids in an auction, until the field is sealed. No other location is asked.' },
  { id: 'counter', title: 'Counter with bounds', means: 'A number that never leaves its bounds, such as stock that must not go below 0. Each location has a share that it can use without asking; when the share is used up, it asks the others.' },
]

const list = (names) => (names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`)

/**
 * The promises of a collection, which describes itself as `info`: [{kind, name, text, rest, state, brokenBy, conflictsWith, since}]. rest is the
 * request that withdraws one, null when that is not possible.
 * @param {{strong?: any, invariants?: any, promises?: any[], crdt?: any}} info
 */
export function promisesOf({ strong = false, invariants, promises, crdt }) {
  invariants ??= {} // null for a caller with restricted rights
  const states = new Map((promises ?? []).map((one) => [one.name, one]))
  const out = []
  const add = (kind, name, text, rest) => out.push({ kind, name, text, rest, ...pick(states.get(name)) })
  if (strong) add('strong', 'strong', homeWords(strong), { strong: false })
  const without = (kind, one) => ({ invariants: { [kind]: invariants[kind].filter((other) => other !== one) } })
  for (const fields of invariants.unique ?? []) {
    const name = `unique(${fields.join(',')})`
    const same = fields.length === 1 ? fields[0] : `combination of ${list(fields)}`
    const within = states.get(name)?.perRegion ? ' of one region' : ''
    add('unique', name, `No two documents${within} have the same ${same}${invariants.acrossRegions ? ', across all regions' : ''}.`, without('unique', fields))
  }
  for (const text of invariants.check ?? []) add('check', `check(${text})`, `Every document fulfils ${text}.`, without('check', text))
  for (const [from, to] of Object.entries(invariants.reference ?? {})) {
    const others = Object.entries(invariants.reference).filter(([other]) => other !== from)
    add('reference', `reference(${from})`, referenceWords(from, to), { invariants: { reference: Object.fromEntries(others) } })
  }
  for (const path of invariants.increasing ?? []) add('increasing', `increasing(${path})`, `${path} only increases, until it is sealed.`, without('increasing', path))
  for (const [path, d] of Object.entries(crdt ?? {})) {
    if (d.min !== undefined || d.max !== undefined) out.push({ kind: 'counter', name: `counter(${path})`, text: boundWords(path, d), rest: null, state: 'active', brokenBy: null, since: null })
  }
  return out
}

const pick = (state) => ({ state: state?.state ?? 'pending', brokenBy: state?.brokenBy ?? null, conflictsWith: state?.conflictsWith, since: state?.since ?? null })

function homeWords(strong) {
  if (strong === true) return 'Strong documents: each has a home, which moves to where the document is written.'
  if (strong.home === 'collection') return 'Strong documents: all have the same home.'
  return `Strong documents: the field ${strong.home} names the home.`
}

function referenceWords(from, to) {
  const goes = to.onConflict === 'child'
  return `${from} refers to an existing document of ${to.collection ?? to}.${goes ? ' If another location removes that document at the same time, this document is removed too.' : ''}`
}

function boundWords(path, { min, max }) {
  if (max === undefined) return `${path} never goes below ${min}.`
  return min === undefined ? `${path} never goes above ${max}.` : `${path} stays between ${min} and ${max}.`
}

/** What an error of the server is about: the kind of a promise, or null. */
export function kindOfError(error) {
  const found = /\b(?:invariants\.)?(unique|check|reference|increasing)\b[.:( ]|\b(strong)\b|\b(crdt|counter)\b/.exec(error?.message ?? '')
  return found ? found[1] ?? found[2] ?? 'counter' : null
}

/** A form for one promise: {node, kind(), change(), fail(error), clear()}. change() gives members of a request, null when nothing was typed. */
export function promiseForm(testid, collections, kinds = KINDS) {
  const kind = select(`${testid}-kind`, kinds.map((k) => [k.id, k.title]), { onchange: show })
  const wrong = h('p', { class: 'data-hint', role: 'alert', id: uniqueId('data-promise'), data: { testid: `${testid}-error` } })
  const parts = partsOf(testid, collections)
  const about = h('p', { class: 'muted' })
  const place = h('div', { class: 'data-grid' })
  function show() {
    replace(wrong)
    replace(about, KINDS.find((k) => k.id === kind.value)?.means ?? '')
    replace(place, parts[kind.value].nodes)
  }
  show()
  return {
    node: h('div', { class: 'col data-promise' }, field('Promise', kind), about, place, wrong),
    kind: () => kind.value,
    change() { replace(wrong); return parts[kind.value].change() },
    /** Says beside the field what was wrong with it. */
    fail(error) {
      replace(wrong, visible(error.message), error.next ? ` ${error.next}` : '')
      for (const node of place.querySelectorAll('input')) node.setAttribute('aria-describedby', wrong.id)
      place.querySelector('input, select')?.focus()
    },
    clear() { for (const node of place.querySelectorAll('input')) node.value = ''; replace(wrong) },
  }
}

/** The controls of each kind, and what they declare. */
function partsOf(testid, collections) {
  const text = (name, example) => input(`${testid}-${name}`, { placeholder: example })
  const home = select(`${testid}-home`, [['document', 'per document, follows its writers'], ['collection', 'one for all documents'], ['field', 'named by a field']], { onchange: () => { named.hidden = home.value !== 'field' } })
  const homeField = text('home-field', 'region')
  const named = field('Field with the name of a location', homeField)
  named.hidden = true
  const [unique, check, from, increasing, path, min, max] = [text('unique', 'email, or country, passport'), text('check', 'end > start'), text('reference', 'customer'), text('increasing', 'highest.amount'), text('counter', 'stock'), text('min', '0'), text('max', 'no limit')]
  const to = select(`${testid}-to`, collections)
  const goes = select(`${testid}-conflict`, [['parent', 'keeps the other document'], ['child', 'removes this document too']])
  const one = (control, make) => () => (control.value.trim() ? { invariants: make(control.value.trim()) } : null)
  return {
    strong: { nodes: [field('Home', home), named], change: () => ({ strong: home.value === 'document' ? true : { home: home.value === 'field' ? homeField.value.trim() : home.value } }) },
    unique: { nodes: [field('Field', unique, 'Several fields, separated by commas, are unique together.')], change: one(unique, (v) => ({ unique: [words(v)] })) },
    check: { nodes: [field('Condition', check, 'Fields of the document, compared as in a C8QL filter.')], change: one(check, (v) => ({ check: [v] })) },
    reference: { nodes: [field('Field', from, 'It contains the key or the id of the other document.'), field('Refers to', to), field('Concurrent removal', goes, 'One location removes the other document while another location refers to it.')],
      change: one(from, (v) => ({ reference: { [v]: goes.value === 'child' ? { collection: to.value, onConflict: 'child' } : to.value } })) },
    increasing: { nodes: [field('Field', increasing, 'Use a dot for a field within an object.')], change: one(increasing, (v) => ({ increasing: [v] })) },
    counter: { nodes: [field('Field', path, 'It cannot be in a document yet, and its type cannot be changed later.'), field('Not below', min), field('Not above', max)],
      change: () => (path.value.trim() ? { crdt: { [pathText(parsePath(path.value.trim()))]: { type: 'counter', ...bound('min', min), ...bound('max', max) } } } : null) },
  }
}

/** Converts a bound for the request. Text that is not a number is sent unchanged, so that the server reports the error. */
function bound(name, control) {
  const text = control.value.trim()
  return text === '' ? {} : { [name]: Number.isFinite(Number(text)) ? Number(text) : text }
}

/** Merges the declarations of several forms into one request. existing holds the collection's current promises. */
export function together(changes, existing = {}) {
  const out = {}
  for (const one of changes) {
    if (one.strong !== undefined) out.strong = one.strong
    if (one.crdt) out.crdt = { ...out.crdt, ...one.crdt }
    for (const [kind, more] of Object.entries(one.invariants ?? {})) {
      out.invariants ??= {}
      const before = out.invariants[kind] ?? existing[kind]
      out.invariants[kind] = Array.isArray(more) ? [...(before ?? []), ...more] : { ...before, ...more }
    }
  }
  return out
}
