// The side of the page for a plan of locations: opens the file and says what the plan achieves. The file stays in the browser.

import { h } from '../../app/dom.js'
import { count, ms, plural, short, visible } from '../../app/text.js'
import { paged } from './paged.js'
import { say, show } from './paint.js'
import { planCommand, readPlan } from './planfile.js'
import { placesOf, planSign } from './planmarks.js'

// Rounded down, as the command does: only all users are 100 %.
const percent = (share) => `${Math.floor(share * 1000) / 10} %`

export class PlanPanel {
  /** tools: {draw(plan | null), zoomTo(place), close}. */
  constructor(tools) {
    this.tools = tools
    this.heading = h('h2', { tabindex: '-1' }, 'Plan of locations')
    this.input = h('input', { type: 'file', accept: '.json,application/json', hidden: true, data: { testid: 'planet-plan-file' }, onchange: () => this.picked() })
    this.opener = h('button', { class: 'button primary', type: 'button', data: { testid: 'planet-plan-open' }, onclick: () => this.input.click() }, 'Open a plan')
    this.problem = h('p', { class: 'error', role: 'alert', hidden: true, data: { testid: 'planet-plan-error' } })
    this.help = h('div', { class: 'col' },
      h('p', null, 'This command chooses cities for locations from a list of your users:'), h('p', { class: 'mono planet-plan-command' }, planCommand),
      h('p', { class: 'muted' }, 'Open the file that it writes, or drop it on this page. The file stays in your browser, and the planet is not changed.'))
    this.result = h('div', { class: 'col', hidden: true })
    this.node = h('section', { class: 'planet-panel col planet-plan', 'aria-label': 'Plan of locations', data: { testid: 'planet-plan-panel' } },
      h('header', null, h('button', { class: 'button quiet small planet-back', type: 'button', data: { testid: 'planet-back' }, onclick: tools.close }, '‹ All locations'), this.heading),
      this.problem, this.help, this.result, h('div', { class: 'toolbar' }, this.opener), this.input)
  }

  picked() {
    const [file] = this.input.files
    this.input.value = '' // so that the same file can be opened again after it has changed
    if (file) this.open(file)
  }

  /** Shows the plan in a file. A wrong file leaves the plan that is shown. */
  async open(file) {
    const turn = (this.turn = {})
    const [plan, failure] = await readPlan(file).then((read) => [read, null], (error) => [null, error])
    if (turn !== this.turn) return
    show(this.problem, Boolean(failure))
    show(this.help, Boolean(failure))
    if (failure) {
      say(this.problem, visible(`${failure.message}.`))
      this.problem.scrollIntoView({ block: 'nearest' })
      return
    }
    say(this.opener, 'Open another plan')
    this.opener.classList.remove('primary')
    show(this.result, true)
    this.result.replaceChildren(...this.describe(plan))
    this.tools.draw(plan)
    this.heading.focus()
  }

  describe(plan) {
    const places = placesOf(plan)
    const of = (...kinds) => places.filter((one) => kinds.includes(one.kind))
    const users = (one) => count(one.users)
    return [
      h('p', { class: 'planet-plan-summary', data: { testid: 'planet-plan-summary' } },
        `${percent(plan.shareWithin)} of ${plural(plan.users, 'user')} are within ${ms(plan.withinMilliseconds)} of ${plural(plan.locations.length, 'location')}.`),
      h('p', { class: 'muted' }, visible(`The median round trip is ${ms(plan.medianMilliseconds)}; 99 % of the users have ${ms(plan.p99Milliseconds)} or less. From ${short(plan.name, 60)}.`)),
      ...this.list('Locations', 'users', 'planet-plan-locations', of('chosen', 'kept'), users),
      ...this.list('One more location', 'more users', 'planet-plan-next', of('next'), users),
      ...this.list('Slowest places', 'round trip', 'planet-plan-far', of('far'), (one) => ms(one.milliseconds)),
    ]
  }

  list(title, unit, testid, places, figure) {
    if (places.length === 0) return []
    const rows = h('ul', { class: 'planet-locations', data: { testid } })
    const make = (one) => h('li', null, h('button', { class: 'planet-row', type: 'button', onclick: () => this.tools.zoomTo(one) }, planSign(one.kind),
      h('span', { class: 'grow planet-row-name' }, visible(short(one.city, 60)), one.kind === 'kept' && ' (kept)'), h('span', { class: 'mono' }, figure(one))))
    const list = paged(rows, { size: 10, noun: 'place', testid, key: (one) => String(places.indexOf(one)), make })
    list.set(places)
    return [h('div', null, h('div', { class: 'row' }, h('h3', { class: 'grow' }, title), h('span', { class: 'muted planet-unit' }, unit)), rows, list.nav)]
  }

  update() {}

  destroy() {
    this.turn = null
    this.tools.draw(null)
  }
}
