// The overview of an application: its state and drift, its site, and the names of its secrets.

import { segment } from '../../app/api.js'
import { h } from '../../app/dom.js'
import { empty } from '../../app/states.js'
import { bytes, plural, time, visible } from '../../app/text.js'
import { badge, changeItem, code, codes, itemList, loaded, named, section } from './sections.js'

/** @typedef {{name: string, done: boolean, batches: number}} Migration */
/** @typedef {{migration: string, collection: string, region?: string, reason: string, rows: number, keys?: string[]}} Unmigrated */
/** @typedef {{version: string, appliedAt: number, user: string, state: string, drift?: import('./sections.js').Change[], unmanaged?: import('./sections.js').Named[], migrations?: Migration[], notSwitched?: string[], unmigrated?: Unmigrated[]}} Status */

const states = {
  applied: { label: 'Applied', colour: 'good' },
  applying: { label: 'Applying', colour: 'warn', note: 'An apply is running. Refresh to see its progress.' },
  interrupted: { label: 'Interrupted', colour: 'bad', note: 'The last apply did not finish: see Deploys. Run selvedge apply to continue it, or selvedge rollback to undo it.' },
}

/** A fabric can have a site and secrets without an application. @param {any} context @param {AbortSignal} signal @returns {HTMLElement} */
export function overview(context, signal) {
  return h('div', { class: 'compute-panes' },
    loaded(context, '/application', signal, ({ result }) => statusView(result)),
    h('div', { class: 'col' },
      section('Site', '', loaded(context, '/site', signal, (reply) => siteView(context, reply))),
      section('Secrets', 'Only functions can read their values.', loaded(context, '/secrets', signal, ({ result }) => itemList(result, secretItem)))))
}

/** @param {Status} status */
function statusView({ version, appliedAt, user, state, drift, unmanaged, migrations, notSwitched, unmigrated }) {
  if (state === 'none') {
    return empty({ title: 'No application has been applied', text: 'Create a project with selvedge init, or write one from this fabric with selvedge pull. Then run selvedge apply.' })
  }
  const { label, colour, note } = states[state] ?? { label: state }
  return [
    section('State', '', [
      h('p', { role: 'status' }, badge(label, colour), version && appliedAt ? [' Version ', code(version), ` was applied at ${time(appliedAt)} by `, h('bdi', {}, visible(user))] : null),
      note ? h('p', { class: 'compute-note' }, note) : null,
    ]),
    notSwitched?.length ? section('Not switched', 'These locations are not known to have the last deploy. Each runs its earlier version until the deploy reaches it.', h('p', {}, codes(notSwitched))) : null,
    unmigrated?.length ? section('Unmigrated rows', 'An earlier version wrote these rows, and a migration has skipped them or not reached them yet.', itemList(unmigrated, unmigratedItem)) : null,
    section('Drift', 'What applying the same project again would change.', itemList(drift, changeItem)),
    section('Unmanaged objects', 'No apply has declared these, so an apply leaves them alone.', itemList(unmanaged, named)),
    section('Migrations', 'Each runs once on the planet, in this order.', itemList(migrations,
      ({ name, done, batches }) => [done ? badge('Done', 'good') : badge('Unfinished', 'warn'), ' ', code(name), ` ${plural(batches ?? 0, 'batch', 'batches')}`])),
  ]
}

/** A region may withhold the count and the keys. @param {Unmigrated} item */
function unmigratedItem({ migration, collection, region, reason, rows, keys }) {
  return [
    badge(rows > 0 ? plural(rows, 'row') : 'Some rows', 'warn'), ' of ', code(collection), region ? [' in ', code(region)] : null, ', left by ', code(migration),
    h('p', { class: 'compute-note' }, 'Reason: ', visible(reason)),
    keys?.length ? h('p', { class: 'muted' }, 'For example ', codes(keys), '.') : null,
  ]
}

/** @param {any} context @param {{result: Record<string, {size: number}>, host?: string, fallback?: string, handlers?: Record<string, string>}} site */
async function siteView(context, { result, host, fallback, handlers }) {
  const files = Object.values(result)
  const mounts = Object.entries(handlers ?? {})
  if (files.length + mounts.length === 0) return h('p', {}, 'None.')
  // The console knows no tenant on a planet that needs no sign-in.
  const tenant = context.tenant || (await context.api.call('GET', '/database/current')).result.options.tenant
  const link = (/** @type {string} */ href) => h('a', { href, target: '_blank', rel: 'noopener noreferrer' }, href)
  // A name below localhost leads to the browser's machine, which need not be the location's.
  const reachable = host && (!host.endsWith('.localhost') || /^(localhost|127(\.\d+){3}|\[::1\])$/.test(location.hostname))
  return [
    reachable ? h('p', {}, link(`${location.protocol}//${host}${location.port && `:${location.port}`}/`)) : null,
    h('p', {}, link(`${location.origin}/_site/${segment(tenant)}/${segment(context.fabric)}/`), ' ', badge('sandboxed')),
    h('p', { class: 'muted' }, `${plural(files.length, 'file')}, ${bytes(files.reduce((sum, file) => sum + file.size, 0))}.`, fallback ? [' The fallback is ', code(fallback), '.'] : null),
    mounts.map(([path, name]) => h('p', {}, code(path), ' is handled by ', h('a', { href: context.href('compute', ['functions', name]) }, visible(name)))),
  ]
}

/** @param {{name: string, changed: string, user: string}} secret */
const secretItem = ({ name, changed, user }) => [code(name), h('span', { class: 'muted' }, ` set at ${time(changed)} by `, h('bdi', {}, visible(user)))]
