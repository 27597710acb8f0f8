// The parts of the console, in the order of the rail, and the pages in each. A part whose first page is not there yet is
// left out of the list; its digit is kept for it, so that no other part ever moves.

export const parts = [
  { name: 'planet', title: 'Planet', digit: 1 },
  { name: 'data', title: 'Data', digit: 2 },
  { name: 'query', title: 'Query', digit: 3 },
  { name: 'compute', title: 'Compute', digit: 4 },
  { name: 'application', title: 'Application', digit: 7 },
  { name: 'access', title: 'Access', digit: 5 },
  { name: 'system', title: 'System', digit: 6 },
]

// Pages that have an address of their own and belong to a part.
const inside = { graph: { title: 'Graph', part: 'data' } }

// Addresses of earlier versions, and where they lead now.
const moved = { 'system/access': 'access', 'compute/application': 'application' }

// pageOf gives {title, part} of a page, or null for one that is not there.
export function pageOf(name) {
  if (Object.hasOwn(inside, name)) return inside[name]
  const part = parts.find((one) => one.name === name)
  return part ? { title: part.title, part: name } : null
}

// movedTo gives the new page of an address that has moved, or null.
export function movedTo(page, path) {
  const old = [page, ...path].join('/')
  return Object.hasOwn(moved, old) ? moved[old] : null
}

// dataViews are the views of the part Data: [id, words, page, query].
export const dataViews = [
  ['collections', 'Collections', 'data', {}],
  ['graph', 'Graph', 'graph', {}],
  ['streams', 'Streams', 'data', { tab: 'streams' }],
  ['fabrics', 'Fabrics', 'data', { tab: 'fabrics' }],
  ['conflicts', 'Conflicts', 'data', { tab: 'conflicts' }],
]
