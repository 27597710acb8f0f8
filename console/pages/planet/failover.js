// The failover of the fabric, below the list of its locations.

import { h } from '../../app/dom.js'
import { plural, visible } from '../../app/text.js'
import { paged } from './paged.js'
import { flag, mark, say, show } from './paint.js'

/**
 * @typedef {{name: string, state: string, deputies: string[], silentMs?: number, rejoinAt?: string}} Member
 * @typedef {{afterMs: number, state: string, reason: string, blocked: string, anchor: string, voters: string[], members: Member[]}} Failover
 */

/** @param {number} ms */
function duration(ms) {
  const seconds = Math.round(ms / 1000)
  return seconds >= 600 || (seconds >= 60 && seconds % 60 === 0) ? plural(Math.round(seconds / 60), 'minute') : plural(seconds, 'second')
}

/** @param {Member} member */
function stateOf(member) {
  if (member.state === 'away') return `away for ${duration(member.silentMs ?? 0)}`
  if (member.rejoinAt) return `evicted until ${new Date(member.rejoinAt).toLocaleTimeString()}`
  return member.state === 'evicting' ? 'being evicted' : member.state
}

/** @param {string} text */
const sentence = (text) => (text ? `${text.replace(/^(the|it|at|not|all|a) /, (word) => word[0].toUpperCase() + word.slice(1)).replaceAll('`', '')}.` : '')

/** @param {Member} member */
function memberRow(member) {
  const deputies = h('span', { class: 'muted grow' })
  const state = h('span')
  const row = h('li', { class: 'row', data: { testid: `planet-failover-${member.name}` } }, h('span', null, visible(member.name)), deputies, state)
  return Object.assign(row, {
    /** @param {Member} now */
    refresh(now) {
      say(deputies, now.deputies.length > 0 ? visible(`deputies: ${now.deputies.join(', ')}`) : '')
      say(state, stateOf(now))
      flag(state, 'warn', now.state !== 'up')
    },
  })
}

export class FailoverView {
  constructor() {
    this.badge = h('span', { class: 'badge' })
    this.setting = h('p', { class: 'muted' })
    this.blocked = h('p', { class: 'warn', role: 'status', data: { testid: 'planet-failover-blocked' } })
    const rows = h('ul', { class: 'planet-locations' })
    this.list = paged(rows, {
      size: 10, noun: 'member', testid: 'planet-failover-members', make: memberRow,
      key: (/** @type {Member} */ member) => member.name,
      update: (/** @type {ReturnType<typeof memberRow>} */ row, /** @type {Member} */ member) => row.refresh(member),
    })
    this.node = h('div', { class: 'col', hidden: true, data: { testid: 'planet-failover' } },
      h('div', { class: 'row' }, h('h3', { class: 'grow' }, 'Failover'), this.badge), this.setting, this.blocked, rows, this.list.nav)
  }

  /** @param {Failover | undefined} failover is missing while it is off */
  update(failover) {
    show(this.node, Boolean(failover))
    if (!failover) return
    say(this.badge, failover.blocked ? 'blocked' : failover.state)
    mark(this.badge, 'class', `badge ${failover.blocked || failover.state !== 'on' ? 'warn' : 'good'}`)
    const setting = failover.afterMs > 0 ? `The anchor ${failover.anchor} evicts a location after ${duration(failover.afterMs)} of silence.` : ''
    const voters = failover.voters.length > 0 ? `With the voters ${failover.voters.join(', ')}, a deputy replaces a silent anchor.` : 'Without voters, only an operator replaces the anchor.'
    say(this.setting, visible(`${setting} ${failover.state === 'on' ? voters : ''} ${sentence(failover.reason)}`.trim()))
    say(this.blocked, visible(sentence(failover.blocked)))
    show(this.blocked, failover.blocked !== '')
    this.list.set(failover.members.toSorted((p, q) => Number(p.state === 'up') - Number(q.state === 'up')))
  }
}
