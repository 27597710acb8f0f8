// A plan of locations on the map: the cities that it chooses with the area that each serves, the city that would come
// next, and the users who remain beyond the limit.

import { svg } from '../../app/dom.js'
import { short, visible } from '../../app/text.js'
import { placeLabels } from './labels.js'
import { reachKm } from './planfile.js'

const kmPerDegree = 111.19

const shapes = {
  chosen: 'M0 -6.5L6.5 0L0 6.5L-6.5 0Z',
  kept: 'M-5 0a5 5 0 1 0 10 0a5 5 0 1 0 -10 0Z',
  next: 'M0 -6L6 0L0 6L-6 0Z',
  far: 'M0 -5L5 4L-5 4Z',
}

/** A small picture of a kind of place, for lists. */
export function planSign(kind) {
  return svg('svg', { class: 'planet-plan-sign', viewBox: '-8 -8 16 16', 'aria-hidden': 'true' }, shapeOf(kind))
}

const shapeOf = (kind) => svg('path', { class: 'planet-plan-shape', d: shapes[kind], data: { kind } })

/** All places of a plan, each with its kind, the most important first. */
export function placesOf(plan) {
  const chosen = [...plan.locations].sort((p, q) => q.users - p.users).map((one) => ({ ...one, kind: one.kept ? 'kept' : 'chosen' }))
  const next = plan.next ? [{ ...plan.next, kind: 'next' }] : []
  return [...chosen, ...next, ...plan.farthest.map((one) => ({ ...one, kind: 'far' }))]
}

/** The elements of a plan. view: {map, project, measure, width, height}. */
export function planMarks(plan, { map, project, measure, width, height }) {
  const radius = Math.min(179, reachKm(plan.withinMilliseconds) / kmPerDegree)
  const areas = plan.locations.map((one) => svg('path', { d: map.path(map.geo.geoCircle().center([one.longitude, one.latitude]).radius(radius)()) }))
  const places = placesOf(plan)
  // Users in the city that would come next have its mark.
  const items = places.filter((one) => one.kind !== 'far' || one.city !== plan.next?.city).map((one) => {
    const [x, y] = project(one.longitude, one.latitude)
    const text = short(visible(one.city), 24)
    return { owner: one, text, x, y, gap: 9, width: measure(text) + 2, height: 13 }
  })
  const labels = placeLabels(items, { width, height }, 6)
  const marks = items.map(({ owner, x, y }) => svg('g', { transform: `translate(${x.toFixed(1)} ${y.toFixed(1)})` }, shapeOf(owner.kind)))
  const names = items.filter(({ owner }) => labels.has(owner)).map(({ owner, text }) => {
    const { x, y } = labels.get(owner)
    return svg('g', { class: 'planet-label', data: { kind: owner.kind } }, svg('text', { x: x.toFixed(1), y: (y + 11).toFixed(1) }, text))
  })
  return [svg('g', { class: 'planet-plan-areas' }, areas), ...marks.reverse(), ...names]
}
