// The template `auction` in a browser, at two locations of selvedge dev --app.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { binary, start, test, until } from './harness.mjs'

/** @typedef {import('playwright-core').Page} Page */

const folder = mkdtempSync(join(tmpdir(), 'selvedge-auction-'))
after(() => rmSync(folder, { recursive: true }))
const project = join(folder, 'auctions')
assert.doesNotMatch(execFileSync(binary, ['init', project, '--template', 'auction'], { encoding: 'utf8' }), /npm install/)
const { planet } = await start({ locations: 'fra,syd', args: ['--wan', 'none', '--app', project] })
const site = (at) => `http://auctions.localhost:${planet.port + at}/`
const password = 'correct horse'

/** @param {Page} page @param {string} name */
const press = (page, name) => page.getByRole('button', { name, exact: true }).click()

/** @param {Page} page @param {string} selector @param {string | RegExp} hasText */
const shows = (page, selector, hasText) => page.locator(selector, { hasText }).waitFor()

/** @param {Page} page @param {number} at the number of a location @param {string} email */
async function signUp(page, at, email) {
  await page.goto(`${site(at)}#sign-up`)
  await page.getByLabel('E-mail').fill(email)
  await press(page, 'Send me a link')
  const mail = await until(() => planet.out.find((line) => line.includes(`mail to ${email}`)), `a mail to ${email}`)
  await page.goto(site(at) + /#verify=\w+/.exec(mail)[0])
  await page.getByLabel('Password').fill(password)
  await press(page, 'Save and sign in')
  await shows(page, '.wallet', '1,000 credits')
}

/** @param {Page} page @param {number} amount */
async function bid(page, amount) {
  await page.getByLabel('Your bid').fill(String(amount))
  await press(page, 'Bid')
}

/** Runs in the page, and draws a sample's picture as a PNG file. */
async function drawPhoto() {
  const image = Object.assign(new Image(), { src: 'samples/radio.svg' })
  await image.decode()
  const canvas = Object.assign(document.createElement('canvas'), { width: 800, height: 600 })
  canvas.getContext('2d').drawImage(image, 0, 0)
  return canvas.toDataURL().split(',')[1]
}

test('two users sell, search and bid at two locations', async ({ page: ada, context, expect, axe, shot, narrow }) => {
  const bob = await context.newPage()
  await expect.page(bob)
  await bob.goto(site(1))
  await press(bob, 'Add sample lots')
  await shows(bob, '.card', 'Racing bicycle')
  await axe(bob)
  await shot(bob, 'auction-lots')

  await signUp(ada, 0, 'ada@example.test')
  await ada.getByRole('link', { name: 'Sell' }).click()
  await ada.getByLabel('Title').fill('<b>Zoë</b>’s wireless')
  await ada.getByLabel('Photo').setInputFiles({ name: 'photo.png', mimeType: 'image/png', buffer: Buffer.from(await ada.evaluate(drawPhoto), 'base64') })
  await ada.getByLabel('Duration').selectOption('1 hour')
  await shot(ada, 'auction-sell')
  await press(ada, 'Start the auction')
  await shows(ada, '.seller', 'Sold by you')
  const lot = ada.url().split('=')[1]

  await bob.getByLabel('Search').fill('zoe wirel')
  await shows(bob, 'h1', 'Results')
  await shows(bob, '.card:first-child', '<b>Zoë</b>’s wireless')
  await bob.waitForFunction(() => document.querySelector('img').naturalWidth === 560)

  await signUp(bob, 1, 'bob@example.test')
  await bob.getByRole('link', { name: 'wireless' }).click()
  await bid(bob, 2000)
  await shows(bob, 'output', 'not have enough')
  await bid(bob, 120)
  await shows(ada, '.price', '120 credits')
  await shows(bob, '.wallet', /880 credits\s+120 in bids/)
  assert.doesNotMatch(await ada.content(), /bob@/)

  // The tests of the project wait for the timer. Here an administrator closes the lot early.
  await planet.api('PUT', `/document/lots/${lot}/seal?wait=true`, {}, { fabric: 'auctions' })
  await planet.api('PATCH', `/document/lots/${lot}`, { closed: true }, { fabric: 'auctions' })
  await shows(bob, '.state', 'Won by you')
  await shows(ada, '.wallet', '1,120 credits')
  await ada.locator('.wallet').click()
  await shows(ada, '.card', 'Won by user')

  await Promise.all([ada.goto(`${site(0)}#lot=vase`), bob.goto(`${site(1)}#lot=vase`)])
  for (const [page, amount] of /** @type {[Page, number][]} */ ([[ada, 30], [bob, 45], [ada, 60]])) {
    await bid(page, amount)
    await Promise.all([ada, bob].map((each) => shows(each, '.lot .price', `${amount} credits`)))
  }
  await Promise.all([shows(ada, '.wallet', '1,060 credits'), shows(bob, '.wallet', '880 credits')])
  await axe(ada)
  await shot(ada, 'auction', { clip: { x: 0, y: 0, width: 1280, height: 580 } })

  await press(bob, 'Sign out')
  await bob.getByRole('link', { name: 'Sign in to bid' }).click()
  await bob.getByLabel('E-mail').fill('ada@example.test')
  await bob.getByLabel('Password').fill(password)
  await press(bob, 'Sign in')
  await shows(bob, '.wallet', '1,060 credits')
  await narrow(ada)
  await ada.emulateMedia({ colorScheme: 'dark' })
  await shot(ada, 'auction-phone')
})
