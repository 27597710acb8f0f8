// Cases of Intl whose results in Node.js 26 are in intl.json; see record.mjs. That file also has the narrow spaces in ranges, and
// minimalDays, which Node.js has dropped. Released functions give them, so a new recording must keep them.
const instants = [Date.UTC(2026, 6, 1, 18, 5, 9, 87), Date.UTC(1999, 0, 23, 3, 40)]
const date = { year: 'numeric', month: 'numeric', day: 'numeric' }
const time = { hour: 'numeric', minute: 'numeric' }
const dateOptions = [
  {}, time, { ...date, ...time, second: 'numeric' }, { dateStyle: 'full', timeStyle: 'full' }, { dateStyle: 'long', timeStyle: 'long' },
  { dateStyle: 'medium', timeStyle: 'short' }, { dateStyle: 'short' }, { timeStyle: 'medium', hourCycle: 'h23' }, { timeStyle: 'short', hourCycle: 'h12' },
  { month: 'long' }, { weekday: 'short' }, { year: 'numeric', month: 'long' }, { month: 'short', day: 'numeric' }, { ...date, month: 'long', weekday: 'long' },
  { ...date, month: '2-digit', day: '2-digit', hour: '2-digit', minute: '2-digit' }, { ...date, ...time, month: 'short', timeZoneName: 'short' },
  { ...time, weekday: 'long' }, { ...time, second: 'numeric', fractionalSecondDigits: 2 }, { era: 'short' }, { timeZoneName: 'longOffset' },
  { hour: 'numeric', dayPeriod: 'long', hourCycle: 'h12' },
]
const numberOptions = [
  {}, { style: 'percent', maximumFractionDigits: 1 }, { style: 'currency', currency: 'EUR' }, { style: 'currency', currency: 'jpy', currencyDisplay: 'code' },
  { style: 'currency', currency: 'USD', currencySign: 'accounting' }, { style: 'currency', currency: 'CHF', currencyDisplay: 'name' },
  { notation: 'compact' }, { notation: 'compact', compactDisplay: 'long' }, { notation: 'scientific' }, { maximumSignificantDigits: 2, signDisplay: 'exceptZero' },
  { style: 'unit', unit: 'kilometer-per-hour' }, { style: 'unit', unit: 'day', unitDisplay: 'long' }, { maximumFractionDigits: 2, roundingMode: 'halfEven' },
]
const latin = 'a A ä Ä å aa ab æ b c ç č ch cz d é e E h i ı I İ l ł ll n ñ o ö ø oe s š ß ss t u ü va wa vb y z ž Z a10 a2 a02 a0 a-c _a 1 côte coté Müller Mueller'.split(' ')
const scripts = { ja: 'か あ が サ ハード ハイ カード 山 川 田', ru: 'я ё е Ж йа иб μ', zh: '张 王 李 阿 中 一' }
const collatorOptions = [{}, { numeric: true }, { sensitivity: 'base' }, { sensitivity: 'accent' }, { sensitivity: 'case' }, { caseFirst: 'upper' }, { ignorePunctuation: true }]
const dateFormat = (locale, options) => new Intl.DateTimeFormat(locale, { timeZone: 'Europe/Berlin', calendar: 'gregory', ...options })
const each = (list, run) => list.map(item => () => run(item))

const byLocale = {
  dates: locale => each(dateOptions, options => instants.map(dateFormat(locale, options).format)),
  ranges: locale => each([{ dateStyle: 'long' }, { month: 'short', day: 'numeric' }, time, { dateStyle: 'medium', timeStyle: 'short' }], options =>
    [0, 36e5, 2e8, 4e10].map(span => dateFormat(locale, options).formatRange(instants[0], instants[0] + span))),
  numbers: locale => each(numberOptions, options => [0, 1, -1.005, 1234.5, 98765432.125].map(Intl.NumberFormat(locale, options).format)),
  plurals: locale => each(['cardinal', 'ordinal'], type => [0, 1, 1.5, 2, 3, 11, 22, 1e6].map(n => new Intl.PluralRules(locale, { type }).select(n))),
  relative: locale => each([{ numeric: 'auto' }, { style: 'short' }], options =>
    [[-1, 'day'], [5, 'hours'], [-2, 'year']].map(input => new Intl.RelativeTimeFormat(locale, options).format(...input))),
  lists: locale => each(['conjunction', 'disjunction', 'unit'], type => new Intl.ListFormat(locale, { type }).format(['a', 'b', 'Ivo'])),
  collation: locale => each(collatorOptions, options =>
    [...latin, ...scripts[locale.split('-')[0]]?.split(' ') ?? []].sort(Intl.Collator(locale, options).compare).join(' ')),
}

const byZone = timeZone => each(['longOffset', 'short', 'long'], timeZoneName =>
  [Date.UTC(1975, 5, 1), ...instants, Date.UTC(2100, 0, 1)].map(dateFormat('en-US', { ...time, timeZone, timeZoneName }).format))

export const groups = {
  ...Object.fromEntries(Object.entries(byLocale).map(([name, cases]) => [name, ['en-US', 'en-GB', 'de-DE', 'fr', 'ru', 'ja'].flatMap(cases)])),
  alphabets: ['cs', 'da', 'es', 'fi', 'fr-CA', 'nb', 'pl', 'sr-Latn', 'sv', 'tr', 'zh', 'zh-TW'].map(locale => byLocale.collation(locale)[0]),
  zones: ['UTC', 'europe/london', 'Europe/Dublin', 'Europe/Istanbul', 'US/Pacific', 'America/Indiana/Knox', 'Asia/Kathmandu', 'Australia/Lord_Howe', 'Etc/GMT+5'].flatMap(byZone),
  tags: each(['DE-at', 'zh-TW', 'iw', 'ar-EG', 'en-IN', 'de-US', 'en-u-hc-h23-nu-deva', ['tlh', 'sv'], [], 'en_US', ''], locales =>
    [Intl.DateTimeFormat(locales, time).resolvedOptions(), new Date(instants[0]).toLocaleString(locales), 1234567.5.toLocaleString(locales)]),
  others: [
    () => [-8.64e15, -7e13, -3e12, 8.64e15].map(dateFormat('en', { ...date, ...time, era: 'short', timeZoneName: 'longOffset' }).format),
    () => ['2022-12-15', '2022-11-15'].map(day => dateFormat('en', { ...time, timeZone: 'America/Ciudad_Juarez' }).format(new Date(day))),
    () => dateFormat('en', { dateStyle: 'short', timeStyle: 'long' }).formatToParts(0),
    () => dateFormat('en').format(NaN),
    () => dateFormat('en', { timeZone: 'Berlin' }),
    () => Intl.NumberFormat('en', { style: 'currency' }),
    () => ['HUF', 'IDR', 'COP', 'RSD', 'KWD', 'CLP', 'XYZ'].map(currency => 1.5.toLocaleString('en', { style: 'currency', currency })),
    () => [Intl.NumberFormat('de').format('12345678901234567890.125'), Intl.NumberFormat('de').formatRange(3, 5), Intl.NumberFormat('de').formatToParts(-1e3)],
    () => [`${new Intl.Locale('zh-TW').maximize()}`, 1.5.toLocaleString(new Intl.Locale('de')), Intl.Collator.supportedLocalesOf(['tlh', 'DE-ch'])],
    () => ['ar-EG', 'en'].map(tag => new Intl.Locale(tag)).map(l => [l.getNumberingSystems?.() ?? l.numberingSystems, l.getWeekInfo?.() ?? l.weekInfo]),
    () => ['Iİ'.toLocaleLowerCase('tr'), 'iı'.toLocaleUpperCase(['tr-TR']), 'άλφα'.toLocaleUpperCase('el'), 'ß'.toLocaleUpperCase('de')],
    () => ['de', 'de-u-co-phonebk', 'sv'].map(locale => ['af', 'ä', 'ad', 'z', ''].sort((a, b) => a.localeCompare(b, locale))),
    () => ['é'.localeCompare('e\u0301', 'fr'), '9'.localeCompare('10', undefined, { numeric: true }), Intl.Collator('da-u-kn').resolvedOptions()],
    () => new (class extends Intl.NumberFormat {})('en', Object.create({ style: 'percent' })).format(1),
  ],
}

function outcome(run) {
  try {
    return JSON.stringify(run())
  } catch (error) {
    return error.name
  }
}

export default name => groups[name].map(outcome)
