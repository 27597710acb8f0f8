// Suggests queries from the shape of the first documents of each collection. All of them only read, and each returns rows.

import { time } from './shape.js'
import { written } from './c8ql.js'

const sampled = 50

// Of texts only the beginning is read, of objects the names.
const sampleText = `FOR d IN @@of LIMIT ${sampled}
  RETURN (FOR a IN SLICE(ATTRIBUTES(d, true), 0, 60)
    LET x = d[a]
    RETURN [a, IS_STRING(x) ? LEFT(x, 40) : (IS_NUMBER(x) || IS_BOOL(x)) ? x : IS_OBJECT(x) ? {names: SLICE(ATTRIBUTES(x), 0, 20)} : null])`

/**
 * What a collection is and what its first documents have.
 * @typedef {{name: string, edges?: boolean, kv?: boolean, timeseries?: {time: string, values: string[], series?: string[], timeFormat?: string} | null, fields: Map<string, any[]>, rows: number}} Known
 * @typedef {{title: string, text: string, kind?: string}} Question
 */

/** look reads the first documents of a collection. */
export async function look(api, collection, signal) {
  const { result } = await api.call('POST', '/cursor', { body: { query: sampleText, bindVars: { '@of': collection.name }, batchSize: sampled, options: { maxRuntime: 3 } }, signal })
  const fields = new Map()
  for (const [name, value] of result.flat()) {
    if (value === null) continue
    if (!fields.has(name)) fields.set(name, [])
    fields.get(name).push(value)
  }
  return { ...collection, fields, rows: result.length }
}

/**
 * questions gives the best ones over all collections that have rows: of different kinds first, then from each collection in turn.
 * @param {Known[]} all
 * @param {number} most
 * @returns {Question[]}
 */
export function questions(all, most) {
  const some = all.filter((one) => one.rows > 0)
  const special = inTurn(some.map(own))
  const kinds = new Set()
  const different = special.filter(({ kind }) => !kinds.has(kind) && kinds.add(kind))
  return [...new Set([...different, ...special, ...inTurn(some.map(ofAny))])].slice(0, most)
}

// inTurn gives the first of each list, then the second of each, and so on.
function inTurn(lists) {
  const longest = Math.max(0, ...lists.map((list) => list.length))
  return Array.from({ length: longest }, (_, turn) => lists.map((list) => list[turn])).flat().filter(Boolean)
}

function own(one) {
  if (one.timeseries) return ofSeries(one, one.timeseries)
  if (one.edges) return ofEdges(one)
  if (one.kv) return ofEntries(one)
  return ofDocuments(one)
}

const member = (name) => /^[A-Za-z_]\w*$/.test(name) ? name : JSON.stringify(name)
const quoted = (name) => `\u201c${name}\u201d`
const at = (variable, name) => `${variable}.${written(name)}`

// path writes an attribute of a declaration, which may lie deeper: its names stand with dots between.
const path = (variable, name) => [variable, ...name.split('.').map(written)].join('.')

function ofDocuments(one) {
  const { name, fields, rows } = one
  const from = `FOR d IN ${written(name)}`
  const names = [...fields.keys()]
  const often = (field) => fields.get(field).length * 2 >= rows
  const title = ['name', 'title', 'label'].find((field) => fields.get(field)?.some((v) => typeof v === 'string'))
  const who = title ? `${title}: d.${title}` : 'key: d._key'
  const out = []
  const place = placeOf(fields)
  if (place) out.push({ kind: 'map', title: `Show ${name} on a map`, text: `${from}\n  LIMIT 1000\n  RETURN {${[who, ...place.map((field) => `${member(field)}: ${at('d', field)}`)].join(', ')}}\n` })
  const group = names.find((field) => often(field) && isGroup(fields.get(field)))
  if (group) {
    out.push({
      kind: 'groups', title: `Count ${name} by ${quoted(group)}`,
      text: `${from}\n  COLLECT value = ${at('d', group)} WITH COUNT INTO documents\n  SORT documents DESC\n  LIMIT 100\n  RETURN {${member(group)}: value, documents}\n`,
    })
  }
  const figure = names.find((field) => often(field) && !place?.includes(field) && isFigure(fields.get(field)))
  if (figure) {
    out.push({
      kind: 'most', title: `Top ten of ${name} by ${quoted(figure)}`,
      text: `${from}\n  SORT ${at('d', figure)} DESC\n  LIMIT 10\n  RETURN {${who}, ${member(figure)}: ${at('d', figure)}}\n`,
    })
  }
  const moment = names.find((field) => often(field) && fields.get(field).every((v) => time(v) !== null))
  if (moment) {
    out.push({
      kind: 'days', title: `Count ${name} per day of ${quoted(moment)}`,
      text: `${from}\n  FILTER ${at('d', moment)} != null\n  COLLECT day = DATE_TRUNC(${at('d', moment)}, "day") WITH COUNT INTO documents\n  SORT day\n  RETURN {day, documents}\n`,
    })
  }
  return out
}

// placeOf names the attributes that say where a document is; null when there are none.
function placeOf(fields) {
  for (const pair of [['lat', 'lon'], ['lat', 'lng'], ['latitude', 'longitude']]) {
    if (pair.every((name) => typeof fields.get(name)?.[0] === 'number')) return pair
  }
  for (const [name, values] of fields) {
    const inner = values[0]?.names
    if (inner && [['type', 'coordinates'], ['lat', 'lon'], ['lat', 'lng'], ['latitude', 'longitude']].some((pair) => pair.every((part) => inner.includes(part)))) return [name]
  }
  return null
}

// isGroup reports whether values repeat, so that grouping by them is useful.
function isGroup(values) {
  if (!values.every((v) => typeof v === 'string' || typeof v === 'boolean') || values.some((v) => time(v) !== null)) return false
  const different = new Set(values).size
  return different > 1 && different <= values.length * 0.6
}

const isFigure = (values) => values.every((v) => typeof v === 'number' && time(v) === null) && new Set(values).size > 1

function ofEdges({ name }) {
  const edges = written(name)
  return [
    {
      kind: 'graph', title: `Show the most connected part of ${name} as a graph`,
      text: `LET hub = FIRST(\n  FOR e IN ${edges}\n    LIMIT 2000\n    COLLECT id = e._from WITH COUNT INTO n\n    SORT n DESC\n    LIMIT 1\n    RETURN id)\n` +
        `FOR v, e, p IN 1..2 ANY hub ${edges}\n  OPTIONS {order: "bfs"}\n  LIMIT 200\n  RETURN p\n`,
    },
    {
      kind: 'degrees', title: `Which documents have the most outgoing ${name}`,
      text: `FOR e IN ${edges}\n  COLLECT document = e._from WITH COUNT INTO edges\n  SORT edges DESC\n  LIMIT 10\n  RETURN {document, edges}\n`,
    },
    { kind: 'edges', title: `Show the first 300 ${name} as a graph`, text: `FOR e IN ${edges}\n  LIMIT 300\n  RETURN e\n` },
  ]
}

function ofSeries({ name }, { time: field, values, series = [], timeFormat }) {
  const value = values[0], points = written(name), moment = path('p', field)
  const ms = timeFormat === 'iso' ? `DATE_TIMESTAMP(${moment})` : moment
  const out = [{
    kind: 'series', title: `The last hour of ${name}, averaged per minute`,
    text: `LET last = MAX(FOR p IN ${points} RETURN ${ms})\nFOR p IN ${points}\n  FILTER ${ms} > last - 60 * 60 * 1000\n` +
      `  COLLECT minute = DATE_TRUNC(${moment}, "minute") AGGREGATE mean = AVG(${path('p', value)})\n  SORT minute\n  RETURN {minute, ${member(value)}: mean}\n`,
  }]
  if (series.length > 0) {
    out.push({
      kind: 'means', title: `Average ${quoted(value)} of ${name} by ${quoted(series[0])}`,
      text: `FOR p IN ${points}\n  COLLECT series = ${path('p', series[0])} AGGREGATE mean = AVG(${path('p', value)}), points = COUNT()\n  SORT mean DESC\n  LIMIT 100\n  RETURN {${member(series[0])}: series, mean, points}\n`,
    })
  }
  return out
}

function ofEntries({ name, fields }) {
  const entries = written(name)
  const first = { kind: 'entries', title: `The first entries of ${name}`, text: `FOR d IN ${entries}\n  LIMIT 100\n  RETURN {key: d._key, value: d.value}\n` }
  if (!fields.get('expireAt')?.some((v) => v > 0)) return [first]
  return [{ kind: 'expiry', title: `Which entries of ${name} expire next`, text: `FOR d IN ${entries}\n  FILTER d.expireAt > 0\n  SORT d.expireAt\n  LIMIT 20\n  RETURN {key: d._key, value: d.value, expires: DATE_ISO8601(d.expireAt * 1000)}\n` }, first]
}

// ofAny are questions that every collection answers.
function ofAny({ name, timeseries = null }) {
  const from = `FOR d IN ${written(name)}`
  const largest = { title: `The ten largest documents of ${name}`, text: `${from}\n  LIMIT 10000\n  LET characters = LENGTH(JSON_STRINGIFY(d))\n  SORT characters DESC\n  LIMIT 10\n  RETURN {key: d._key, characters}\n` }
  return [
    { title: `Which fields ${name} has, and how often`, text: `${from}\n  LIMIT 10000\n  FOR field IN ATTRIBUTES(d, true)\n    COLLECT name = field WITH COUNT INTO times\n    SORT times DESC\n    RETURN {field: name, times}\n` },
    { title: `How many documents ${name} has`, text: `RETURN {collection: ${JSON.stringify(name)}, count: LENGTH(${written(name)})}\n` },
    { title: `Five random documents of ${name}`, text: `${from}\n  LIMIT 10000\n  SORT RAND()\n  LIMIT 5\n  RETURN d\n` },
    ...(timeseries ? [] : [largest]), // points have no keys
    { title: `One complete document of ${name}`, text: `${from}\n  LIMIT 1\n  RETURN d\n` },
  ]
}
