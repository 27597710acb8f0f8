// The history of deploys, and one deploy with its changes and differences. The parameter deploy of the address selects it.

import { segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { empty } from '../../app/states.js'
import { ms, plural, time, visible } from '../../app/text.js'
import { differenceList } from './differences.js'
import { badge, changeItem, code, codes, itemList, loaded, section } from './sections.js'

/**
 * @typedef {{number: number, version: string, startedAt: number, endedAt?: number, user: string, location: string, outcome: string, changeCount: number,
 *   failure?: {code: string, step?: string, message: string}, migrations?: string[], rollbackTo?: number, restorable: boolean}} Deploy
 * @typedef {{deploys: Deploy[], current: number, previous: number}} History
 */

const colours = { succeeded: 'good', running: 'warn', failed: 'bad', interrupted: 'bad' }

/** @param {any} context @param {AbortSignal} signal @returns {{node: HTMLElement, changed: () => void}} */
export function deploysView(context, signal) {
  const list = h('ol', { class: 'compute-versions application-deploys', aria: { label: 'Deploys' } })
  const details = h('div', { data: { testid: 'deploy' } })
  /** @type {History} */
  let history
  let shown = ''

  function changed() {
    if (!history) return
    const number = context.route.query.get('deploy') || String(history.deploys[0].number)
    if (number === shown) return
    shown = number
    for (const link of list.querySelectorAll('a')) link.setAttribute('aria-current', String(link.dataset.number === number))
    replace(details, loaded(context, `/application/deploys/${segment(number)}`, signal, ({ result }) => [
      section(`Deploy ${result.number}`, '', [summary(result, history), rollbackAdvice(result, history, context.fabric)]),
      section('Differences', 'Compared with the deploy that was current before it, if the history stores both definitions.', differenceList(result.differences)),
      section('Changes', 'What the deploy did to the fabric.', itemList(result.changes, changeItem)),
    ]))
  }

  const node = loaded(context, '/application/deploys', signal, ({ result }) => {
    if (result.deploys.length === 0) return empty({ title: 'No deploys yet', text: 'Each selvedge apply that changes the fabric appears here.' })
    history = result
    replace(list, history.deploys.map((one) => h('li', {},
      h('a', { class: 'compute-version', href: context.href('application', [], { tab: 'deploys', deploy: one.number }), data: { number: one.number } },
        h('span', { class: 'row' }, h('strong', {}, `Deploy ${one.number}`), badges(one, history)),
        h('span', { class: 'muted' }, `${time(one.startedAt)}, ${one.rollbackTo ? `rollback to ${one.rollbackTo}` : plural(one.changeCount, 'change')}`)))))
    changed()
    return h('div', { class: 'split compute-history' }, list, details)
  })
  return { node, changed }
}

/** @param {Deploy} deploy @param {History} history */
const badges = ({ outcome, number }, { current }) => [badge(outcome, colours[outcome]), number === current ? [' ', badge('current')] : null]

/** @param {Deploy} deploy @param {History} history */
function summary(deploy, history) {
  const { version, startedAt, endedAt, user, location, failure, migrations, rollbackTo } = deploy
  return [
    h('p', {}, badges(deploy, history), ' Version ', code(version), rollbackTo ? `, a rollback to deploy ${rollbackTo}` : null),
    h('p', { class: 'muted' }, `Started at ${time(startedAt)} by `, h('bdi', {}, visible(user)), location ? ` at ${visible(location)}.` : '.', endedAt > startedAt ? ` It took ${ms(endedAt - startedAt)}.` : null),
    failure ? h('p', { class: 'bad' }, failure.step ? ['It stopped at ', code(failure.step), ': '] : null, visible(failure.message)) : null,
    migrations?.length ? h('p', {}, 'Migrations that ran: ', codes(migrations)) : null,
  ]
}

/** Says how to undo the newest deploy, or how to return to an earlier one. @param {Deploy} deploy @param {History} history @param {string} fabric */
function rollbackAdvice(deploy, { deploys, previous }, fabric) {
  if (deploy.outcome === 'running') return h('p', { class: 'muted' }, 'Refresh to see its progress.')
  const isNewest = deploy.number === deploys[0].number
  const target = isNewest ? deploys.find((one) => one.number === previous) : deploy
  if (!target?.restorable) {
    return h('p', { class: 'muted' }, isNewest ? 'The history has no earlier version to roll back to.' : 'A rollback can return only to a deploy that succeeded and whose definition is stored.')
  }
  const migrations = [...new Set(deploys.filter((one) => one.number > target.number).reverse().flatMap((one) => one.migrations ?? []))]
  return [
    h('div', { class: 'compute-call' }, h('p', {}, `To roll back to deploy ${target.number}, run this command. Add `, code('--dry-run'), ' to see what would change.'),
      code(`selvedge rollback ${target.number} --fabric ${fabric}`)),
    migrations.length > 0 ? h('p', { class: 'compute-note' }, 'A rollback does not undo the migrations that ran since: ', codes(migrations)) : null,
  ]
}
