// Regions of the world, by which the page groups the locations of a large planet. They follow from coordinates alone,
// because a location need not have a country; near a border a location may fall into the neighbouring region.
// Labels call them areas. The regions of a fabric are in regionlayer.js.

/** Planets with more locations than this are not a full mesh, and are grouped by region. */
export const groupedAbove = 32

/** @param {{latitude?: number, longitude?: number}} place */
export function regionOf({ latitude = 0, longitude = 0 }) {
  if (longitude < -140 && latitude < 30) return 'Oceania'
  if (longitude < -30) return latitude >= 13 || (latitude >= 7 && longitude < -77.5) ? 'North America' : 'South America'
  if (longitude < 60) {
    if (latitude >= southOfEurope(longitude)) return 'Europe'
    return latitude >= 12 && longitude >= westOfMiddleEast(latitude) ? 'Middle East' : 'Africa'
  }
  if (longitude < 92) return latitude >= 37 ? 'Central Asia' : 'South Asia'
  if ((longitude > 110 && latitude < -10.5) || (longitude > 141 && latitude < 20)) return 'Oceania'
  return latitude >= 22 || (latitude >= 18 && longitude > 108 && longitude < 112) ? 'East Asia' : 'Southeast Asia'
}

// The latitude of the Mediterranean and, further east, of the Black Sea.
function southOfEurope(longitude) {
  if (longitude < 0) return 36
  if (longitude < 11.5) return 37.5
  return longitude < 30 ? 34.5 : 42
}

// The longitude of the Red Sea.
function westOfMiddleEast(latitude) {
  return latitude > 33 ? 30 : 32.5 + Math.max(0, 30 - latitude) * 0.62
}

/** Whether a location needs attention. */
export const isWrong = (location) => Boolean(location.blamed) || location.look === 'down'

/** Groups items by the region of locationOf(item): a Map from the region's name to its items, the largest region first. */
export function byRegion(items, locationOf = (item) => item) {
  const regions = new Map()
  for (const item of items) {
    const name = regionOf(locationOf(item))
    if (regions.has(name)) regions.get(name).push(item)
    else regions.set(name, [item])
  }
  return new Map([...regions].sort((p, q) => q[1].length - p[1].length))
}
