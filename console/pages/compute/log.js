// The live log of a function at all locations, and the messages that could not be handled.

import { aborted, segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { liveLog } from '../../app/livelog.js'
import { failure } from '../../app/states.js'
import { short, visible } from '../../app/text.js'
import { retryButton } from './retry.js'

/** Fills a panel, and returns a function that closes it. */
export function logView(panel, context, worker, kind) {
  const stopping = new AbortController()
  if (kind === 'function') panel.append(liveLog(context, worker.name, stopping.signal))
  const host = h('div', { class: 'col', data: { testid: 'compute-faults' } })
  panel.append(host)
  const show = () => faults(host, context, worker.faultStream ?? `${worker.name}-faults`, retry, stopping.signal)
  const retry = retryButton(context, kind, worker.name, show, stopping.signal)
  show()
  return () => stopping.abort()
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
