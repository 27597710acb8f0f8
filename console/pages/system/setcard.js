// The card of one replica set, and the list of moves between sets.

import { h } from '../../app/dom.js'
import { machineBadge } from '../../app/machines.js'
import { bytes, plural, visible } from '../../app/text.js'

/**
 * @typedef {{to: string, copiedBytes: number, waitsFor: string}} Move
 * @typedef {{tenant: string, fabric: string, bytes: number, passive: boolean, move?: Move, moveError?: string}} Scope
 * @typedef {{name: string, state: string, draining: boolean, detail: string, freeBytes: number, diskBytes: number, busy: number,
 *   machines: {name: string, state: string}[], scopes: Scope[]}} ReplicaSet
 * @typedef {object} View
 * @property {(scope: Scope) => string} nameOf
 * @property {(scope: Scope) => boolean} matches whether the search finds the scope
 * @property {(key: string, summary: Node, content: Node[]) => Node} fold a disclosure that keeps its state between updates
 */

const shownRows = 6

/** @param {Scope[]} scopes */
const totalBytes = (scopes) => scopes.reduce((sum, scope) => sum + scope.bytes, 0)
/** @param {number} share */
const percent = (share) => `${Math.round(100 * share)} %`
/** @param {string} tone @param {string} text */
const badge = (tone, text) => h('span', { class: ['badge', tone] }, text)
/** @param {string} name @param {string} figure @param {Node} [note] */
const line = (name, figure, note) => h('span', { class: 'system-line' }, h('span', {}, h('bdi', {}, visible(name)), ' ', note), h('span', { class: 'muted' }, figure))

/** @param {ReplicaSet} set @param {View} view */
export function setCard(set, view) {
  const isUp = set.state === 'up'
  const used = set.diskBytes - set.freeBytes
  const title = `Set ${visible(set.name)}`
  return h('section', { class: 'card col', aria: { label: title } },
    h('div', { class: 'row' }, h('h3', { class: 'grow' }, title), set.draining && badge('warn', 'draining'), badge(isUp ? 'good' : 'bad', visible(set.state))),
    !isUp && h('p', { class: 'bad' }, 'Requests for its scopes fail. Start a majority of its machines, or repair the network. Sizes are the last known ones.'),
    set.detail ? h('p', { class: 'warn' }, visible(set.detail)) : null,
    set.diskBytes > 0 ? gauge('Disk', used / set.diskBytes, `${bytes(used)} of ${bytes(set.diskBytes)}`) : line('Disk', '–'),
    isUp ? gauge('Processor', set.busy, percent(set.busy)) : line('Processor', '–'),
    h('div', { class: 'row' }, set.machines.map((m) => h('span', {}, visible(m.name), ' ', machineBadge(m)))),
    scopeList(set, view))
}

/** @param {string} label @param {number} share @param {string} figure */
function gauge(label, share, figure) {
  return h('div', {}, line(label, figure), h('meter', { high: 0.8, optimum: 0, value: share, aria: { label } }))
}

/** @param {ReplicaSet} set @param {View} view */
function scopeList(set, view) {
  const scopes = set.scopes.filter(view.matches).sort((a, b) => b.bytes - a.bytes)
  const served = scopes.filter((scope) => !scope.passive)
  const passive = scopes.filter((scope) => scope.passive)
  // A set that has not answered since the start has no sizes.
  const size = (/** @type {Scope[]} */ list) => (set.state === 'up' || set.diskBytes > 0 ? bytes(totalBytes(list)) : '–')
  const row = (/** @type {Scope} */ scope) => line(view.nameOf(scope), size([scope]), scope.move && badge('warn', `to ${visible(scope.move.to)}`))
  const groups = groupByFabric(served, view)
  const rows = groups.map(([name, list]) => (list.length === 1 ? row(list[0])
    : view.fold(`${set.name} fabric ${name}`, line(name, size(list), badge('', plural(list.length, 'scope'))), list.map(row))))
  const smaller = groups.slice(shownRows).map(([, list]) => list)
  return h('div', { class: 'system-scopes' },
    h('strong', {}, line(plural(served.length, 'scope'), size(served))),
    rows.slice(0, shownRows),
    smaller.length > 0 && view.fold(`${set.name} smaller`, line(plural(smaller.length, 'more fabric'), size(smaller.flat())), rows.slice(shownRows)),
    passive.length > 0 && view.fold(`${set.name} passive`, line(plural(passive.length, 'passive copy', 'passive copies'), size(passive)), passive.map(row)))
}

/**
 * Puts regions and shards under their fabric, with the largest fabric first.
 * @param {Scope[]} scopes @param {View} view @returns {[string, Scope[]][]}
 */
function groupByFabric(scopes, view) {
  const groups = new Map()
  for (const scope of scopes) {
    const name = view.nameOf({ ...scope, fabric: scope.fabric.split('.')[0] })
    if (!groups.has(name)) groups.set(name, [])
    groups.get(name).push(scope)
  }
  return [...groups].sort(([, a], [, b]) => totalBytes(b) - totalBytes(a))
}

/** Lists the running moves before the failed ones. @param {ReplicaSet[]} sets @param {View} view */
export function moveList(sets, view) {
  const running = []
  const failed = []
  for (const set of sets) {
    for (const scope of set.scopes.filter(view.matches)) {
      const name = `${view.nameOf(scope)} from ${set.name}`
      if (scope.move) running.push(moveProgress(`${name} to ${scope.move.to}`, scope))
      else if (scope.moveError) failed.push(h('p', {}, badge('bad', 'not moved'), ' ', h('bdi', {}, visible(`${name}: ${scope.moveError}`))))
    }
  }
  const rows = [...running, ...failed]
  return h('section', { class: 'card col', hidden: rows.length === 0, aria: { label: 'Moves' } }, h('h3', {}, 'Moves'), rows.slice(0, shownRows),
    rows.length > shownRows && view.fold('moves', line(plural(rows.length - shownRows, 'more move'), ''), rows.slice(shownRows)))
}

/** @param {string} label @param {Scope} scope */
function moveProgress(label, { move, bytes: total }) {
  return h('div', {}, line(label, `${bytes(move.copiedBytes)} of about ${bytes(total)}`),
    h('progress', { max: total || 1, value: move.copiedBytes, aria: { label: visible(label) } }),
    move.waitsFor ? h('p', { class: 'muted' }, `Waiting: ${visible(move.waitsFor)}`) : null)
}
