// The versions of a function, the newest first, and the way back to one.

import { aborted, segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { busy, failure } from '../../app/states.js'
import { time, visible } from '../../app/text.js'
import { backlogLoss, draftOf } from './deploying.js'
import { runsFor } from './model.js'
import { sourcesView } from './sources.js'

/** Fills a panel, and returns a function that closes it. returned is called after a rollback. */
export function versionsView(panel, context, name, returned) {
  const stopping = new AbortController()
  const { signal } = stopping
  const list = h('ol', { class: 'compute-versions', data: { testid: 'compute-versions' } })
  const shown = h('div', { class: 'col' })
  let code = null
  panel.append(h('div', { class: 'split compute-history' }, list, shown))
  const path = `/functions/${segment(name)}`

  async function load() {
    replace(list, h('li', {}, busy()))
    try {
      const { result } = await context.api.call('GET', path, { signal })
      replace(list, result.versions.map((one) => row(one, one.version === result.version)))
      await show(result.version)
    } catch (error) {
      if (!aborted(error)) replace(list, h('li', {}, failure(error, load)))
    }
  }

  const row = (one, used) => h('li', {}, h('button', { class: 'compute-version', type: 'button', data: { version: one.version }, onclick: () => show(one.version) },
    h('span', { class: 'row' }, h('strong', {}, time(one.deployed)), used ? h('span', { class: 'badge good' }, 'in use') : null), h('span', { class: 'muted' }, `${visible(one.user)}, for ${visible(runsFor(one))}`)),
  used ? null : h('button', { class: 'button small', type: 'button', data: { testid: `compute-return-${one.version}`, needs: 'admin' }, aria: { label: `Use the version of ${time(one.deployed)}` }, onclick: () => back(one) }, 'Use'))

  async function show(version) {
    const { result } = await context.api.call('GET', path, { query: { version }, signal })
    for (const one of list.querySelectorAll('[data-version]')) one.setAttribute('aria-current', String(one.dataset.version === version))
    code?.close()
    code = sourcesView(result.sources?.length ? result.sources : [{ path: name, text: result.code }], 'compute-version-code')
    replace(shown, code.node)
  }

  async function back(one) {
    try {
      const loss = await backlogLoss(context.api, draftOf(one), signal)
      if (loss && !await context.confirm({ title: 'Drop the waiting messages?', body: visible(loss), action: 'Use', danger: true })) return
      await context.api.call('POST', `${path}/rollback`, { body: { version: one.version, ...(loss && { dropBacklog: true }) }, signal })
      context.toast('good', `The version of ${time(one.deployed)} is in use again`)
      await returned()
      await load()
    } catch (error) {
      if (!aborted(error)) context.toast('bad', `${error.message}. ${error.next ?? ''}`)
    }
  }
  load()
  return () => {
    stopping.abort()
    code?.close()
  }
}
