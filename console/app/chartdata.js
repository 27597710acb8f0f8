// Converts a location's recorded figures to chart data. It uses no browser API, so that tests can import it.

// dataOf returns the input of a chart: [times, values of the first line, ...].
export function dataOf(group, kept) {
  return [kept.at, ...group.lines.map((one) => kept.figures[one.of] ?? kept.at.map(() => null))]
}

// latest gives the newest value that is known.
export const latest = (values) => values.findLast((one) => one !== null) ?? null
