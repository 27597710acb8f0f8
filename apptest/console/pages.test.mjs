// Every page in both themes and on both sizes: axe finds nothing serious, nothing sticks out at the side, and nothing moves for
// people who ask for less motion. And the way of a new user from the first page to the first result.

import assert from 'node:assert/strict'
import { test as unit } from 'node:test'
import { arcPoints } from '../../console/pages/planet/arc.js'
import { joined } from '../../console/pages/planet/history.js'
import { start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'fra,syd,wdc' })
await api('POST', '/collection', { name: 'orders', crdt: { pieces: { type: 'counter' } } })
await api('POST', '/document/orders', Array.from({ length: 60 }, (_, i) => ({ _key: `o${i}`, customer: ['ada', 'grace', 'alan'][i % 3], total: i * 3, pieces: 1 })))
await api('POST', '/collection', { name: 'climate', timeseries: { time: 'at', values: ['celsius'] } })
await api('POST', '/document/climate', [1, 2, 3].map((n) => ({ at: 1.7e12 + n * 60_000, celsius: n })))
await api('POST', '/graph', { name: 'follows', edgeDefinitions: [{ collection: 'after', from: ['orders'], to: ['orders'] }] })
await api('POST', '/document/after', [1, 2, 3].map((n) => ({ _from: 'orders/o0', _to: `orders/o${n}` })))
await api('POST', '/restql', { query: { name: 'all-orders', value: 'FOR o IN orders RETURN o' } })
await api('POST', '/streams/events')
await api('POST', '/streams/events/messages', [{ value: { a: 1 } }, { value: 'two', key: 'k' }])
await api('PUT', '/streams/events/subscriptions/mail', { after: 'earliest', attempts: 3 })

// [address, what is there when the page stands]
const pages = [
  ['planet', 'planet-row-fra'], ['planet?location=syd', 'planet-vector'], ['planet?link=fra,syd', 'planet-link-figures'],
  ['data', 'data-overview'], ['data?tab=streams', 'data-streams'], ['data/events', 'data-messages'], ['data/events?tab=subscriptions', 'data-subscriptions'], ['data?tab=fabrics', 'data-fabrics'], ['data?tab=conflicts', 'data-conflicts'],
  ['data/orders', 'data-table'], ['data/orders/o1', 'data-marked'], ['data/orders?tab=indexes', 'data-indexes'], ['data/orders?tab=merging', 'data-declarations'],
  ['data/orders?tab=import', 'data-import'], ['data/orders?tab=export', 'data-export'], ['data/orders?tab=settings', 'data-facts'], ['data/climate', 'data-points-chart'],
  ['graph?graph=follows', 'graph-remove'], ['query', 'query-ask'], ['query/running', 'query-running-list'], ['query/slow', 'query-slow-list'], ['query/saved', 'query-saved'],
  ['access', 'system-users'], ['access/roles', 'access-role-read'], ['system', 'system-health'], ['system/metrics', 'system-span'], ['system/events', 'system-events'], ['system/limits', 'system-limits'], ['system/backup', 'system-backup-path'], ['system/about', 'system-licences'],
]

// The tests of the single pages look at them light and wide.
for (const { colorScheme, size, viewport } of /** @type {const} */ ([
  { colorScheme: 'dark', size: 'wide', viewport: { width: 1440, height: 900 } }, { colorScheme: 'light', size: 'narrow', viewport: { width: 390, height: 844 } },
])) {
  test(`every page keeps nobody out, ${colorScheme} and ${size}`, { colorScheme, viewport, reducedMotion: 'reduce', timeout: 300_000 }, async ({ page, open, axe }) => {
    for (const [address, there] of pages) {
      await open(address)
      await page.getByTestId(there).first().waitFor()
      await axe().catch((error) => { throw new Error(`${address}: ${error.message}`, { cause: error }) })
      const over = await page.evaluate(() => { const main = document.querySelector('main'); return main.scrollWidth - main.clientWidth })
      assert.ok(over <= 0, `${address} is ${over} pixels too wide`)
      const moving = await page.evaluate(() => document.getAnimations().filter((one) => one.playState === 'running' && Number(one.effect.getTiming().duration) > 1).length)
      assert.equal(moving, 0, `${address} moves`)
    }
  })
}

test('the first page says what Selvedge is and what is in it; a result over own data takes two clicks', async ({ page, open }) => {
  await open()
  await page.getByRole('heading', { name: 'One database, readable and writable at every location' }).waitFor()
  await page.getByTestId('planet-hint-data').getByRole('link', { name: 'orders' }).waitFor()
  await page.getByTestId('planet-location-fra').waitFor()
  const [map, ...others] = await Promise.all(['.planet-figure', '.planet-head', '.planet-hint', '.planet-side'].map((one) => page.locator(one).boundingBox()))
  assert.ok(others.every(({ x, y, height }) => y + height <= map.y + 1 || x >= map.x + map.width - 1), 'nothing covers the map')
  const grown = await page.getByTestId('planet-heal-all').evaluate((heal) => {
    const card = /** @type {HTMLElement} */ (document.querySelector('.planet-head'))
    const before = card.offsetHeight
    heal.hidden = false
    return card.offsetHeight - before
  })
  assert.equal(grown, 0, 'a button that comes when a link is cut does not move the map')
  await page.evaluate(() => {
    globalThis.clicks = 0
    addEventListener('click', (event) => { globalThis.clicks += Number(event.isTrusted) }, { capture: true })
  })
  await page.getByTestId('planet-hint-query').click()
  await page.getByTestId('query-ask').filter({ hasText: 'Count orders by \u201ccustomer\u201d' }).click()
  await page.getByTestId('query-table').getByText('grace').waitFor()
  assert.equal(await page.evaluate(() => globalThis.clicks), 2)
})

test('a collection opens as a table, also when its documents have places', async ({ page, open }) => {
  await api('POST', '/collection', { name: 'shops' })
  await api('POST', '/document/shops', [{ name: 'Main Street', latitude: 50, longitude: 8 }, { name: 'Harbour', latitude: 53, longitude: 10 }])
  await open('query')
  await page.getByTestId('query-card-shops').click()
  await page.getByTestId('query-table').getByText('Harbour').waitFor()
  await api('DELETE', '/collection/shops')
})

test('a location that is cut off says so on every page', async ({ page, open }) => {
  const ways = ['syd', 'wdc'].flatMap((other) => [`fra/${other}`, `${other}/fra`])
  await open('data')
  await page.getByTestId('data-overview').waitFor()
  const badge = page.getByTestId('location-alone')
  assert.equal(await badge.isVisible(), false)
  try {
    for (const way of ways) await api('PUT', `/mesh/links/${way}`, { state: 'cut' })
    await badge.waitFor()
    await badge.evaluate((node) => {
      globalThis.gone = 0
      new MutationObserver(() => { globalThis.gone += Number(node.hidden) }).observe(node, { attributes: true })
    })
    await Promise.all([page.waitForResponse('**/database/user'), page.getByTestId('fabric-picker').focus()])
    await page.evaluate(() => new Promise((done) => { requestAnimationFrame(() => requestAnimationFrame(done)) }))
    assert.equal(await page.evaluate(() => globalThis.gone), 0, 'it stays while the fabrics are asked for')
  } finally {
    await api('DELETE', '/mesh/links')
  }
  await badge.waitFor({ state: 'hidden' })
})

test('messages cover no button of the page', async ({ page, open }) => {
  await open('graph?graph=follows')
  await page.getByTestId('graph-remove').waitFor()
  await page.evaluate(async (address) => {
    const { toast } = await import(address)
    for (let n = 0; n < 3; n++) toast('bad', 'A message that is long enough to need more than one line on any screen, so that it is as high as messages are.')
  }, '/console/app/toast.js')
  const covered = () => page.evaluate(() => [...document.querySelectorAll('main button')].filter((one) => {
    const { left, top, width, height } = one.getBoundingClientRect()
    return width > 0 && document.elementFromPoint(left + width / 2, top + height / 2)?.closest('.toasts')
  }).map((one) => one.textContent))
  assert.deepEqual(await covered(), [])
})

unit('an arc over the edge of the map reaches both edges', () => {
  const flat = (longitude, latitude) => [((longitude % 360) + 540) % 360 - 180, latitude]
  const points = arcPoints({ longitude: 140, latitude: 36 }, { longitude: -77, latitude: 39 }, flat, 33, 180)
  const xs = Array.from({ length: 33 }, (_, i) => points[2 * i])
  const tear = xs.findIndex(Number.isNaN)
  assert.ok(tear > 0 && xs.filter(Number.isNaN).length === 1)
  assert.deepEqual([xs[tear - 1], xs[tear + 1]].map((x) => Math.round(x)), [180, -180])
  assert.deepEqual([xs[0], xs[32]], [140, -77])
  const inside = arcPoints({ longitude: 8, latitude: 50 }, { longitude: -77, latitude: 39 }, flat, 33, 180)
  assert.equal(inside.some(Number.isNaN), false)
})

unit('figures that a location kept stand where a page saw nothing', () => {
  const kept = [[0, 10, 20, 30, 40], [1, 1, 1, null, 1]]
  assert.deepEqual(joined(kept, [[18, 19], [5, 6]]), [[0, 10, 18, 19, 30, 40], [1, 1, 5, 6, null, 1]])
  assert.deepEqual(joined(kept, [[], []]), kept)
  assert.deepEqual(joined(kept, [[618, 619], [5, 6]], 19), [[20, 30, 40, 618, 619], [1, null, 1, 5, 6]], 'what is too old goes')
})

test('what is seen of the links names where they go on', async ({ page, open }) => {
  await open()
  await until(async () => (await page.locator('.planet-onward:not([display=none])').allTextContents()).sort().join() === 'syd,wdc', 'the link from wdc to syd goes over the edge')
})

test('the columns begin with the title, and leave out embeddings', async ({ page, open }) => {
  await api('POST', '/collection', { name: 'lots' })
  const lot = { about: 'Old. '.repeat(30), address: { city: 'Oslo' }, embedding: Array(32).fill(-0.25), price: 5, title: 'Oak table' }
  await api('POST', '/document/lots', [{ _key: 'a', ...lot }, lot])
  await api('PUT', '/files/lots/a/note.txt', 'text')
  await open('data/lots')
  await page.getByText('Columns (4 of 6)').waitFor()
  assert.deepEqual(await page.getByRole('columnheader').allTextContents(), ['Key', 'title', 'price', 'about', 'address'])
})
