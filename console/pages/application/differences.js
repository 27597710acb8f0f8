// The texts that a deploy changed, as unified diffs.

import { h, replace } from '../../app/dom.js'
import { failure } from '../../app/states.js'
import { plural, short, visible } from '../../app/text.js'
import { actionBadge, code, itemList } from './sections.js'

/** @typedef {{action: string, section: string, name: string, member?: string, before: string, after: string, omitted?: boolean}} Difference */
/** @typedef {{oldStart: number, newStart: number, lines: string[]}} Hunk */

const openAtFirst = 5
const maxEdits = 1000 // the time of a comparison grows with the square of this
const maxRows = 3000
const maxLineLength = 2000

/** Lists the user's code first, and static files last because many are generated. @param {Difference[]} differences */
export function differenceList(differences) {
  const rank = (/** @type {Difference} */ one) => (one.section === 'sources' || one.member ? 0 : one.section === 'files' ? 2 : 1)
  return itemList(differences.toSorted((a, b) => rank(a) - rank(b)), (one, i) => {
    const body = h('div')
    const compare = () => comparison(one).then((content) => replace(body, content), (error) => replace(body, failure(error, compare)))
    const node = h('details', { class: 'application-difference' },
      h('summary', {}, actionBadge(one.action), ' ', one.section === 'sources' ? null : `${visible(one.section)}: `, code(one.name), one.member ? ` (${visible(one.member)})` : null), body)
    node.addEventListener('toggle', compare, { once: true })
    node.open = i < openAtFirst && one.section !== 'files'
    return node
  })
}

/** @param {Difference} difference */
async function comparison({ before, after, omitted }) {
  const note = (/** @type {string} */ text) => h('p', { class: 'muted' }, text)
  if (omitted) return note('The content is binary, or too large to show.')
  const [old, next] = [before, after].map((text) => text.replaceAll('\r\n', '\n').replace(/[^\n]$/, '$&\n'))
  if (old === next) return note(old ? 'Only the line endings differ.' : 'The file is empty.')
  const { structuredPatch } = await import('../../vendor/diff.js')
  const hunks = structuredPatch('', '', old, next, '', '', { context: 3, maxEditLength: maxEdits })?.hunks ?? [replacement(old, next)]
  const rows = hunks.flatMap(numbered)
  return [
    h('div', { class: 'application-diff' }, rows.slice(0, maxRows).map(({ sign, from, to, text, first }) => h({ '+': 'ins', '-': 'del' }[sign] ?? 'div', { class: first && 'application-hunk' },
      h('span', {}, from), h('span', {}, to), h('span', {}, sign), h('code', {}, visible(short(text, maxLineLength), { lines: true }))))),
    rows.length > maxRows ? note(`Not shown: ${plural(rows.length - maxRows, 'more line')}. selvedge deploys NUMBER --output json prints both texts.`) : null,
  ]
}

/** The hunk that replaces all lines. @param {string} old @param {string} next @returns {Hunk} */
function replacement(old, next) {
  const signed = (/** @type {string} */ text, /** @type {string} */ sign) => text.split('\n').slice(0, -1).map((line) => sign + line)
  return { oldStart: 1, newStart: 1, lines: [...signed(old, '-'), ...signed(next, '+')] }
}

/** Gives each line its numbers in the old and the new text. @param {Hunk} hunk */
function numbered({ oldStart, newStart, lines }) {
  return lines.map((line, i) => ({ sign: line[0], text: line.slice(1), first: i === 0, from: line[0] === '+' ? '' : oldStart++, to: line[0] === '-' ? '' : newStart++ }))
}
