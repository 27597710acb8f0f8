// The sold-out concert: really sold at all locations at once, and nothing is left of it afterwards.

import assert from 'node:assert/strict'
import { launch, start, test, until } from './harness.mjs'

const { api } = await start({ locations: 10 })

const minutes = 60_000
// Drawing the traffic of a whole sale in software is costly. The short sales keep it, and so do pictures.
const reducedMotion = process.env.SHOTS ? 'no-preference' : 'reduce'
const cuts = async () => (await api('GET', '/mesh')).links.filter((one) => one.state === 'cut').length
const collections = async () => (await api('GET', '/collection')).result.map((one) => one.name).filter((name) => name.startsWith('concert'))
const cell = (page, name, location) => page.getByTestId(`planet-concert-${name}-${location}`)

async function begin(page) {
  await page.getByTestId('planet-hint-dismiss').click()
  await page.getByTestId('planet-concert-open').click()
  await page.getByTestId('planet-concert-start').click()
}

async function numbers(page, name) {
  const all = await page.locator(`[data-testid^="planet-concert-${name}-"]`).allTextContents()
  return all.map((text) => Number(text.replace(',', '')))
}

const sum = (all) => all.reduce((a, b) => a + b, 0)

test('ten locations sell exactly 1,000 seats, one of them cut off for a while', { reducedMotion, timeout: 5 * minutes }, async ({ page, open, axe, shot }) => {
  await open()
  await begin(page)
  const verdict = page.getByTestId('planet-concert-verdict')
  await verdict.getByText('cannot ask the others').waitFor({ timeout: 2 * minutes })
  assert.equal(await cuts(), 18)
  const before = Number(await cell(page, 'sold', 'syd').textContent())
  await until(async () => Number(await cell(page, 'sold', 'syd').textContent()) > before, 'Sydney sells on while it is cut off')
  await shot(page, 'planet-concert')
  await axe()
  await verdict.getByText('Exactly 1,000 seats are sold').waitFor({ timeout: 3 * minutes })
  const sold = await numbers(page, 'sold')
  assert.deepEqual([sold.length, sum(sold)], [10, 1000])
  assert.ok(sum(await numbers(page, 'refused')) >= 30, 'each location turned the last buyers away')
  assert.equal(await cuts(), 0)
  for (const at of [0, 1, 9]) assert.equal((await api('GET', '/document/concert/tonight', undefined, { at })).seats, 0)
  await axe()
  await page.getByTestId('planet-concert-clean').click()
  await page.getByTestId('planet-concert').waitFor({ state: 'detached' })
  assert.deepEqual(await collections(), [])
  await page.getByTestId('planet-row-fra').waitFor()
})

test('who leaves in the middle leaves no cut and no collection', { timeout: 3 * minutes }, async ({ page, open }) => {
  await api('POST', '/collection', { name: 'concert' })
  await open()
  await begin(page)
  await page.getByTestId('planet-concert-verdict').getByText('cannot ask the others').waitFor({ timeout: 2 * minutes })
  assert.deepEqual(await collections(), ['concert', 'concert-2'])
  await page.getByRole('link', { name: 'Data' }).click()
  await page.getByTestId('toast').getByText('its links are healed').waitFor()
  await until(async () => (await cuts()) === 0, 'the links heal')
  await until(async () => (await collections()).join() === 'concert', 'the collection of the demonstration is gone, that of the user is there')
})

test('a sale that fails says so and cleans up', { timeout: 2 * minutes }, async ({ page, open, axe }) => {
  await page.route('**/_api/cursor', (route) => route.fulfill({ status: 500, headers: { 'Access-Control-Allow-Origin': '*' }, json: { error: true, errorNum: 4, errorCode: 'internal', errorMessage: 'the disk is on fire' } }))
  await open('planet?story=concert')
  await page.getByTestId('planet-concert-start').click()
  await page.getByTestId('planet-concert-error').getByText('The sale was stopped. the disk is on fire').waitFor()
  await axe()
  await until(async () => !(await collections()).includes('concert-2'), 'the collection is gone')
  await page.unroute('**/_api/cursor')
  await page.getByTestId('planet-concert-again').click()
  await page.getByTestId('planet-concert-start').waitFor()
})

test('three locations are enough, in the dark and on a narrow screen', { colorScheme: 'dark', viewport: { width: 390, height: 780 }, reducedMotion, timeout: 5 * minutes }, async ({ page, axe, shot, planet }) => {
  const small = await launch({ locations: 3 })
  try {
    await page.goto(`${small.url()}/console/planet#apikey=${planet.key}`)
    await page.getByTestId('planet-location-syd').waitFor()
    await begin(page)
    await page.getByTestId('planet-concert-verdict').getByText('Exactly 1,000 seats are sold').waitFor({ timeout: 4 * minutes })
    assert.equal(sum(await numbers(page, 'sold')), 1000)
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth && (document.querySelector('main')?.scrollWidth ?? 0) <= innerWidth), true, 'nothing is wider than the screen')
    await axe()
    await shot(page, 'planet-concert-narrow')
  } finally {
    await small.close()
  }
})
