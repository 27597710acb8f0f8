// Highlights a recent write in the colour of the location that made it.

const LONG = 1600 // milliseconds; style.css has the same

// Hues from FIRST on, without red, which means that something is wrong.
const FIRST = 45, ROUND = 280, BLUE = 215

/**
 * Returns a distinct colour for each location, spread evenly over the hues.
 * @param {any} context
 * @param {string} location
 */
export function colour(context, location) {
  const names = (context.live?.last?.locations ?? []).map((/** @type {{name: string}} */ l) => l.name).sort()
  const at = names.indexOf(location)
  let turn = at * ROUND / names.length
  if (at < 0) {
    turn = 0
    for (const c of location) turn = (turn * 31 + (c.codePointAt(0) ?? 0)) % ROUND
  }
  return { '--data-hue': String(Math.round(FIRST + (BLUE - FIRST + turn) % ROUND)) }
}

/**
 * Highlights a node. With reduced motion, the colour appears and disappears without fading.
 * @param {HTMLElement} node
 * @param {any} context
 * @param {string} location
 */
export function light(node, context, location) {
  node.classList.add('fresh')
  node.style.setProperty('--data-hue', colour(context, location)['--data-hue'])
  setTimeout(() => node.classList.remove('fresh'), LONG)
  return node
}
