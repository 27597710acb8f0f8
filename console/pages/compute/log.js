// The live log of a function at all locations, and the messages that could not be handled.

import { aborted, segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { empty, failure } from '../../app/states.js'
import { places } from '../../app/subscriptions.js'
import { clock, short, visible } from '../../app/text.js'
import { retryButton } from './retry.js'

const maxLines = 500 // lines that are shown
const retryMs = 3000 // after a location did not answer
const waitSeconds = 20

/** Fills a panel, and returns a function that closes it. */
export function logView(panel, context, worker, kind) {
  const stopping = new AbortController()
  if (kind === 'function') functionLog(panel, context, worker.name, stopping.signal)
  const host = h('div', { class: 'col', data: { testid: 'compute-faults' } })
  panel.append(host)
  const show = () => faults(host, context, worker.faultStream ?? `${worker.name}-faults`, retry, stopping.signal)
  const retry = retryButton(context, kind, worker.name, show, stopping.signal)
  show()
  return () => stopping.abort()
}

function functionLog(panel, context, name, signal) {
  const list = h('ol', { class: 'compute-log compute-lines', tabindex: 0, aria: { label: 'Log' }, data: { testid: 'compute-log' } })
  const nothing = empty({ title: 'Nothing is logged yet', text: 'What the function writes with console.log appears here as it runs, and so do its errors.' })
  const silent = h('p', { class: 'muted' })
  panel.append(silent, nothing, list)
  const quiet = new Set()

  function add(place, lines) {
    const down = list.scrollTop + list.clientHeight >= list.scrollHeight - 8
    nothing.hidden = true
    for (const line of lines) {
      const node = h('li', { data: { level: line.level, at: line.at } }, h('time', { datetime: line.at }, clock(new Date(line.at))), h('span', { class: 'compute-line-place' }, visible(line.region ? `${place}/${line.region}` : place)), h('span', {}, visible(short(line.text, 4000), { lines: true })))
      const after = [...list.children].findLast((one) => one.dataset.at <= line.at)
      if (after) after.after(node)
      else list.prepend(node)
    }
    while (list.children.length > maxLines) list.firstElementChild.remove()
    if (down) list.scrollTop = list.scrollHeight
  }

  async function follow(place) {
    for (let after = 0, wait = 0; !signal.aborted; wait = waitSeconds) {
      try {
        const { result } = await place.api.call('GET', `/functions/${segment(name)}/logs`, { query: { after, limit: 200, wait }, signal })
        quiet.delete(place.name)
        if (result.length > 0) add(place.name, result)
        after = result.at(-1)?.number ?? after
      } catch (error) {
        if (aborted(error) || signal.aborted) return
        quiet.add(place.name)
        after = 0 // a location that was started again counts from the beginning
        await new Promise((resolve) => setTimeout(resolve, retryMs))
      }
      const words = quiet.size > 0 ? `Not shown: the log of ${[...quiet].map((one) => visible(one)).join(', ')}.` : ''
      if (silent.textContent !== words) silent.textContent = words
    }
  }
  for (const place of places(context)) follow(place)
}

/**
 * Shows the last messages that could not be handled.
 * @param {HTMLElement} host @param {any} context @param {string} stream @param {HTMLElement} retry @param {AbortSignal} signal
 */
async function faults(host, context, stream, retry, signal) {
  const link = () => h('a', { href: context.href('data', [stream]) }, visible(stream))
  try {
    const { result } = await context.api.call('GET', `/streams/${segment(stream)}/messages`, { query: { after: 'latest-20', limit: 20 }, signal })
    if (result.length === 0) return replace(host, h('p', { class: 'muted' }, 'All messages could be handled. Others would go to the stream ', link(), '.'))
    replace(host, h('h2', {}, 'Failed messages'), retry, h('ul', { class: 'compute-writes' }, result.reverse().map(({ value }) => h('li', {}, h('span', { class: 'bad' }, visible(short(value?.error ?? '', 400))), ' ',
      h('code', { class: 'compute-value' }, visible(short(JSON.stringify(value?.event?.value ?? value?.event ?? value?.document ?? ''), 400)))))),
    h('p', { class: 'muted' }, 'All of them are in the stream ', link(), ', and stay there after a retry.'))
  } catch (error) {
    if (!aborted(error) && error.status !== 404) replace(host, failure(error))
  }
}
