// Writing something new, and putting back what was removed.
import { h, replace } from '../../app/dom.js'
import { short, visible } from '../../app/text.js'
import { editor } from '../../app/editor.js'
import { check, pretty } from '../../app/json.js'
import { button, field, formDialog, input, problem } from './parts.js'
import { KINDS } from './store.js'
import { members, string, member } from './scan.js'
import { descriptors } from './descriptors.js'
import { endControl } from './keyvalue.js'

const isSystem = ({ name, text }) => ['_id', '_key', '_rev'].includes(name) || (name === '_files' && descriptors(text).length > 0)

/** A JSON text without the members that are the database's own, or without those in `names`. A replace without `_files` keeps the files. */
export function bare(text, names) {
  return '{' + members(text).filter(m => !(names ? names.includes(m.name) : isSystem(m))).map(m => JSON.stringify(m.name) + ':' + m.text).join(',') + '}'
}

/** Throws with line and column unless the text is JSON; an object when it must be. */
export function requireJSON(text, { object = true } = {}) {
  const wrong = check(text)
  if (wrong) throw Object.assign(new SyntaxError(`Line ${wrong.line}, column ${wrong.column}: ${wrong.message}.`), { place: wrong, next: 'Correct the text there.' })
  if (object && !text.trimStart().startsWith('{')) throw Object.assign(new SyntaxError('A document is an object.'), { next: 'Write { "name": value, ... }.' })
}

/**
 * Throws when a text names another document by its _key or _id: a document
 * keeps its key, and what is dropped unseen would look saved. The error has the
 * other key as `key` when it can be one.
 */
export function requireKey(text, collection, key) {
  for (const [name, own] of [['_key', key], ['_id', `${collection}/${key}`]]) {
    const found = member(text, name)
    if (found === null || string(found) === own) continue
    const other = string(found).replace(name === '_id' ? `${collection}/` : '', '')
    throw Object.assign(new Error(`The text says ${name} ${visible(short(found, 200))}, but this is ${own}. The key of a document cannot be changed.`),
      { key: other, next: `Take ${name} out of the text${other ? ', or insert the text as a new document' : ''}.` })
  }
}

const START = { document: '{\n  \n}', edge: '{\n  "_from": "collection/key",\n  "_to": "collection/key"\n}', kv: '""' }

/** A new document of a collection that is placed by a field begins with the chosen region. */
function startOf({ kind, info, context }) {
  const by = info.placement?.by
  return kind === 'document' && context.region && by && by !== '_key' ? JSON.stringify({ [by]: context.region.name }, null, 2) : START[kind]
}

/** A dialog for a new document, edge or entry; `from` is the text to begin with. done(key) follows. */
export async function insertDialog(host, { from, key: given = '', done, title }) {
  const { kind, name, api } = host
  const key = input('data-insert-key', { value: given, placeholder: kind === 'kv' ? '' : 'generated', required: kind === 'kv' })
  const place = h('div', { class: 'data-editor-small' })
  const end = kind === 'kv' && host.info.expiration ? endControl('data-insert-end') : null
  let text
  formDialog({
    title: title ?? `New ${KINDS[kind].one} in ${name}`, testid: 'data-insert-dialog', action: 'Insert',
    body: h('div', { class: 'col' }, field('Key', key, "1 to 254 letters, digits and _ - : . @ ( ) + , = ; $ ! * ' %"),
      h('div', { class: 'field' }, h('span', { class: 'data-label' }, kind === 'kv' ? 'Value, as JSON' : 'Content, as JSON'), place), end?.node),
    async run(signal) {
      const content = text.value
      requireJSON(content, { object: kind !== 'kv' })
      done(kind === 'kv' ? await insertEntry(api, name, key.value.trim(), content, end?.value(), signal) : await insertDocument(host, key.value.trim(), content, signal))
    },
  })
  text = await editor(place, { language: 'json', value: from ? pretty(from) : startOf(host), label: 'Content', testid: 'data-insert-text' })
}

async function insertDocument({ api, name, context }, key, content, signal) {
  if (key !== '') requireKey(content, name, key)
  const body = key === '' ? content : withKey(content, key)
  const { _key, warnings } = await api.call('POST', `/document/${encodeURIComponent(name)}`, { body, signal })
  if (warnings) context.toast('info', `${_key} is saved, but ${warnings.join('; ')}`)
  return _key
}

/** An entry is inserted, not set: one that is there is not overwritten unseen. */
async function insertEntry(api, name, key, value, end, signal) {
  if (key === '') throw Object.assign(new Error('An entry needs a key.'), { next: 'Enter one above.' })
  const body = `{"_key":${JSON.stringify(key)},"value":${value}${end === undefined ? '' : ',"expireAt":' + end}}`
  const { _key } = await api.call('POST', `/document/${encodeURIComponent(name)}`, { body, signal })
  return _key
}

function withKey(text, key) {
  const rest = bare(text)
  return `{"_key":${JSON.stringify(key)}${rest === '{}' ? '' : ',' + rest.slice(1, -1)}}`
}

/** Removes a document and remembers it, so that undoBar can put it back. */
export async function remove(host, text, rev) {
  const key = string(member(text, '_key'))
  await host.api.call('DELETE', `/document/${encodeURIComponent(host.name)}/${encodeURIComponent(key)}`, { headers: { 'If-Match': `"${rev}"` }, signal: host.signal })
  host.store.removed = { collection: host.name, id: host.info.id, key, text }
  host.store.tell(host.name)
}

/** A line that offers to put the last removed document of this collection back. */
export function undoBar(host, signal, done) {
  const node = h('div', { class: 'col' })
  const stop = host.store.subscribe(show)
  signal.addEventListener('abort', stop, { once: true })
  async function undo({ key, text }) {
    try {
      await host.api.call('POST', `/document/${encodeURIComponent(host.name)}`, { body: withKey(text, key), headers: { 'If-None-Match': '*' }, signal: host.signal })
      host.store.removed = null
      host.context.toast('good', `${key} is back`)
      show()
      done()
    } catch (error) {
      if (!host.lost(error)) replace(node, problem(error.status === 412 ? Object.assign(new Error(`${key} was written again since it was removed.`), { next: 'Open it to see the current version.' }) : error))
    }
  }
  function show() {
    const last = host.store.removed
    replace(node, last?.collection === host.name && last.id === host.info?.id
      ? h('div', { class: 'row data-undo', role: 'status', data: { testid: 'data-undo-bar' } }, h('span', null, `Removed ${visible(last.key)}.`),
        button('data-undo', 'Restore', () => undo(last)), button('data-undo-leave', 'Dismiss', () => { host.store.removed = null; show() }, { kind: 'quiet' }))
      : null)
  }
  show()
  return node
}
