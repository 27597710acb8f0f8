// One function or pipeline: its code with test events, and of one that is deployed its log, deliveries, versions, and where it runs.

import { aborted, segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { busy, empty, failure } from '../../app/states.js'
import { tabs } from '../../app/tabs.js'
import { visible } from '../../app/text.js'
import { deliveriesView } from './deliveries.js'
import { draftOf } from './deploying.js'
import { draftView } from './draft.js'
import { kindWords } from './gallery.js'
import { accessBadge, stateBadge } from './home.js'
import { logView } from './log.js'
import { Workers } from './model.js'
import { whereView } from './where.js'
import { blank, sampleOf } from './samples.js'
import { versionsView } from './versions.js'

/** {node, changed(route), close()} of a function or pipeline; without a name it is a new one. */
export function detail(context, kind, name, route) {
  const view = new Detail(context, kind, name)
  if (name) view.load(route)
  else view.begin(sampleOf(route.query.get('sample')) ?? blank[kind])
  return view
}

class Detail {
  constructor(context, kind, name) {
    this.context = context
    this.kind = kind
    this.name = name
    this.now = null // as the location describes it
    this.worker = null // with its figures
    /** @type {any} */
    this.draft = null
    /** @type {any} */
    this.work = null
    /** @type {any} */
    this.bar = null
    this.watching = null // called with new figures
    this.stopping = new AbortController()
    this.state = h('span')
    this.access = h('span', { data: { testid: 'compute-access' } })
    this.why = h('p', { class: 'compute-why', hidden: true, role: 'status', data: { testid: 'compute-why' } })
    this.warnings = h('p', { class: 'compute-why', hidden: true, role: 'status', data: { testid: 'compute-warnings' } })
    this.actions = h('div', { class: 'row' })
    this.body = h('div', {}, busy())
    this.node = h('section', { class: 'col compute' }, h('div', { class: 'toolbar' },
      h('div', { class: 'col compute-title' }, h('a', { href: context.href('compute') }, 'Functions and pipelines'),
        h('div', { class: 'row' }, h('h1', {}, name ? h('bdi', {}, visible(name)) : `New ${kind}`), name ? h('span', { class: 'compute-kind', data: { kind } }, kindWords[kind]) : null, this.state, this.access)),
      h('span', { class: 'grow' }), this.actions), this.why, this.warnings, this.body)
  }

  // begin opens the editor with a draft that is not deployed yet.
  begin(sample) {
    this.draft = draftView(this.context, { ...structuredClone(sample), hosts: null, options: { strict: true } }, { sample, deployed: (made) => this.context.navigate('compute', [`${this.kind}s`, made.name], {}, { replace: true }) })
    replace(this.body, this.draft.node)
  }

  async load(route) {
    const { signal } = this.stopping
    try {
      this.now = (await this.context.api.call('GET', `/${this.kind}s/${segment(this.name)}`, { signal })).result
    } catch (error) {
      if (aborted(error)) return
      replace(this.body, error.status === 404 ? this.gone() : failure(error, () => this.load(route)))
      return
    }
    replace(this.actions, this.buttons())
    this.draw(route)
    this.work = new Workers(this.context, (workers) => this.told(workers), () => {}) // the banner says when the location does not answer
    this.work.poll()
  }

  gone() {
    return empty({
      title: `There is no ${this.kind} ${visible(this.name)}`, text: 'It was dropped, or has not arrived at this location yet.', testid: 'compute-gone',
      action: h('a', { class: 'button', href: this.context.href('compute') }, 'All functions and pipelines'),
    })
  }

  draw(route) {
    const { context } = this
    const code = (panel) => {
      const one = this.kind === 'function' ? draftOf(this.now) : { kind: 'pipeline', name: this.name, code: this.now.text }
      this.draft ??= draftView(context, one, { deployed: (made) => this.deployed(made) })
      panel.append(this.draft.node)
    }
    this.bar = tabs([
      { id: 'code', label: 'Code', testid: 'compute-tab-code', render: code },
      { id: 'log', label: this.kind === 'function' ? 'Log' : 'Errors', testid: 'compute-tab-log', render: (panel) => logView(panel, context, this.now, this.kind) },
      { id: 'deliveries', label: 'Deliveries', testid: 'compute-tab-deliveries', render: (panel) => deliveriesView(panel, context, this.kind, this.name) },
      ...(this.kind === 'function' ? [{ id: 'versions', label: 'Versions', testid: 'compute-tab-versions', render: (panel) => versionsView(panel, context, this.name, () => this.returned()) }] : []),
      { id: 'where', label: 'Where it runs', testid: 'compute-tab-where', render: (panel) => this.where(panel) },
    ], { selected: route.query.get('tab') ?? 'code', label: `${kindWords[this.kind]} ${this.name}`, onSelect: (tab) => this.remember(tab) })
    replace(this.body, this.bar.node)
  }

  remember(tab) {
    this.context.navigate('compute', [`${this.kind}s`, this.name], tab === 'code' ? {} : { tab }, { replace: true })
  }

  changed(route) {
    this.bar?.select(route.query.get('tab') ?? 'code', { quiet: true })
  }

  where(panel) {
    const view = whereView(panel, this.context, this.now, this.kind)
    this.watching = view.set
    if (this.worker) view.set(this.worker)
    return () => {
      this.watching = null
      view.close()
    }
  }

  // told shows the latest state and figures.
  told(workers) {
    this.worker = workers.find((one) => one.kind === this.kind && one.name === this.name)
    if (!this.worker) return
    if (this.state.dataset.state !== this.worker.state) replace(this.state, stateBadge(this.worker))
    this.state.dataset.state = this.worker.state
    replace(this.access, accessBadge(this.worker))
    const { missed } = this.worker.about
    const why = [missed > 0 && `Messages that expired before it handled them: ${missed}.`, this.worker.why && `It waits: ${visible(this.worker.why)}`].filter(Boolean).join(' ')
    this.why.hidden = !why
    if (this.why.textContent !== why) this.why.textContent = why
    const warnings = (this.worker.about.warnings ?? []).map((warning) => `Note: ${visible(warning)}.`).join(' ')
    this.warnings.hidden = !warnings
    if (this.warnings.textContent !== warnings) this.warnings.textContent = warnings
    this.watching?.(this.worker)
  }

  buttons() {
    const { now } = this
    const stops = this.kind === 'pipeline' && h('button', { class: 'button', type: 'button', data: { testid: 'compute-stop', needs: 'admin' }, onclick: () => this.activate(!now.active) }, now.active ? 'Stop' : 'Start')
    return [stops, h('button', { class: 'button danger', type: 'button', data: { testid: 'compute-drop', needs: 'admin' }, onclick: () => this.drop() }, 'Drop')].filter(Boolean)
  }

  deployed(made) {
    this.now = { ...this.now, ...made }
    replace(this.actions, this.buttons())
    this.work?.poll()
  }

  // returned reloads the code after a rollback.
  async returned() {
    this.draft?.close()
    this.draft = null
    this.now = (await this.context.api.call('GET', `/functions/${segment(this.name)}`, { signal: this.stopping.signal })).result
  }

  async activate(active) {
    try {
      const path = `/pipelines/${segment(this.name)}`
      const { signal } = this.stopping
      const { api } = this.context
      const { result } = await api.call('PUT', path, { body: { active }, signal })
      this.deployed(result)
      this.context.toast('good', active ? `${visible(this.name)} is resumed` : `${visible(this.name)} is stopped. Its messages wait.`)
    } catch (error) {
      if (!aborted(error)) this.context.toast('bad', `${error.message}. ${error.next ?? ''}`)
    }
  }

  async drop() {
    const { context } = this
    const body = this.kind === 'function' ? 'Its versions are removed too, and programs that call it get an error.' : 'What it has written stays. What its open windows hold is lost.'
    if (!await context.confirm({ title: `Drop ${visible(this.name)}?`, body, action: 'Drop', danger: true })) return
    try {
      await context.api.call('DELETE', `/${this.kind}s/${segment(this.name)}`, { signal: this.stopping.signal })
      context.toast('good', `${visible(this.name)} was dropped`)
      context.navigate('compute')
    } catch (error) {
      if (!aborted(error)) context.toast('bad', `${error.message}. ${error.next ?? ''}`)
    }
  }

  close() {
    this.stopping.abort()
    this.work?.close()
    this.bar?.destroy()
    this.draft?.close()
  }
}
