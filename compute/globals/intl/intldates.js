// Intl.DateTimeFormat, from the operations of FormatJS. "Slots" are ECMA-402's name for the resolved state of a formatter.
import { cached, link, lookup, numbersOf } from './intldata.js'
import { patternOf, patternOfStyles, rangePatterns, skeletonOfOptions, tokens } from './intlpatterns.js'
import { zoneName, zoneNamed } from './intlzones.js'

/** @typedef {import('./intldata.js').Options} Options */

const maxTime = 8.64e15
const components = ['weekday', 'era', 'year', 'month', 'day', 'dayPeriod', 'hour', 'minute', 'second', 'fractionalSecondDigits', 'timeZoneName']

const dataOf = cached(20, table => ({
  ...lookup(table, 'dateNames'), table, hc: [], formats: { gregory: [] },
  timeZoneName(zone, time, style) {
    const name = zoneName(table, zoneNamed(zone), time, style)
    return { [`${style}Standard`]: name, [`${style}Daylight`]: name }
  },
}))

/** Whole numbers need no NumberFormat, which would have to be loaded. @param {string} system @param {number} width @returns {(value: number) => string} */
function integerFormat(system, width) {
  const padded = value => `${value}`.padStart(width, '0')
  if (system === 'latn') return padded
  const digits = lookup('digits', system)
  return value => padded(value).replace(/\d/g, digit => digits[digit])
}

const parsePattern = cached(100, pattern => library.parseDateTimeSkeleton(pattern))
const matchingPattern = cached(100, (_, table, options) => patternOf(table, skeletonOfOptions(options)))

const library = link('dates', dataOf, {
  IsValidTimeZoneName: zoneNamed,
  CanonicalizeTimeZoneName: name => zoneNamed(name).name,
  getApplicableZoneData: (time, name) => [zoneNamed(name).periodAt(time).offset * 1e6, false],
  createNumberFormatters: ({ numberingSystem }, fraction) =>
    ({ nf: integerFormat(numberingSystem, 1), nf2: integerFormat(numberingSystem, 2), nf3: integerFormat(numberingSystem, fraction) }),
  matchComponents: (options, _, { table }) =>
    ({ ...parsePattern(matchingPattern(`${table} ${Object.values(options)}`, table, options)), fractionalSecondDigits: options.fractionalSecondDigits }),
  DateTimeStyleFormat: (dateStyle, timeStyle, { table }, _, hour12) => parsePattern(patternOfStyles(table, dateStyle, timeStyle, hour12)),
  applyExplicitTimePatternOptions: pattern => pattern,
  matchRangeWidths: () => undefined, // formatRangeToParts computes them when it needs them
})

const details = {
  getInternalSlots: slots => slots, getDefaultTimeZone: () => 'UTC',
  localeData: {}, tzData: {}, uppercaseIdentifiers: {}, relevantExtensionKeys: ['ca', 'hc', 'nu'],
}

/** @param {Options} slots @param {string} pattern */
function withFraction({ fractionalSecondDigits, dataLocale, numberingSystem }, pattern) {
  if (!fractionalSecondDigits) return pattern
  const fraction = numbersOf(dataLocale, numberingSystem).symbols.decimal + 'S'.repeat(fractionalSecondDigits)
  return pattern.replace(tokens, symbols => symbols[0] === 's' ? symbols + fraction : symbols)
}

/** What the text of each part depends on. The UTC fields of `wall` hold the time in the zone. @type {Record<string, (wall: Date) => number>} */
const partValues = {
  era: wall => Math.sign(wall.getUTCFullYear()),
  year: wall => wall.getUTCFullYear(),
  month: wall => wall.getUTCMonth(),
  weekday: wall => wall.getUTCDay(),
  day: wall => wall.getUTCDate(),
  ampm: wall => wall.getUTCHours() < 12 ? 0 : 1,
  dayPeriod: wall => wall.getUTCHours() * 4 + (wall.getUTCMinutes() ? 3 : wall.getUTCSeconds() ? 2 : wall.getUTCMilliseconds() ? 1 : 0),
  hour: wall => wall.getUTCHours(),
  minute: wall => wall.getUTCMinutes(),
  second: wall => wall.getUTCSeconds(),
}

/**
 * The library is too slow for thousands of dates in a call, so it is asked once for each value of a part.
 * @param {Options} slots @param {{type: string, value?: string}} part @returns {(wall: Date, time: number) => string}
 */
function partFormat(slots, part) {
  const { type } = part, valueOf = partValues[type]
  if (type === 'literal') return () => part.value
  if (type === 'fractionalSecondDigits') {
    const format = integerFormat(slots.numberingSystem, slots[type])
    return wall => format(Math.floor(wall.getUTCMilliseconds() / 10 ** (3 - slots[type])))
  }
  if (type === 'day' || type === 'minute' || type === 'second') {
    const format = integerFormat(slots.numberingSystem, slots[type] === '2-digit' ? 2 : 1)
    return wall => format(valueOf(wall))
  }
  const text = cached(200, (_, time) => library.FormatDateTimePattern(slots, [part], BigInt(time) * 1_000_000n, false, details)[0].value)
  if (valueOf) return (wall, time) => text(valueOf(wall), time)
  const zone = zoneNamed(slots.timeZone)
  return (_, time) => zoneName(slots.dataLocale, zone, time, slots.timeZoneName) ?? text(zone.periodAt(time).offset, time)
}

/** @param {any} date */
function timeOf(date = Date.now()) {
  const time = Math.trunc(+date)
  if (!(Math.abs(time) <= maxTime)) throw new RangeError('Invalid time value')
  return time
}

/** @param {Options} slots */
function resolvedOptions(slots) {
  const all = { ...slots, hour12: slots.hourCycle && slots.hourCycle < 'h23' }
  const names = ['locale', 'calendar', 'numberingSystem', 'timeZone', 'hourCycle', 'hour12', ...slots.dateStyle || slots.timeStyle ? ['dateStyle', 'timeStyle'] : components]
  return Object.fromEntries(names.filter(name => all[name] !== undefined).map(name => [name, all[name]]))
}

/** @param {Options} slots @param {unknown} start @param {unknown} end @returns {Intl.DateTimeRangeFormatPart[]} */
function formatRangeToParts(slots, start, end) {
  if (start === undefined || end === undefined) throw new TypeError('a range needs a start and an end')
  if (!slots.rangePatterns) {
    const { rawPattern } = slots.format
    const ranges = Object.entries(rangePatterns(slots.dataLocale, rawPattern)).map(([field, pattern]) => [field, withFraction(slots, pattern)])
    slots.rangePatterns = library.parseDateTimeSkeleton(rawPattern, rawPattern, Object.fromEntries(ranges), lookup(slots.dataLocale, 'datePatterns').range).rangePatterns12
  }
  return library.FormatDateTimeRangeToParts(slots, timeOf(start), timeOf(end), details)
}

/**
 * @param {import('./intldata.js').Locale} locale @param {Options} [options]
 * @param {{required: string, defaults: string}} [fields] those that a method such as toLocaleTimeString needs and adds
 */
function dateTimeFormat(locale, options, fields) {
  const slots = library.InitializeDateTimeFormat({}, locale, options, details, fields)
  slots.pattern = parsePattern(withFraction(slots, slots.format.rawPattern)).pattern12
  const zone = zoneNamed(slots.timeZone)
  const parts = library.PartitionPattern(slots.pattern)
  const formats = parts.map(part => partFormat(slots, part))
  const types = parts.map(({ type }) => ({ ampm: 'dayPeriod', fractionalSecondDigits: 'fractionalSecond' })[type] ?? type)
  function texts(date) {
    const time = timeOf(date)
    const local = time + zone.periodAt(time).offset
    if (Math.abs(local) > maxTime) return library.FormatDateTimePattern(slots, parts, BigInt(time) * 1_000_000n, false, details).map(part => part.value)
    const wall = new Date(local)
    return formats.map(format => format(wall, time))
  }
  // Node.js replaces the narrow space before AM, because programs parse the text. luxon does so by the parts, so they must agree with it.
  const plain = text => text.replaceAll('\u202f', ' ')
  const format = date => plain(texts(date).join(''))
  return {
    format,
    formatToParts: date => texts(date).map((value, n) => ({ type: types[n], value: plain(value) })),
    formatRange(start, end) {
      const range = formatRangeToParts(slots, start, end)
      return range.every(part => part.source === 'shared') ? format(start) : range.map(part => part.value).join('')
    },
    formatRangeToParts: (start, end) => formatRangeToParts(slots, start, end),
    resolvedOptions: () => resolvedOptions(slots),
  }
}

export { dateTimeFormat }
