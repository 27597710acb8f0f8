// The accessibility scan of a page.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'

const source = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

/**
 * Loads axe once for each document. Through DevTools the script passes the page's content security policy, and the
 * renderer finds it in its compilation cache.
 * @param {import('playwright-core').Page} page
 */
async function load(page) {
  if (await page.evaluate(() => 'axe' in window)) return
  const session = await page.context().newCDPSession(page)
  const { exceptionDetails } = await session.send('Runtime.evaluate', { expression: `${source};undefined` })
  await session.detach()
  assert.equal(exceptionDetails, undefined, 'axe could not be loaded')
}

/** Runs in the page. A finding has the impact of its rule, so the rules of lower impact need not run. Selectors need a pass over the whole document. */
async function scan() {
  const { axe, selvedgeTestTransparency: transparency = {} } = /** @type {any} */ (window)
  const lesser = axe._audit.rules.filter((rule) => rule.impact === 'minor' || rule.impact === 'moderate')
  const rules = Object.fromEntries(lesser.map((rule) => [rule.id, { enabled: false }]))
  transparency.disabled = true // see skipPixels in tabs.mjs
  if (getComputedStyle(document.documentElement).opacity !== '1') throw new Error('the page is transparent, so axe would not check its contrast')
  const { violations } = await axe.run(document, { resultTypes: ['violations'], rules, selectors: false })
  transparency.disabled = false
  return violations.filter((one) => one.impact === 'serious' || one.impact === 'critical')
    .map((one) => ({ id: one.id, help: one.help, nodes: one.nodes.slice(0, 5).map((node) => `${node.html}: ${node.failureSummary}`) }))
}

/**
 * Fails when axe finds a serious or critical violation.
 * @param {import('playwright-core').Page} page
 */
export async function axe(page) {
  await load(page)
  assert.deepEqual(await page.evaluate(scan), [], 'axe found what keeps people out')
}
