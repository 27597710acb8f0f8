// The button that retries the faults of a function or pipeline.

import { aborted, segment } from '../../app/api.js'
import { h } from '../../app/dom.js'
import { count, visible } from '../../app/text.js'

const effects = {
  function: 'The function gets each failed event again, and each failed request is sent again. Faults that were retried before are left out.',
  pipeline: 'The failed requests and saved queries of its sinks run again. Other faults are skipped, and those that were retried before are left out.',
}

/**
 * Returns the button with its line of status. reload is called after a run that has added faults.
 * @param {any} context @param {'function' | 'pipeline'} kind @param {string} name @param {() => void} reload @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function retryButton(context, kind, name, reload, signal) {
  const status = h('span', { class: 'muted', role: 'status' })
  const button = h('button', { class: 'button', type: 'button', data: { testid: 'compute-retry', needs: 'admin' }, onclick: () => run() }, 'Retry faults')

  async function run() {
    if (!await context.confirm({ title: `Retry the faults of ${visible(name)}?`, body: `${effects[kind]} Faults that you have handled by hand run again, too.`, action: 'Retry' })) return
    button.disabled = true
    const total = { retried: 0, failed: 0, skipped: 0, unmarked: 0 }
    try {
      /** @type {string | undefined} */
      let until
      do {
        const { result } = await context.api.call('POST', `/${kind}s/${segment(name)}/faults/retry`, { body: { until }, signal, timeout: 120_000 })
        for (const outcome of Object.keys(total)) total[outcome] += result[outcome] ?? 0
        status.textContent = `${count(total.retried)} retried, ${count(total.failed)} failed again, ${count(total.skipped)} skipped`
        if (total.unmarked > 0) status.textContent += ` (${count(total.unmarked)} written by a client or an earlier version)`
        until = result.until
      } while (until)
      if (total.failed > 0) reload()
    } catch (error) {
      if (!aborted(error)) context.toast('bad', `${error.message}. ${error.next ?? ''}`)
    }
    button.disabled = false
  }
  return h('div', { class: 'row' }, button, status)
}
