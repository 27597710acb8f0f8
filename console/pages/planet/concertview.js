// The sold-out concert as a card below the map: what happens in three steps, and what each location sells.

import { h } from '../../app/dom.js'
import { aborted } from '../../app/api.js'
import { count, plural, visible } from '../../app/text.js'
import { Concert, key, seats, whyNoConcert } from './concert.js'
import { healLeft, noteCuts } from './cuts.js'
import { flag, mark, say, show } from './paint.js'
import { placeName } from './words.js'

const title = 'Sold-out concert'
const redrawMs = 250
const stages = { ready: 0, opening: 0, selling: 0, cut: 1, healed: 2, counting: 2, done: 3 }
const states = { closed: '', open: 'selling', waiting: 'waits for the others', 'sold out': 'sold out' }

export class ConcertView {
  /** tools: {model, context, bender, close, note}; note(texts) puts a text below the names on the map, null takes them away. */
  constructor(tools) {
    this.tools = tools
    this.node = h('section', { class: 'card planet-story planet-concert col', 'aria-label': title, data: { testid: 'planet-concert' } })
    this.hide = () => this.hidden()
    addEventListener('pagehide', this.hide)
    this.begin()
  }

  begin() {
    const why = whyNoConcert(this.tools.model)
    this.heading = h('h2', { class: 'grow', tabindex: '-1' }, title)
    const head = h('header', { class: 'row' }, this.heading, h('button', { class: 'button quiet', type: 'button', data: { testid: 'planet-concert-close' }, onclick: () => this.close() }, 'Close'))
    if (why) {
      this.node.replaceChildren(head, h('p', { class: 'empty' }, why))
      return
    }
    this.concert = new Concert(this.tools, () => this.changed())
    this.build(head)
    this.update()
  }

  build(head) {
    const { shops, far } = this.concert
    const away = placeName(far.location)
    this.steps = [
      ['All sell at once', `${plural(shops.length, 'location')} sell the same ${count(seats)} seats. Each has a share that it sells without asking the others.`],
      [`${away} is cut off`, 'No message goes in or out. It sells on from its share, and so do the others.'],
      ['The links are healed', 'What is left of the shares goes to where buyers wait, until all seats are sold.'],
    ].map(([name, text], i) => h('li', null, h('strong', null, visible(`${i + 1}. ${name}`)), h('p', { class: 'muted' }, text)))
    this.start = h('button', { class: 'button primary', type: 'button', data: { testid: 'planet-concert-start' }, onclick: () => this.run() }, 'Open the sale')
    this.problem = h('p', { class: 'error', role: 'alert', hidden: true, data: { testid: 'planet-concert-error' } })
    this.total = h('strong', { class: 'planet-concert-total', data: { testid: 'planet-concert-sold' } })
    this.bar = h('progress', { max: String(seats), 'aria-label': 'Seats sold' })
    this.verdict = h('p', { class: 'planet-verdict', role: 'status', data: { testid: 'planet-concert-verdict' } })
    this.proof = h('p', { class: 'muted', data: { testid: 'planet-concert-proof' } })
    this.ending = h('div', { class: 'toolbar' })
    this.rows = new Map(shops.map((shop) => [shop, this.row(shop)]))
    this.node.replaceChildren(head, this.problem, h('div', { class: 'planet-concert-line' },
      h('div', { class: 'col' }, h('ol', { class: 'planet-steps' }, this.steps),
        h('div', { class: 'planet-concert-now' }, this.start, this.total, this.bar), this.verdict, this.proof, this.ending),
      h('div', { class: 'planet-scroll', tabindex: '0', role: 'group', 'aria-label': 'Sales by location' }, h('table', { class: 'planet-table planet-concert-table', data: { testid: 'planet-concert-table' } },
        h('thead', null, h('tr', null, ['Location', 'Sold', 'Share left', 'Turned away', ''].map((one) => h('th', { scope: 'col' }, one)))),
        h('tbody', null, [...this.rows.values()].map((row) => row.node))))))
  }

  row(shop) {
    const cells = ['sold', 'left', 'refused', 'state'].map((name) => h('td', { class: name === 'state' ? 'muted' : 'mono', data: { testid: `planet-concert-${name}-${shop.location.name}` } }))
    return { node: h('tr', null, h('th', { scope: 'row' }, placeName(shop.location)), cells), cells }
  }

  async run() {
    const { concert } = this
    show(this.problem, false)
    show(this.start, false)
    this.heading.focus()
    try {
      await concert.run()
    } catch (error) {
      concert.stop()
      concert.phase = 'failed'
      if (aborted(error) || concert !== this.concert || this.gone) return
      say(this.problem, visible(`The sale was stopped. ${error.message}. ${error.next ?? ''}`))
      show(this.problem, true)
      await this.tidy()
    }
    this.update()
  }

  /** Draws at most once in redrawMs. Seats sell faster than anyone reads, and each drawing repaints the map's labels. */
  changed() {
    this.due ??= setTimeout(() => { this.due = null; this.update() }, redrawMs)
  }

  update() {
    const { concert } = this
    if (!concert || this.gone) return
    const at = stages[concert.phase] ?? 3
    const running = !['ready', 'done', 'failed'].includes(concert.phase)
    this.steps.forEach((step, i) => {
      mark(step, 'data-phase', i < at ? 'done' : i === at && running ? 'now' : 'later')
      mark(step, 'aria-current', i === at && running ? 'step' : null)
    })
    say(this.total, `${count(concert.sold)} of ${count(seats)} seats sold`)
    this.bar.value = concert.sold
    for (const [shop, { node, cells }] of this.rows) {
      const off = concert.phase === 'cut' && shop === concert.far
      flag(node, 'planet-concert-off', off)
      const state = off && shop.state === 'open' ? 'cut off, sells on' : off && shop.state === 'waiting' ? 'cut off, share used up' : states[shop.state]
      for (const [i, text] of [count(shop.sold), count(shop.left), count(shop.refused), state].entries()) say(cells[i], text)
    }
    this.tools.note(new Map(concert.shops.map((shop) => [shop.location.name, `${count(shop.sold)} sold`])))
    this.say()
  }

  say() {
    const { concert } = this
    const name = concert.far.location.city || concert.far.location.name
    say(this.verdict, {
      opening: 'The seats are being made known to all locations.',
      selling: 'Buyers come to all locations.',
      cut: `${name} cannot ask the others, and they cannot ask it.`,
      healed: `${name} is back. It sold ${plural(concert.soldWhileCut, 'seat')} while it was cut off.`,
      counting: 'All seats are gone. The sales are compared with the counter.',
      done: concert.phase === 'done' ? concert.verdict() : '',
    }[concert.phase] ?? '')
    flag(this.verdict, 'good', concert.phase === 'done' && concert.exact)
    flag(this.verdict, 'bad', concert.phase === 'done' && !concert.exact)
    const over = concert.phase === 'done' || concert.phase === 'failed'
    if (over === this.over) return
    this.over = over
    if (!over) return
    say(this.proof, concert.phase === 'done' ? `${count(concert.sold)} buyers got a confirmation. The counter is at ${count(concert.counter)} at every location. ${count(concert.refused)} buyers were turned away.` : '')
    const { navigate } = this.tools.context
    this.ending.replaceChildren(
      h('button', { class: 'button', type: 'button', data: { testid: 'planet-concert-again' }, onclick: () => this.again() }, 'Sell again'),
      ...(concert.phase === 'done' ? [
        h('button', { class: 'button', type: 'button', data: { testid: 'planet-concert-data' }, onclick: () => { this.keep = true; navigate('data', [concert.collection, key]) } }, 'Open the document'),
        h('button', { class: 'button', type: 'button', data: { testid: 'planet-concert-clean' }, onclick: () => this.close() }, `Remove the collection ${concert.collection}`)] : []))
  }

  async again() {
    if (!(await this.tidy())) return
    this.over = undefined
    this.begin()
    this.start?.focus()
  }

  /** Heals what the sale cut and removes what it made; says what could not be done. */
  async tidy() {
    const { concert, tools } = this
    concert?.stop()
    try {
      await concert?.heal()
      await concert?.cleanUp()
      return true
    } catch (error) {
      if (!aborted(error)) tools.context.toast('bad', visible(`The demonstration could not clean up: ${error.message}. ${error.next ?? ''}`))
      return false
    }
  }

  async close() {
    if (await this.tidy()) this.tools.close()
  }

  /** Called when the tab is closed or reloaded. */
  hidden() {
    noteCuts(this.concert?.cut ?? [])
    this.tools.close()
  }

  // Another page was opened, or the tab closed: the links are healed and the collection goes, unless it was opened.
  destroy() {
    this.gone = true
    removeEventListener('pagehide', this.hide)
    const { concert, tools } = this
    tools.note(null)
    concert?.stop()
    if (!concert) return
    healLeft(tools.context, concert.cut)
    if (!this.keep) concert.cleanUp({ keepalive: true, renew: false }).catch(() => tools.context.toast('bad', `The collection ${concert.collection} of the demonstration could not be removed. Drop it on the Data page.`))
  }
}
