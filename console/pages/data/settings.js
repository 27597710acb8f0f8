// What a collection is, what can be set, and an object of the user's own.
import { h, replace } from '../../app/dom.js'
import { placementWords } from '../../app/regions.js'
import { bytes, count, visible } from '../../app/text.js'
import { editor } from '../../app/editor.js'
import { hold } from '../../app/unload.js'
import { pretty } from '../../app/json.js'
import { member } from './scan.js'
import { button, checkbox, problem, scope } from './parts.js'
import { KINDS } from './store.js'
import { requireJSON } from './insert.js'

export function settingsView(host) {
  const life = scope(host.signal)
  const facts = h('div')
  const message = h('div')
  const metadata = h('div', { class: 'data-editor-small' })
  const path = `/collection/${encodeURIComponent(host.name)}`
  const stream = checkbox('data-settings-stream', 'Publish its changes as a stream (hasStream)', { onchange: () => set({ hasStream: stream.box.checked }) })
  const events = checkbox('data-settings-events', `Publish each change, with the document before and after it, to the stream ${host.name}:events (events)`, { onchange: () => set({ events: events.box.checked }) })
  const sync = checkbox('data-settings-sync', 'waitForSync, for clients that read this setting. It changes nothing: writes are on disk before they are acknowledged', { onchange: () => set({ waitForSync: sync.box.checked }) })

  async function load() {
    const headers = host.kind === 'derived' ? { 'Selvedge-Consistency': 'eventual' } : {} // during a build, show the rows so far
    try {
      const [info, figures, text] = await Promise.all([
        host.api.call('GET', path, { signal: life.signal }), host.api.call('GET', path + '/figures', { signal: life.signal, headers }),
        host.api.call('GET', path + '/metadata', { signal: life.signal, raw: true })])
      show(info, figures)
      if (host.kind !== 'derived' && !metadata.firstChild) await showMetadata(member(text, 'result') ?? '{}')
    } catch (error) {
      if (!host.lost(error)) replace(facts, problem(error, load))
    }
  }

  function show(info, { figures = {}, count: n }) {
    stream.box.checked = info.hasStream
    events.box.checked = info.events
    sync.box.checked = info.waitForSync
    const rows = factsOf(host, info, figures, n)
    replace(facts, h('dl', { class: 'kv', data: { testid: 'data-facts' } }, rows.flatMap(([k, v]) => [h('dt', null, k), h('dd', null, visible(v))])))
  }

  async function showMetadata(text) {
    const edit = await editor(metadata, { language: 'json', value: pretty(text), label: 'Metadata', testid: 'data-metadata', lines: 6, onChange: () => hold(metadata) })
    life.signal.addEventListener('abort', () => hold(metadata, false), { once: true })
    metadata.append(button('data-metadata-save', 'Save metadata', async () => {
      replace(message)
      try {
        const sent = edit.value
        requireJSON(sent)
        await host.api.call('PUT', path + '/metadata', { body: sent, signal: life.signal })
        if (edit.value === sent) hold(metadata, false) // what was typed meanwhile is not saved yet
        host.context.toast('good', 'The metadata is saved')
      } catch (error) {
        if (!host.lost(error)) replace(message, problem(error))
      }
    }))
  }

  async function set(change) {
    replace(message)
    try {
      await host.api.call('PUT', path + '/properties', { body: change, signal: life.signal })
      host.context.toast('good', 'The setting is saved')
    } catch (error) {
      if (!host.lost(error)) replace(message, problem(error))
    }
    load()
  }
  load()
  return {
    node: h('div', { class: 'col' }, h('section', { class: 'card col' }, facts), message, host.kind === 'derived' ? null : [
      h('section', { class: 'card col' }, h('h2', null, 'Settings'), ['series', 'stream'].includes(host.kind) ? null : events.node, stream.node, sync.node),
      h('section', { class: 'card col' }, h('h2', null, 'Metadata'), h('p', { class: 'muted' }, 'A JSON object of your own, stored with the collection.'), metadata)]),
    close: life.close,
  }
}

/** What a collection is and holds, as names and values. */
function factsOf(host, info, figures, n) {
  const ts = info.timeseries
  return [['Kind', KINDS[host.kind].title], ['Stored', info.placement ? placementWords(info.placement) : info.isLocal ? `at ${host.context.location ?? 'this location'} only` : 'at every location of the fabric'], [KINDS[host.kind].title, count(n)],
    ...(info.upkeep ? upkeepFacts(info) : [['Early acknowledgement (allowAsync)', info.allowAsync ? 'allowed with waitForSync=false' : 'not allowed']]),
    host.kind === 'kv' ? ['Entries can expire', info.expiration ?? host.info.expiration ? 'yes' : 'no'] : null,
    ts ? ['Series', (ts.series ?? []).join(', ') || 'one'] : null, ts ? ['Time', `${ts.time}, shown as ${ts.timeFormat}`] : null, ts ? ['Values', ts.values.join(', ')] : null,
    ts ? ['Points are kept', ts.retention ? `for ${ts.retention}` : 'for ever'] : null, ts ? ['Aggregated by', (ts.rollups ?? []).join(', ') || 'nothing'] : null,
    ts ? ['Series so far', count(figures.series)] : null, ts ? ['Points at rest', `${count(figures.chunkPoints)} in ${bytes(figures.chunkBytes)}`] : null,
    ts ? ['Roll-ups', bytes(figures.rollupBytes)] : null, ts ? ['Not merged yet', bytes(figures.arrivedBytes)] : null, ['Id', info.id]].filter(Boolean)
}

/** How far the rows of a materialized query are. */
function upkeepFacts({ materialized, upkeep: { complete, progress, incremental, because, error, leftOut } }) {
  const state = !complete ? `being built, ${Math.floor(progress)} %` : incremental ? 'updated by each change' : `computed again after changes${because ? `, because ${because}` : ''}`
  return [['Query', materialized], ['Rows', state], error || leftOut ? ['Problem', error ?? leftOut] : null]
}
