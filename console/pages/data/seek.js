// Moves a subscription: back, to deliver messages again, or forward, to skip them. The dialog says what will happen.
import { h, replace } from '../../app/dom.js'
import { aborted } from '../../app/api.js'
import { plural, visible } from '../../app/text.js'
import { field, formDialog, input, problem, select } from './parts.js'
import { localTime } from './messages.js'

const HOUR = 3_600_000

/** what is 'replay' or 'skip'; s is a subscription with its place. */
export function seekDialog(host, s, what, done) {
  const path = `/streams/${encodeURIComponent(host.name)}/subscriptions/${encodeURIComponent(s.name)}/seek`
  const ask = (body, signal) => s.place.api.call('POST', path, { body, signal })
  const from = select('data-seek-from', [['time', 'a time'], ['earliest', 'the first message that is kept']], { onchange: preview })
  const at = input('data-seek-at', { type: 'datetime-local', step: 1, required: true, value: localTime(Date.now() - HOUR), onchange: preview })
  const time = field('Time', at)
  const happens = h('div', { class: 'col', role: 'status', data: { testid: 'data-seek-happens' } })
  let turn = 0

  const after = () => (what === 'skip' ? 'latest' : from.value === 'earliest' ? 'earliest' : new Date(at.value).toISOString())

  async function preview() {
    time.hidden = from.value !== 'time'
    at.disabled = time.hidden
    if (!at.disabled && !at.value) return
    const mine = ++turn
    try {
      const would = (await ask({ after: after(), dryRun: true }, host.signal)).result
      if (mine === turn) replace(happens, words(what, s, would).map(text => h('p', null, text)))
    } catch (error) {
      if (mine === turn && !aborted(error)) replace(happens, problem(error, preview))
    }
  }
  preview()
  formDialog({
    title: what === 'skip' ? `Skip the backlog of ${visible(s.name)}` : `Replay to ${visible(s.name)}`, testid: 'data-seek', danger: what === 'skip',
    action: what === 'skip' ? 'Skip' : 'Replay',
    body: h('div', { class: 'col' }, what === 'skip' ? null : [field('Start position', from), time], happens),
    async run(signal) {
      const { backlog } = (await ask({ after: after() }, signal)).result
      host.context.toast('good', `${s.name} has ${plural(backlog, 'message')} to deliver`)
      done()
    },
  })
}

/** What will happen, in sentences. */
function words(what, s, would) {
  const consumers = would.consumers > 0 ? [`Its ${plural(would.consumers, 'consumer')} at ${visible(s.place.name)} ${would.consumers === 1 ? 'is' : 'are'} disconnected, and can connect again.`] : []
  if (what === 'skip') {
    if (s.backlog === 0) return ['No message waits for this subscription.']
    return [`${plural(s.backlog, 'message')} will not be delivered to ${visible(s.name)}. They stay in the stream until their retention ends, and can be replayed.`, ...consumers]
  }
  if (would.backlog === 0) return ['No message was published since then. What still waits would be skipped.', ...consumers]
  return [`${plural(would.backlog, 'message')} will be delivered, also those that were acknowledged. Consumers must be able to repeat their work.`, ...consumers]
}
