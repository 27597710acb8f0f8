// Test events: what the code does with one, before it is deployed. Nothing is written.

import { aborted, segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { editor } from '../../app/editor.js'
import { check, parse, stringify } from '../../app/json.js'
import { jsonView } from '../../app/jsonview.js'
import { failure } from '../../app/states.js'
import { ms, plural, short, visible } from '../../app/text.js'
import { check as read, missing, provide, streamOf } from './deploying.js'
import { plain } from './faults.js'
import { streamsIn, tryFunction, tryPipeline } from './trying.js'

const methods = { insert: 'inserts into', upsert: 'writes to', increment: 'increments in',
  update: 'updates in', replace: 'replaces in', remove: 'removes from', publish: 'publishes to', request: 'sends a request to' }

// The last test events, kept while the tab is open.
const events = new Map()
const maxEvents = 50

function remember(key, text) {
  events.set(key, text)
  if (events.size > maxEvents) events.delete(events.keys().next().value)
}

/** Returns the default test event of a function without a sample. */
function eventFor({ on, of }) {
  if (on === 'stream') return { stream: of, attempt: 1, value: {} }
  if (on === 'changes') return { value: { type: 'insert', key: 'a', after: { _key: 'a' } } }
  return on === 'schedule' ? { value: { scheduledAt: Date.now() } } : {}
}

/** Returns the latest messages of the streams that the code handles, as test input, or null if there are none. */
async function latestOf({ api, toast }, draft, signal) {
  const last = async (stream, n) => parse(await api.call('GET', `/streams/${segment(stream)}/messages`, { query: { after: `latest-${n}` }, signal, raw: true })).result
  const streams = draft.kind === 'function' ? [streamOf(draft)] : streamsIn(await read(api, draft, signal))
  const found = await Promise.all(streams.map((stream) => last(stream, draft.kind === 'function' ? 1 : 10)))
  if (found.every((list) => list.length === 0)) {
    toast('info', `${visible(streams.join(', '))} has no messages yet`)
    return null
  }
  if (draft.kind === 'function') return stringify({ stream: streams[0], attempt: 1, ...found[0][0] }, 2)
  return stringify(Object.fromEntries(streams.map((stream, i) => [stream, found[i].map((one) => one.value)])), 2)
}

/** {node, run(), typed(), close()}; marked is called with the error of a test, or null. */
export function trialPanel(context, draft, sample, marked) {
  const isFunction = draft.kind === 'function'
  const stopping = new AbortController()
  const key = () => JSON.stringify([context.tenant, context.user, context.fabric, draft.kind, draft.name])
  let text = (sample ? null : events.get(key())) ?? stringify(sample?.try ?? (isFunction ? eventFor(draft.trigger) : []), 2)
  let [code, running] = [null, false]
  const host = h('div', { class: 'compute-event' })
  const out = h('div', { class: 'col compute-outcome', role: 'status', data: { testid: 'compute-outcome' } })
  const button = h('button', { class: 'button', type: 'button', title: 'Ctrl+Enter', data: { testid: 'compute-try', needs: 'admin' }, onclick: () => run() }, 'Test')
  const fetches = h('button', { class: 'button quiet', type: 'button', title: 'Test with the newest data in the stream', data: { testid: 'compute-latest' }, onclick: () => latest() }, isFunction ? 'Latest message' : 'Latest messages')
  editor(host, { language: 'json', value: text, label: isFunction ? 'Test event' : 'Test messages', testid: 'compute-event', lines: 5, onChange: (now) => { text = now }, onRun: () => run() })
    .then((made) => { stopping.signal.aborted ? made.destroy() : code = made }, (error) => replace(host, failure(error)))

  async function latest() {
    try {
      text = await latestOf(context, draft, stopping.signal) ?? text
      code?.set(text)
    } catch (error) {
      if (!aborted(error)) context.toast('bad', `${error.message}. ${error.next ?? ''}`)
    }
  }

  async function run() {
    if (running) return
    const wrong = check(text)
    code?.mark(wrong?.line ?? null, wrong?.column, wrong?.message)
    if (wrong) return replace(out, h('p', { class: 'bad' }, `The test ${isFunction ? 'event' : 'messages'} ${isFunction ? 'is' : 'are'} not JSON: line ${wrong.line}, column ${wrong.column}: ${wrong.message}.`))
    running = button.disabled = true
    remember(key(), text)
    try {
      const did = await (isFunction ? tryFunction : tryPipeline)(context.api, draft, text, stopping.signal)
      marked(did.error ? new Error(did.error) : null)
      const lacks = did.error ? await missing(context.api, draft, stopping.signal) : null
      replace(out, lacks?.collections.length > 0 ? offer(lacks) : null, isFunction ? ofFunction(did) : ofPipeline(did))
    } catch (error) {
      if (aborted(error)) return
      if (error.status === 400) marked(error)
      replace(out, failure(error))
    } finally {
      running = button.disabled = false
    }
  }

  // offer creates the collections that the code needs, because a test run cannot write.
  function offer(lacks) {
    const names = lacks.collections.map((one) => visible(one)).join(' and ')
    return h('div', { class: 'row compute-note' }, h('span', { class: 'grow' }, `${names} ${lacks.collections.length === 1 ? 'does' : 'do'} not exist yet. Deploying creates ${lacks.collections.length === 1 ? 'it' : 'them'}.`),
      h('button', { class: 'button small', type: 'button', data: { testid: 'compute-provide' }, onclick: async () => {
        try {
          await provide(context.api, lacks, stopping.signal)
          run()
        } catch (error) {
          if (!aborted(error)) replace(out, failure(error))
        }
      } }, 'Create now'))
  }

  const typed = () => { fetches.hidden = isFunction && !streamOf(draft) }
  typed()
  return {
    typed,
    node: h('section', { class: 'card col compute-trial', aria: { label: 'Test' } }, h('div', { class: 'toolbar' }, h('h2', { class: 'grow' }, isFunction ? 'Test event' : 'Test messages'), fetches, button), host,
      h('p', { class: 'muted' }, 'A test writes nothing and sends no requests.'), out),
    run,
    close() {
      stopping.abort()
      code?.destroy()
    },
  }
}

const part = (title, ...content) => h('div', { class: 'compute-part' }, h('h3', {}, title), content)

function ofFunction(did) {
  return [
    did.error ? part('Error', h('p', { class: 'bad compute-said', data: { testid: 'compute-error' } }, visible(short(plain({ message: did.error }), 2000), { lines: true })))
      : part(`Result, after ${ms(Number(did.ms))}`, jsonView(did.result ?? null, { label: 'Result' })),
    did.writes.length > 0 ? part(did.error ? 'Writes discarded because of the error' : 'When it is deployed, it', h('ul', { class: 'compute-writes' }, did.writes.map(writeOf))) : null,
    did.omitted > 0 ? h('p', { class: 'muted' }, `${plural(Number(did.omitted), 'further write')}, too large to be shown.`) : null,
    did.logs.length > 0 ? part('Log', h('ul', { class: 'compute-log' }, did.logs.map((line) => h('li', { data: { level: line.level } }, visible(short(line.text, 4000), { lines: true }))))) : null,
  ]
}

function writeOf({ method, arguments: [where, ...rest] }) {
  const given = rest.filter((one) => one !== null && !(typeof one === 'object' && !Array.isArray(one) && Object.keys(one).length === 0))
  return h('li', {}, `${methods[method] ?? method} `, h('code', {}, visible(short(String(where), 200))), given.length > 0 ? [' ', h('code', { class: 'compute-value' }, visible(short(given.map((one) => stringify(one)).join(' '), 600)))] : null)
}

function ofPipeline(did) {
  const targets = [...new Set(did.rows.map((row) => row.into))]
  return [
    did.rows.length === 0 ? h('p', {}, 'No output rows.') : null,
    targets.map((into) => part(visible(into), h('ul', { class: 'compute-writes' }, did.rows.filter((row) => row.into === into).slice(0, 200).map((row) => h('li', {}, h('code', { class: 'compute-value' }, visible(short(stringify(row.value), 600)))))))),
    did.omitted > 0 ? h('p', { class: 'muted' }, `${plural(Number(did.omitted), 'further row')}.`) : null,
    did.faults.length > 0 ? part('Errors', h('ul', { class: 'compute-writes' }, did.faults.map((fault) => h('li', { class: 'bad' }, visible(short(`${Number(fault.message) < 0 ? '' : `Message ${Number(fault.message) + 1}: `}${fault.error}`, 600)))))) : null,
    Number(did.late) > 0 ? h('p', { class: 'muted' }, `${plural(Number(did.late), 'message')} came after their window had closed.`) : null,
    (did.warnings ?? []).map((warning) => h('p', { class: 'muted' }, visible(`Note: ${short(warning, 300)}.`))),
  ]
}
