// The indexes of a collection: list, make, drop.
import { h, replace } from '../../app/dom.js'
import { count, ms, visible } from '../../app/text.js'
import { button, checkbox, field, formDialog, input, problem, scope, scroller, select, words } from './parts.js'

const TYPES = {
  persistent: { title: 'Persistent', text: 'Filters and sorts by one or more fields. One field can index the elements of an array: lines[*].sku.', fields: 'name, or price, name' },
  ttl: { title: 'Expiry (ttl)', text: 'Removes documents some seconds after the time in a field (Unix seconds, or an ISO date).', fields: 'endsAt' },
  geo: { title: 'Geo', text: 'Finds documents by position: one field with [latitude, longitude], or two fields with latitude and longitude.', fields: 'at, or lat, lon' },
  inverted: { title: 'Search (inverted)', text: 'Finds documents by the words in one or more fields, best first. Begin with the title; name^3 gives a field three times the weight.', fields: 'name^3, description' },
  vector: { title: 'Vector', text: 'Finds the documents whose vectors, such as embeddings, are nearest to a given one.', fields: 'embedding' },
  fulltext: { title: 'Full text', text: 'Finds documents by the words in one field, without ranking, for FULLTEXT().', fields: 'description' },
}
const FILLING = '600s' // how long the location may take to fill an index before it answers

export function indexesView(host) {
  const life = scope(host.signal)
  const list = h('div', { class: 'col' })
  const progress = h('div', { class: 'col', role: 'status' })

  async function load() {
    try {
      const { indexes } = await host.api.call('GET', '/index', { query: { collection: host.name }, signal: life.signal })
      show(indexes)
    } catch (error) {
      if (!host.lost(error)) replace(list, problem(error, load))
    }
  }

  function show(indexes) {
    replace(list, scroller('Indexes', h('table', { class: 'data-plain', data: { testid: 'data-indexes' } },
      h('thead', null, h('tr', null, ['Name', 'Type', 'Fields', 'Options', 'Distinct values', ''].map(t => h('th', { scope: 'col' }, t)))),
      h('tbody', null, indexes.map(x => h('tr', { data: { index: x.name } }, h('td', { class: 'mono' }, visible(x.name)), h('td', null, x.type), h('td', { class: 'mono' }, visible(fieldList(x))),
        h('td', null, optionWords(x)), h('td', null, x.isBuilding ? `being built: ${Math.floor(x.progress)} %` : x.selectivityEstimate === undefined ? '' : `${Math.round(x.selectivityEstimate * 1000) / 10} % of documents`),
        h('td', null, x.type === 'primary' || x.type === 'edge' ? h('span', { class: 'muted' }, 'built in')
          : button(`data-index-drop-${x.name}`, 'Drop', () => drop(x), { kind: 'quiet danger', aria: { label: `Drop the index ${x.name}` } }))))))))
  }

  async function drop(x) {
    const effect = x.type === 'inverted' || x.type === 'vector' ? 'Searches that use it will fail.' : `Queries that filter or sort by ${fieldList(x)} will read more documents.`
    const agreed = await host.context.confirm({ title: `Drop the index ${x.name}`, danger: true, action: 'Drop', body: `${effect}${x.type === 'ttl' ? ' Documents will no longer expire by it.' : ''} You can create it again.` })
    if (!agreed) return
    try {
      await host.api.call('DELETE', `/index/${encodeURIComponent(host.name)}/${encodeURIComponent(x.name)}`, { signal: life.signal })
      host.context.toast('good', `The index ${x.name} was dropped`)
      load()
    } catch (error) {
      if (!host.lost(error)) host.context.toast('bad', `${error.message}. ${error.next ?? ''}`)
    }
  }

  /** Makes an index while the page can be used; it says how long it takes. */
  async function make(spec) {
    const began = performance.now()
    const took = h('span', { class: 'muted' })
    const line = h('div', { class: 'card row', data: { testid: 'data-index-progress' } }, h('progress', { aria: { label: 'Building the index' } }),
      h('span', null, `Building an index on ${fieldList(spec)}${host.info.count === undefined ? '' : ` from ${count(host.info.count)} documents`}. Writes continue.`), took)
    progress.append(line)
    const tick = setInterval(() => { took.textContent = ms(performance.now() - began) }, 250)
    try {
      const made = await host.api.call('POST', '/index', { query: { collection: host.name }, body: spec, headers: { 'Selvedge-Deadline': FILLING }, timeout: 0, signal: life.signal })
      host.context.toast('good', made.isNewlyCreated ? `The index ${made.name} is built at this location` : `The index ${made.name} existed already`)
      line.remove()
      load()
    } catch (error) {
      if (!host.lost(error)) replace(line, problem(error.code === 'deadline-exceeded' ? Object.assign(error, { next: 'It is still being built. Refresh the list later.' }) : error), button('data-index-dismiss', 'Close', () => line.remove()))
    } finally {
      clearInterval(tick)
    }
  }
  load()
  const { query } = host.route
  if (query.has('index')) indexDialog(host, make, { type: query.get('index'), fields: query.get('fields') ?? '', name: query.get('name'), geoJson: query.get('geoJson') === 'true' })
  return {
    node: h('div', { class: 'col' }, h('div', { class: 'row' }, h('p', { class: 'muted grow' }, 'Each location builds and maintains its own indexes.'),
      button('data-index-create', 'New index', () => indexDialog(host, make), { kind: 'primary' })), progress, list),
    close: life.close,
  }
}

/** @param {{fields: string[], options?: {fields?: {name: string, boost?: number}[], includeAllFields?: boolean}}} x */
function fieldList({ fields, options }) {
  const named = fields.map(name => {
    const boost = options?.fields?.find(f => f.name === name)?.boost ?? 1
    return boost === 1 ? name : `${name}^${boost}`
  })
  return [...named, ...options?.includeAllFields ? ['all fields'] : []].join(', ')
}

function optionWords(x) {
  const out = []
  if (x.unique && x.type !== 'primary') out.push('unique')
  if (x.sparse) out.push('sparse')
  if (x.deduplicate === false) out.push('keeps duplicates in arrays')
  if (x.type === 'ttl') out.push(`after ${count(x.expireAfter)} s`)
  if (x.geoJson) out.push('GeoJSON')
  if (x.minLength) out.push(`words of ${x.minLength} letters or more`)
  if (x.analyzer) out.push(`analyzer ${x.analyzer}`)
  if (x.params) out.push(x.params.metric, `${count(x.params.dimension)} dimensions`)
  return out.join(', ')
}

/** A dialog for a new index; `wanted` fills it, as links of a plan do. */
function indexDialog(host, make, wanted = {}) {
  const type = select('data-index-type', Object.entries(TYPES).map(([id, t]) => [id, t.title]), { onchange: show, value: Object.hasOwn(TYPES, wanted.type) ? wanted.type : 'persistent' })
  const name = input('data-index-name', { placeholder: 'generated', value: wanted.name ?? '' })
  const fields = input('data-index-fields', { required: true, value: words(wanted.fields ?? '').join(', ') })
  const about = h('p', { class: 'muted' })
  const sparse = checkbox('data-index-sparse', 'Leave out documents without the field (sparse)')
  const unique = checkbox('data-index-unique', 'No two documents with the same values (unique)', { disabled: !host.info.isLocal })
  const after = h('input', { type: 'number', min: '0', value: '0', data: { testid: 'data-index-after' } })
  const json = checkbox('data-index-geojson', 'The field holds GeoJSON, or [longitude, latitude]', { checked: wanted.geoJson === true })
  const least = h('input', { type: 'number', min: '1', max: '40', value: '2', data: { testid: 'data-index-least' } })
  const analyzer = input('data-index-analyzer', { required: true, value: 'text' })
  const language = input('data-index-language', { placeholder: 'en' })
  const dimension = h('input', { type: 'number', min: '1', max: '4096', required: true, data: { testid: 'data-index-dimension' } })
  const metric = select('data-index-metric', [['cosine', 'Cosine'], ['l2', 'Euclidean distance (l2)'], ['innerProduct', 'Inner product']])
  const options = h('div', { class: 'col' })
  function show() {
    about.textContent = TYPES[type.value].text
    fields.placeholder = TYPES[type.value].fields
    replace(options, {
      persistent: [sparse.node, unique.node, host.info.isLocal ? null : h('small', { class: 'muted' }, 'Unique indexes need a local collection: two locations could write the same value at the same time.')],
      ttl: [field('Seconds after that time', after)], geo: [json.node], fulltext: [field('Minimum length of a word', least)],
      inverted: [field('Analyzer', analyzer, 'text suits any language. text_en, text_de and others also reduce words to their stems.'),
        field('Language', language, 'With the analyzer text: a code such as en or de, or none. Without it, a search needs every word.')],
      vector: [field('Dimensions', dimension), field('Metric', metric)],
    }[type.value])
  }
  show()
  formDialog({
    title: `New index of ${host.name}`, testid: 'data-index-dialog', action: 'Create',
    body: h('div', { class: 'col' }, field('Type', type), about, field('Fields', fields, 'Separated by commas; a.b for a field within an object.'), options, field('Name', name)),
    async run() {
      const spec = { type: type.value, fields: words(fields.value) }
      if (name.value.trim()) spec.name = name.value.trim()
      if (spec.type === 'persistent') Object.assign(spec, { sparse: sparse.box.checked, unique: unique.box.checked })
      if (spec.type === 'ttl') spec.expireAfter = Number(after.value)
      if (spec.type === 'geo') spec.geoJson = json.box.checked
      if (spec.type === 'fulltext') spec.minLength = Number(least.value)
      if (spec.type === 'inverted') spec.analyzer = analyzer.value.trim()
      if (spec.type === 'inverted' && language.value.trim()) spec.options = { language: language.value.trim() }
      if (spec.type === 'vector') spec.params = { metric: metric.value, dimension: Number(dimension.value) }
      make(spec)
    },
  })
}
