// The same rule as in rowfile/csvwriter.go: spreadsheets trim spaces, and East Asian ones accept the full-width signs.
const FORMULA = /^[' ]*[=+\-@\t\r\n＝＋－＠]/

/** Puts an apostrophe before a text that a spreadsheet would evaluate. @param {string} text */
export const escapeFormula = (text) => (FORMULA.test(text) ? `'${text}` : text)

// It covers what the reader of imports takes for a number, with any decimal sign and separators, or for a boolean.
const SCALAR = /^(?:[-+−]?[.,]?\d[-+\d.,'’\se]*|true|false)$/i

/** Writes a text as a field of CSV. Quotes keep it from being read as null, a number or a boolean. @param {string} text */
export const textField = (text) => (/[",;\t\r\n]|^\s|\s$|^$/.test(text) || SCALAR.test(text) ? `"${text.replaceAll('"', '""')}"` : text)
