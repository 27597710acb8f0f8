// Reads the file that `selvedge plan --users FILE --output json` writes.

import { bytes, short } from '../../app/text.js'

export const planCommand = 'selvedge plan --users users.csv --output json > plan.json'

const maxBytes = 1 << 20 // a plan of 300 locations, the most that the command makes, has about 60 KiB
const maxPlaces = 1_000

// The model of delays by which the command plans; see mesh.Reach.
const nearMs = 2
const msPer100Km = 1.5

/** How far from a location its users may be, in kilometres. */
export const reachKm = (withinMs) => Math.max(0, (withinMs - nearMs) * 100 / msPer100Km)

/** Returns the plan in a file, or throws an Error that says what is wrong with the file. */
export async function readPlan(file) {
  const wrong = (why) => new Error(`${short(file.name, 60)} is not a plan: ${why}`)
  if (file.size > maxBytes) throw wrong(`it has ${bytes(file.size)}, and a plan has less than ${bytes(maxBytes)}`)
  const text = await textOf(file).catch(() => { throw wrong('it cannot be read as a file') })
  let plan
  try {
    plan = JSON.parse(text)
  } catch {
    throw wrong(whyNoJson(text))
  }
  const problem = check(plan)
  if (problem) throw wrong(problem)
  return { ...plan, farthest: plan.farthest ?? [], name: file.name }
}

// Windows PowerShell writes redirected output in UTF-16.
async function textOf(file) {
  const content = new Uint8Array(await file.arrayBuffer())
  return new TextDecoder(content[0] === 0xff && content[1] === 0xfe ? 'utf-16le' : 'utf-8').decode(content)
}

function whyNoJson(text) {
  if (text.trim() === '') return 'it is empty'
  if (/^.* users are within /.test(text)) return 'it was written without --output json'
  return /^\s*[{[]/.test(text) ? 'its JSON is incomplete or damaged' : 'it is not JSON. If it lists your users, the command makes a plan of it'
}

const isNumber = (value, least = 0, most = Infinity) => Number.isFinite(value) && value >= least && value <= most

function check(plan) {
  if (!Array.isArray(plan?.locations)) return 'it has no list "locations"'
  const missing = ['withinMilliseconds', 'users', 'shareWithin', 'medianMilliseconds', 'p99Milliseconds'].find((name) => !isNumber(plan[name]))
  if (missing) return `it has no number "${missing}"`
  const lists = { locations: plan.locations, farthest: plan.farthest ?? [], next: plan.next ? [plan.next] : [] }
  for (const [name, places] of Object.entries(lists)) {
    if (!Array.isArray(places) || places.length > maxPlaces) return `"${name}" is not a list of at most ${maxPlaces} places`
    const bad = places.findIndex((one) => typeof one?.city !== 'string' || !isNumber(one.latitude, -90, 90) || !isNumber(one.longitude, -180, 180) || !isNumber(one.users))
    if (bad >= 0) return `place ${bad + 1} of "${name}" needs a city, a latitude, a longitude and a number of users`
  }
  return null
}
