// The subscriptions of a stream at all locations: what waits for their consumers, replay and skip.
import { h, replace } from '../../app/dom.js'
import { dialog } from '../../app/dialog.js'
import { empty } from '../../app/states.js'
import { handledAt, places, subscriptions } from '../../app/subscriptions.js'
import { table } from '../../app/table.js'
import { count, ms, plural, visible } from '../../app/text.js'
import { aborted, button, checkbox, field, formDialog, input, problem, scope, select } from './parts.js'
import { seekDialog } from './seek.js'
import { link } from './store.js'

const POLL_MS = 3000 // milliseconds between polls
const NOT_PRIVATE = 'Not private: every caller who reads the whole stream can take its messages'

const TYPES = { exclusive: 'Exclusive: one consumer receives all messages', failover: 'Failover: the next consumer takes over when one leaves', shared: 'Shared: each message goes to any consumer', 'key-shared': 'Key-shared: messages of a key go to the same consumer, in order' }

/** {node, close()} */
export function subscriptionsView(host) {
  const life = scope(host.signal)
  let timer, shown = ''
  const grid = table({
    label: `Subscriptions of ${host.name}`, testid: 'data-subscriptions', rowId: s => `${s.name} ${s.place.name}`, onOpen: s => open(host, s, look),
    empty: empty({
      title: 'No subscriptions yet', text: 'A subscription remembers which messages its consumers have handled. Create one here, or connect a consumer.',
      action: button('data-subscribe-first', 'New subscription', () => subscribe(host, look), { kind: 'primary' }),
    }),
    columns: [
      { name: 'name', title: 'Subscription', width: 'minmax(8rem, 1.2fr)' },
      { name: 'place', title: 'Location', width: 'minmax(5rem, 0.8fr)', cell: s => visible(handledAt(s)) },
      { name: 'backlog', title: 'Backlog', width: 'minmax(5rem, 0.6fr)', align: 'right', cell: s => h('span', { class: s.backlog > 0 && s.consumers === 0 ? 'warn' : '', data: { backlog: `${s.name}-${s.place.name}` } }, count(s.backlog)) },
      { name: 'consumers', title: 'Consumers', width: 'minmax(7rem, 0.6fr)', align: 'right', wide: true, cell: s => count(s.consumers) },
      { name: 'type', title: 'Type', width: 'minmax(6rem, 0.7fr)', wide: true },
      { name: 'attempts', title: 'Attempts', width: 'minmax(5rem, 0.6fr)', wide: true, cell: s => (s.attempts > 0 ? `up to ${s.attempts}` : 'no limit') },
      { name: 'dead', title: 'Dead letters', width: 'minmax(9rem, 1.8fr)', wide: true, cell: s => (s.deadLetter ? h('span', null, `${count(s.dead)} in `, s.place.api === host.api ? link(host.store, [s.deadLetter], s.deadLetter) : visible(s.deadLetter)) : 'none') },
    ],
  })
  const notes = h('div', { class: 'col' })
  const foot = h('p', { class: 'muted', role: 'status' })

  /** Redraws rows in place, so that the keyboard focus stays. */
  function show(rows) {
    const now = JSON.stringify(rows.map(({ place, ...s }) => [place.name, s]))
    if (now === shown) return
    const first = shown === ''
    shown = now
    const { table: inner } = grid
    if (first || rows.length !== grid.rows.length) return grid.setRows(rows)
    inner.rows = rows
    inner.forget()
    inner.draw()
  }

  async function look() {
    clearTimeout(timer)
    try {
      if (!document.hidden) await read()
    } catch (error) {
      if (aborted(error) || host.lost(error)) return
      replace(notes, problem(error))
    }
    if (!life.signal.aborted) timer = setTimeout(look, POLL_MS)
  }

  async function read() {
    const all = await subscriptions(host.context, host.name, { local: host.info.isLocal, signal: life.signal })
    host.store.count(host.name, life.signal).catch(() => {})
    const [here, ...others] = all
    if (here.error) throw here.error
    const rows = all.flatMap(({ place, list = [] }) => list.map(one => ({ ...one, place })))
    await Promise.all(rows.filter(s => s.deadLetter).map(async s => { // such a stream is at the location of its subscription
      s.dead = (await s.place.api.call('GET', `/collection/${encodeURIComponent(s.deadLetter)}/count`, { signal: life.signal, timeout: 8000 }).catch(() => ({ count: null }))).count
    }))
    show(rows)
    const silent = others.filter(one => one.error)
    replace(notes, silent.length > 0 ? h('p', { class: 'muted', role: 'status', data: { testid: 'data-subscriptions-silent' } },
      `Not shown: the subscriptions at ${silent.map(one => visible(one.place.name)).join(', ')}. ${silent.length === 1 ? 'The location does' : 'These locations do'} not answer; see the Planet page.`) : null)
    const more = all.reduce((sum, one) => sum + (one.more ?? 0), 0)
    const unlisted = more > 0 ? `, and ${plural(more, 'MQTT session')} not listed` : ''
    replace(foot, rows.length > 0 ? `${plural(rows.length, 'subscription')}${unlisted}. Open one to replay or skip messages.` : '')
  }
  look()
  return {
    node: h('div', { class: 'col data-fill' }, h('div', { class: 'toolbar' }, button('data-subscribe', 'New subscription', () => subscribe(host, look), { kind: 'primary' })),
      notes, h('div', { class: 'data-table' }, grid.node), foot),
    close() { clearTimeout(timer); life.close() },
  }
}

/** Opens the details and actions of a subscription. */
function open(host, s, done) {
  const act = (testid, label, run, kind = '') => button(testid, label, () => { shown.close(); run() }, { kind })
  const shown = dialog({
    title: `Subscription ${visible(s.name)}`, testid: 'data-subscription', actions: [{ label: 'Close' }],
    body: h('div', { class: 'col' },
      h('dl', { class: 'kv' }, [
        ['Location', handledAt(s)], ...(s.slices ?? []).filter(one => one.waits).map(one => ['Waits', `${plural(one.backlog, 'message')}: ${one.waits}`]), ['Type', TYPES[s.type]], ['Backlog', plural(s.backlog, 'message')], ['Consumers', count(s.consumers)],
        ['Acknowledgement timeout', s.ackTimeout ? ms(s.ackTimeout) : 'as long as the consumer is connected'], ['Deliveries', s.attempts > 0 ? `up to ${s.attempts}, then the message goes to ${s.deadLetter}` : 'until the message is acknowledged'],
        ...(s.worker ? [] : [['Access', s.private ? 'Private' : NOT_PRIVATE]]),
        ...(s.skipped > 0 ? [['Expired unacknowledged', plural(s.skipped, 'message')]] : []),
      ].map(([name, value]) => [h('dt', null, name), h('dd', null, visible(value))])),
      s.worker ? h('p', { class: 'muted', data: { testid: 'data-subscription-worker' } }, 'This subscription belongs to a function or pipeline. Change or drop that under Compute.') : h('div', { class: 'row' },
        act('data-replay', 'Replay', () => seekDialog(host, s, 'replay', done)), act('data-skip', 'Skip the backlog', () => seekDialog(host, s, 'skip', done)),
        act('data-unsubscribe', 'Remove', () => remove(host, s, done), 'danger'))),
  })
}

function subscribe(host, done) {
  const all = places(host.context, host.info.isLocal)
  const name = input('data-subscribe-name', { required: true, maxlength: 64, pattern: '[^\\/]+' })
  const type = select('data-subscribe-type', Object.entries(TYPES), { value: 'shared' })
  const global = host.info.isLocal ? [] : [['', 'all locations: each message is handled once']]
  const at = select('data-subscribe-at', [...all.map(one => one.name), ...global])
  const after = select('data-subscribe-after', [['latest', 'the next message'], ['earliest', 'the first message that is kept']])
  const attempts = input('data-subscribe-attempts', { type: 'number', min: 1, max: 1000, placeholder: 'any number' })
  const warning = h('p', { class: 'muted', role: 'status' })
  const own = checkbox('data-subscribe-private', 'Private: only you and administrators of the stream may consume', {
    checked: true, onchange: () => replace(warning, own.box.checked ? '' : `${NOT_PRIVATE}.`),
  })
  formDialog({
    title: 'New subscription', testid: 'data-subscribe-dialog', action: 'Create',
    body: h('div', { class: 'col' }, field('Name', name), field('Type', type), field('Location', at, 'A location delivers what was published at any location.'), field('Start position', after),
      field('Maximum deliveries', attempts, 'After so many without an acknowledgement, the message goes to a dead-letter stream.'), own.node, warning),
    async run(signal) {
      const body = { type: type.value, after: after.value, attempts: Number(attempts.value), private: own.box.checked, ...(at.value === '' && { scope: 'global' }) }
      const place = all.find(one => one.name === at.value) ?? all[0]
      const path = `/streams/${encodeURIComponent(host.name)}/subscriptions`
      const { result } = await place.api.call('GET', path, { signal }) // PUT would replace the type of an existing one
      if (result.includes(name.value.trim())) throw new Error(`The subscription ${name.value.trim()} exists. Choose another name, or remove it first.`)
      await place.api.call('PUT', `${path}/${encodeURIComponent(name.value.trim())}`, { body, signal })
      host.context.toast('good', `The subscription ${name.value.trim()} was created`)
      done()
    },
  })
}

function remove(host, s, done) {
  formDialog({
    title: `Remove ${visible(s.name)}`, testid: 'data-unsubscribe-dialog', action: 'Remove', danger: true,
    body: h('p', null, `This removes the subscription ${s.scope === 'global' ? 'from all locations' : `at ${visible(s.place.name)}`}, and forgets which messages were handled. The messages stay in the stream. Close its consumers first.`),
    async run(signal) {
      await s.place.api.call('DELETE', `/streams/${encodeURIComponent(host.name)}/subscriptions/${encodeURIComponent(s.name)}`, { signal })
      host.context.toast('good', `The subscription ${s.name} was removed`)
      done()
    },
  })
}
