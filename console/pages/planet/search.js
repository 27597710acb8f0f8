// Finds locations by name, city, country and region.

import { regionOf } from './regions.js'

const fold = (text) => text.normalize('NFD').replace(/\p{M}/gu, '').toLowerCase()

let countries = null // made at the first search: it is slow to make

function countryName(code) {
  if (!/^[A-Z]{2}$/.test(code)) return ''
  countries ??= new Intl.DisplayNames('en', { type: 'region', fallback: 'none' })
  return countries.of(code) ?? ''
}

/** The locations that match all words of a text, without regard to case and accents. */
export function search(locations, text) {
  const words = fold(text).split(/\s+/).filter(Boolean)
  if (words.length === 0) return locations
  return locations.filter((one) => {
    const own = fold(`${one.name} ${one.city}`)
    const around = ` ${fold(`${one.country} ${countryName(one.country)} ${regionOf(one)}`)}`
    // "ca" must not find all of Africa, so countries and regions match by the beginnings of their words.
    return words.every((word) => own.includes(word) || around.includes(` ${word}`))
  })
}

/** The location that a text names best: by its name, by its city, or else the first one. */
export function bestMatch(found, text) {
  const wanted = fold(text.trim())
  return found.find((one) => fold(one.name) === wanted) ?? found.find((one) => fold(one.city) === wanted) ?? found[0]
}
