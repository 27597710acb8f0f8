// The Overview tab: is the location well, and if not, why; its clock, memory, store and peers; its version.

import { aborted } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { fabricSummary, machineBadge, machineSummary } from '../../app/machines.js'
import { busy, failure } from '../../app/states.js'
import { ago, bytes, count, ms, short, time, visible } from '../../app/text.js'
import { SetsView } from './sets.js'

const everyMs = 2000

export function healthTab(panel, { source, context, signal }) {
  const state = { timer: 0, stop: new AbortController(), version: null }
  const [above, below] = [h('div', { class: 'system-part' }), h('div', { class: 'system-part' })]
  const sets = new SetsView()
  replace(panel, above, sets.node, below)
  const fill = (first, ...rest) => {
    replace(above, first)
    replace(below, rest)
  }
  const show = async () => {
    clearTimeout(state.timer)
    const stop = AbortSignal.any([state.stop.signal, signal])
    try {
      const api = source.api
      const [self, version] = await Promise.all([
        api.call('GET', '/mesh/self', { signal: stop, timeout: 10_000 }),
        state.version ?? api.call('GET', '/version', { signal: stop, timeout: 10_000 }),
      ])
      state.version = version
      if (stop.aborted) return
      if (!inUse(above) && !inUse(below)) fill(...overview(self, version, source, context.fabric))
      if (showsSets(self)) await sets.load(api, stop, true)
      else sets.hide()
    } catch (error) {
      if (stop.aborted || aborted(error)) return
      fill(failure(error, restart))
      await sets.load(source.api, stop, false) // the set of this fabric may be down
    }
    if (!stop.aborted) state.timer = setTimeout(show, everyMs)
  }
  const restart = () => {
    state.stop.abort()
    state.stop = new AbortController()
    state.version = null
    sets.hide()
    fill(busy('Connecting to the location'))
    show()
  }
  const end = source.on('location', restart)
  restart()
  return () => {
    end()
    clearTimeout(state.timer)
    state.stop.abort()
  }
}

// A machine names its set only if there are several, and its fabrics only to the root of the planet.
const showsSets = (self) => self.machines?.some((m) => m.set && m.fabrics)

// inUse tells whether somebody selects or scrolls what would be made anew.
function inUse(panel) {
  const selection = getSelection()
  const selects = selection !== null && !selection.isCollapsed && panel.contains(selection.anchorNode)
  return selects || (panel !== document.activeElement && panel.contains(document.activeElement))
}

function overview(self, version, source, fabric) {
  return [
    h('div', { class: 'system-cards', data: { testid: 'system-health' } }, readiness(self), identity(self, version, source), clock(self), storage(self)),
    machines(self), peers(self, fabric), waits(self, fabric),
  ].filter(Boolean)
}

const card = (title, ...content) => h('section', { class: 'card', aria: { label: title } }, h('h2', {}, title), ...content)
const kv = (...pairs) => h('dl', { class: 'kv' }, ...pairs.filter(Boolean).flatMap(([name, value, meaning = null]) => [h('dt', { title: meaning }, name), h('dd', {}, value ?? '–')]))

// advice says what to do about a reason for which a location takes no requests or no writes.
export function advice(reason) {
  const words = reason.toLowerCase()
  if (/^set \S+ does not answer/.test(words)) return 'The other replica sets keep serving their fabrics.'
  if (/passive copy/.test(words)) return 'Check the network between the machines. The copy then catches up automatically.'
  if (/cannot span sets/.test(words)) return 'Larger disks help too, but a further replica set does not.'
  if (/certificate/.test(words)) return 'The location takes the new files by itself, without a restart.'
  if (/clock|time/.test(words)) return 'Set the clock of the machine, for example with NTP. Writes then resume automatically.'
  if (/disk|space|storage/.test(words)) return 'Free disk space, or lower limits.disk-reserve. Writes then resume automatically.'
  if (/join|snapshot|copy/.test(words)) return 'It is copying the data of the other locations. The Planet page shows the lag.'
  if (/evict|leav|left/.test(words)) return 'It is no longer a member. Start it again as a new location.'
  if (/start/.test(words)) return 'It is starting.'
  return 'See the Events tab and the log of the location.'
}

function readiness(self) {
  const reasons = [...(self.reasons ?? []), ...(self.readOnly && typeof self.readOnly === 'string' ? [self.readOnly] : [])]
  const writes = !self.readOnly
  return card('Health',
    h('div', { class: 'row' },
      h('span', { class: ['badge', self.ready ? 'good' : 'bad'], data: { testid: 'system-ready' } }, self.ready ? 'Ready for requests' : 'Not ready'),
      h('span', { class: ['badge', writes ? 'good' : 'warn'] }, writes ? 'Accepts writes' : 'Refuses writes')),
    reasons.length === 0 ? h('p', { class: 'muted' }, self.machines?.some((m) => m.state === 'down') ? machineSummary(self.machines) : 'No problems.')
      : h('ul', { data: { testid: 'system-reasons' } }, ...[...new Set(reasons)].map((reason) => h('li', {}, h('bdi', null, visible(reason)), h('p', { class: 'muted' }, advice(reason))))))
}

function identity(self, version, source) {
  const build = source.latest?.families.get('go_info')?.samples[0]?.labels.version
  return card('Location', kv(
    ['Name', h('bdi', { data: { testid: 'system-location-name' } }, visible(self.location))],
    ['Version', h('span', { data: { testid: 'system-version' } }, visible(self.version ?? version?.version ?? '–'))],
    build && ['Built with', visible(build)],
    ['Incarnation', h('span', { class: 'mono' }, visible(self.incarnation ?? '–')), 'One life of a location in a fabric, from joining to leaving'],
    ['Running for', ms(self.uptimeMs)],
    ['Memory', bytes(self.memoryBytes)],
  ))
}

function clock(self) {
  const trusted = self.clockTrusted !== false
  return card('Clock', kv(
    ['Offset', self.clockOffsetMs === undefined ? '–' : ms(self.clockOffsetMs)],
    ['Trusted', h('span', { class: ['badge', trusted ? 'good' : 'bad'] }, trusted ? 'yes' : 'no')],
    ['Complete until', watermark(self.watermark), 'The watermark: no write with an earlier time can still arrive'],
  ), h('p', { class: 'muted' }, 'Offset from the clocks of the other locations. If it is too large, the location refuses writes.'))
}

// stampTime gives the moment of a stamp: its first 12 hexadecimal digits are Unix milliseconds.
export function stampTime(stamp) {
  return /^[0-9a-f]{16}/.test(stamp ?? '') ? parseInt(stamp.slice(0, 12), 16) : null
}

function watermark(value) {
  const at = stampTime(value)
  return at === null ? visible(short(value ?? '–', 40)) : h('span', { title: visible(value) }, `${time(at)}, ${ago(at)}`)
}

function storage(self) {
  const s = self.storage ?? {}
  return card('Storage', kv(
    ['Tables on disk', bytes(s.diskBytes)], ['Free', bytes(s.freeBytes)], ['Memtable', bytes(s.memtableBytes)], ['Cache', bytes(s.cacheBytes)],
    ['Tables', count(s.tables)], ['To be compacted', bytes(s.debtBytes)],
  ))
}

function machines(self) {
  if (!self.machines?.length) return null
  const head = ['Machine', 'State', 'Version', 'Entries behind', 'Free disk'].map((t, i) => h('th', { scope: 'col', class: i > 2 ? 'right' : null }, t))
  const placed = self.machines.every((m) => m.fabrics) // only the root of the planet gets them
  if (placed) head.push(h('th', { scope: 'col', class: 'right' }, 'Processor'), h('th', { scope: 'col' }, 'Fabrics'))
  const withSets = showsSets(self)
  if (withSets) head.unshift(h('th', { scope: 'col' }, 'Set'))
  const figures = self.machines[0].set ? 'Storage and memory above are the sums of the owners' : 'The figures above are those of the owner'
  const rows = self.machines.map((m) => h('tr', {},
    withSets ? h('td', {}, visible(m.set)) : null,
    h('th', { scope: 'row' }, visible(m.name)),
    h('td', {}, machineBadge(m), ' ', h('span', { class: 'muted' }, m.state === 'drained' ? '' : visible(m.detail))),
    h('td', {}, visible(m.version || '–')),
    h('td', { class: 'right' }, count(m.behind)),
    h('td', { class: 'right' }, m.state === 'down' ? '–' : bytes(m.freeBytes)),
    placed ? h('td', { class: 'right' }, m.state === 'down' ? '–' : `${Math.round(100 * m.busy)} %`) : null,
    placed ? h('td', {}, fabricSummary(m.fabrics)) : null))
  return card('Machines',
    h('p', { class: 'muted' }, machineSummary(self.machines), ` ${figures}; the others keep a copy, answer reads and can run fabrics.`),
    h('div', { class: 'system-scroll', role: 'region', tabindex: 0, aria: { label: 'Table of machines' } },
      h('table', { class: 'system-table', data: { testid: 'system-machines' } }, h('thead', {}, h('tr', {}, ...head)), h('tbody', {}, ...rows))))
}

function peers(self, fabric) {
  const list = [...(self.peers ?? [])].sort((p, q) => Number(p.connected) - Number(q.connected)) // what is wrong stands first
  const lost = list.filter((p) => !p.connected).length
  if (list.length === 0) return card('Peers', h('p', { class: 'muted' }, 'This location has no peers: it is the only one, or has not connected to others yet.'))
  return card('Peers', h('p', { class: 'muted' }, lost === 0 ? `All ${count(list.length)} are connected. ` : `${count(lost)} of ${count(list.length)} are not connected. `, 'Waiting entries are those of the fabric ', h('bdi', null, visible(fabric)), '.'), h('div', { class: 'system-scroll', role: 'region', tabindex: 0, aria: { label: 'Peers' } }, h('table', { class: 'system-table', data: { testid: 'system-peers' } },
    h('thead', {}, h('tr', {}, ...['Location', 'State', 'Round trip', 'Clock offset', 'Silent for', 'Waiting entries', 'Waiting bytes'].map((t, i) => h('th', { scope: 'col', class: i > 1 ? 'right' : null }, t)))),
    h('tbody', {}, ...list.map((p) => h('tr', {},
      h('th', { scope: 'row' }, h('bdi', null, visible(p.name))),
      h('td', {}, h('span', { class: ['badge', p.connected ? 'good' : 'bad'] }, p.connected ? 'connected' : 'not connected')),
      ...[ms(p.rttMs), ms(p.offsetMs), ms(p.silentMs), count(p.waitingEntries), bytes(p.waitingBytes)].map((t) => h('td', { class: 'right' }, t))))))))
}

function waits(self, fabric) {
  const list = self.waits ?? []
  if (list.length === 0) return null
  return card(`Fabric ${visible(fabric)} waits for`, h('ul', { data: { testid: 'system-waits' } }, ...list.slice(0, 50).map((w) => h('li', {},
    h('bdi', null, visible(`${w.reason ?? 'an entry'} of ${w.origin}`)), h('span', { class: 'muted' }, ` for ${ms(w.forMs)}, ${count(w.entries)} entries wait${w.pulling ? ', asking for it' : ''}`)))))
}
