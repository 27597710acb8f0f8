// Placed collections from the console of an outsider: Sydney serves the pages, and only Frankfurt is a member of eu.

import assert from 'node:assert/strict'
import { start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'syd,fra' })

test('a regional document is written, located and queried, and its key reaches no outsider', async ({ page, url, open, axe }) => {
  await until(async () => !(await api('POST', '/regions', { name: 'eu', locations: ['fra'] }, { fail: false })).error, 'all locations support regions')
  await until(async () => !(await api('GET', '/mesh', undefined, { at: 1, headers: { 'Selvedge-Region': 'eu' }, fail: false })).error, 'the member runs the region')
  const sent = []
  page.on('request', (request) => sent.push(`${request.url().split('#')[0]} ${request.postData()}`))
  const id = (name) => page.getByTestId(name)

  await open('data')
  await id('data-create').click()
  await id('data-create-name').fill('customers')
  await id('data-placement').selectOption('by')
  await id('data-placement-field').fill('region')
  await id('data-create-dialog-do').click()
  await id('region-note').getByText('placed by region. Requests go to the member fra.').waitFor()
  await id('data-insert').click()
  await id('data-insert-key').fill('anabel')
  await id('data-insert-text').getByText('"eu"').waitFor()
  await id('data-insert-dialog-do').click()
  await id('data-stored').waitFor()
  await page.reload()
  await id('data-stored').getByText('Stored in region eu, at fra.').waitFor()
  await axe()

  await id('data-stored').getByRole('link').click()
  await id('planet-regions-answer').getByText('Stored in region eu, at fra.').waitFor()
  await id('planet-rings').locator('[data-name=fra]').waitFor()
  assert.equal(await id('planet-rings').locator('circle').count(), 1, 'the outsider has no ring')
  await axe()
  await id('planet-regions-key').fill('customers/us:anabel')
  await id('planet-regions-answer').getByText('no region of customers').waitFor()

  await open('query?text=FOR c IN customers RETURN c._key')
  await id('query-run').click()
  await id('query-error').getByText('under Region at the top').waitFor()
  await id('region-choice').selectOption('eu')
  await id('region-note').getByText('the member fra').waitFor()
  await id('query-run').click()
  await id('page-query').getByText('eu:anabel').first().waitFor()

  const withKey = sent.filter((request) => request.includes('anabel'))
  assert.ok(withKey.length > 0, 'the member was asked')
  assert.deepEqual(withKey.filter((request) => request.startsWith(url)), [])
})

test('the pages cover all shards, and name a region that its policy hides', async ({ page, open }) => {
  await api('POST', '/collection', { name: 'visits', events: true, placement: { shardBy: '_key', shards: 2 } })
  await api('PUT', '/functions/greet', { code: 'export default () => { console.log("welcome"); throw new Error("no ink") }', attempts: 1, stream: 'visits:events' })
  await api('POST', '/document/visits', { _key: 'first', note: 'early' })
  await open('data/visits')
  await page.getByTestId('region-note').getByText('2 shards').waitFor()
  await page.getByText(':first').first().waitFor()
  let round = 0
  await until(async () => {
    await api('PATCH', '/document/visits/first', { note: `later ${round++}` })
    return await page.getByText(/later \d/).count() > 0
  }, 'the feed is open and shows a change')
  await open('data/visits:events')
  await page.getByText(':first').first().waitFor()
  await open('compute/functions/greet?tab=log')
  await page.getByTestId('compute-log').getByText('welcome').first().waitFor()
  await page.getByText('leave out eu (at fra)').waitFor()
  await open('application?tab=log')
  await page.getByTestId('compute-log').getByText('welcome').first().waitFor()
  await open('data/greet-faults')
  await page.getByTestId('data-messages').getByText(':first').first().waitFor()
})

test('a truncation in a region leaves the others alone', async ({ page, open }) => {
  const places = { au: 0, de: 1 }
  for (const [name, at] of Object.entries(places)) {
    await until(async () => !(await api('POST', '/regions', { name, locations: [['syd', 'fra'][at]] }, { fail: false })).error, `${name} is created`)
  }
  await until(async () => !(await api('POST', '/collection', { name: 'parcels', placement: { by: 'region' } }, { fail: false })).error, 'the collection is created')
  for (const [region, at] of Object.entries(places)) {
    await until(async () => !(await api('POST', '/document/parcels?overwrite=true', { _key: 'a', region }, { at, fail: false })).error, `${region} takes rows`)
  }
  const counted = async (region) => (await api('GET', '/collection/parcels/count', undefined, { at: places[region], headers: { 'Selvedge-Region': region } })).count
  await open('data/parcels')
  await page.getByTestId('region-choice').selectOption('au')
  await page.getByText('au:a').first().waitFor()
  await page.getByTestId('data-truncate').click()
  await page.getByTestId('data-truncate-dialog').getByText('in region au').waitFor()
  await page.getByTestId('data-truncate-dialog-typed').fill('parcels')
  await page.getByTestId('data-truncate-dialog-do').click()
  await page.getByTestId('toast').getByText('parcels is empty').waitFor()
  assert.deepEqual([await counted('au'), await counted('de')], [0, 1])
})
