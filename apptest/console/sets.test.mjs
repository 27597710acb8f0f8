// A location of several replica sets: the System page shows them, and no other page does.

import assert from 'node:assert/strict'
import { start, test } from './harness.mjs'

const { api } = await start({ locations: 'fra,syd', password: 'known to the test', args: ['--sets', '2', '--wan', 'none'] })
await api('POST', '/database', { name: 'shop' })
await api('POST', '/collection', { name: 'orders', placement: { shardBy: '_key', shards: 4 } }, { fabric: 'shop' })

/** @typedef {import('playwright-core').Page} Page */

/** @param {Page} page @param {string} name */
const region = (page, name) => page.getByRole('region', { name, exact: true })

/** @param {Page} page @param {string} url @param {string} path */
async function signIn(page, url, path) {
  await page.goto(`${url}/console/${path}#apikey=demo.root.secret`)
  await page.getByTestId(`page-${path.split('?')[0]}`).waitFor()
}

/** Returns 16 sets with 1,024 scopes, in states that a planet does not keep for long. */
function manySets() {
  const GiB = 2 ** 30
  /** @type {import('../../console/pages/system/setcard.js').ReplicaSet[]} */
  const sets = [...'abcdefghijklmnop'].map((name, n) => ({
    name, state: name === 'p' ? 'down' : 'up', draining: name === 'b', detail: name === 'b' ? 'no set has room' : '',
    diskBytes: 4000 * GiB, freeBytes: (400 + 100 * n) * GiB, busy: 0.25,
    machines: ['owner', 'follower', 'follower'].map((state, i) => ({ name: `selvedge-${name}-${i}`, state: name === 'p' ? 'down' : state })),
    scopes: Array.from({ length: 64 }, (_, i) => ({ tenant: i % 8 < 4 ? 'acme' : 'demo', fabric: `shop${i >> 3}.s${4 * n + i % 4}of64`, bytes: (i + 1) * GiB, passive: false })),
  }))
  sets[0].scopes[3].move = { to: 'c', copiedBytes: GiB, waitsFor: 'open transactions' }
  Object.assign(sets[1].scopes[63], { fabric: 'long'.repeat(16), moveError: 'the target has no room' })
  return sets
}

test('other pages show locations and no sets', async ({ page, url, open }) => {
  // Only the event of a move names a set.
  const assertNoSets = async () => assert.doesNotMatch(await page.locator('body').innerText(), /(fra|syd)\.[ab]\b|\bset [ab]\b(?! serves)|replica set/i)
  await signIn(page, url, 'planet?fabric=shop')
  await page.getByText('2 locations in step').first().waitFor()
  await assertNoSets()
  await open('planet?location=fra')
  await page.getByTestId('planet-machines').getByText('2', { exact: true }).waitFor()
  await assertNoSets()
  for (const [path, text] of [['data?fabric=shop', 'orders'], ['data?tab=fabrics', 'shop']]) {
    await open(path)
    await page.getByTestId('page-data').getByText(text).first().waitFor()
    await assertNoSets()
  }
})

test('the sets show their scopes, and follow moves and a drain', async ({ page, planet, axe, shot }) => {
  await signIn(page, planet.url(2), 'system?fabric=shop') // set b of fra
  const [a, b] = [region(page, 'Set a'), region(page, 'Set b')]
  await page.getByText('2 sets, all up').waitFor()
  assert.deepEqual(await page.getByTestId('system-peers').getByRole('rowheader').allTextContents(), ['syd'])
  assert.equal(await page.getByTestId('system-location').locator('option').count(), 2)
  assert.equal(await b.getByRole('meter').count(), 2)
  await b.getByText('owner').waitFor()
  await b.getByText(/passive cop/).click()
  await b.getByText('_system').waitFor()
  const shop = a.locator('summary', { hasText: 'shop' })
  await shop.click()
  await axe()
  await shot(page, 'system-sets')
  // A drain alone moves nothing on a host whose disk is four fifths full.
  const { result } = await api('GET', '/sets')
  for (const { fabric, passive } of result[1].scopes) if (!passive) await api('POST', '/sets/a/fabrics', { fabric, force: true })
  await api('POST', '/sets/b/drain')
  await b.getByText('draining').waitFor()
  await b.getByText('0 scopes').waitFor()
  await a.getByText(/^shop\.s\dof4$/).nth(3).waitFor()
  assert.ok(await shop.evaluate((node) => node === document.activeElement), 'updates keep the focus')
  await page.getByTestId('system-location').selectOption('syd')
  await b.locator('summary', { hasText: 'shop' }).waitFor()
})

test('16 sets with moves and a failure fit a narrow screen', { colorScheme: 'dark' }, async ({ page, url, axe, shot, narrow }) => {
  await page.route('**/_api/sets', (route) => route.fulfill({ json: { result: manySets() } }))
  await page.route('**/mesh/self', (route) => route.fulfill({ status: 503, json: { error: true, errorMessage: 'set p does not answer' } }))
  await signIn(page, url, 'system')
  await page.getByText('16 sets, 1 down').waitFor()
  const headings = region(page, 'Replica sets').getByRole('heading', { level: 3 })
  assert.deepEqual((await headings.allTextContents()).slice(0, 3), ['Moves', 'Set p', 'Set a'])
  await region(page, 'Set p').getByText('Requests for its scopes fail').waitFor()
  await region(page, 'Set b').getByText('no set has room').waitFor()
  assert.deepEqual(await region(page, 'Set a').locator('bdi:visible').allTextContents(),
    ['Disk', 'Processor', '64 scopes', 'demo/shop7', 'acme/shop7', 'demo/shop6', 'acme/shop6', 'demo/shop5', 'acme/shop5', '10 more fabrics'])
  assert.equal(await page.getByRole('progressbar', { name: 'acme/shop0.s3of64 from a to c' }).evaluate((bar) => bar.position), 0.25)
  assert.match(await region(page, 'Moves').innerText(), /open transactions.*the target has no room/s)
  await shot(page, 'system-sets-many')
  await narrow()
  assert.ok(await region(page, 'Replica sets').evaluate((node) => node.scrollWidth <= node.clientWidth && node.clientWidth < innerWidth))
  const search = page.getByRole('searchbox', { name: 'Find a fabric' })
  await search.fill('nowhere')
  await page.getByText('No scope found').waitFor()
  await search.fill(' Shop0.s3of ')
  assert.deepEqual(await headings.allTextContents(), ['Moves', 'Set a'])
  await axe()
  await shot(page, 'system-sets-narrow')
})

test('another user sees machines and no sets', async ({ page, url }) => {
  await api('POST', '/user', { user: 'ada', passwd: 'a long password' })
  await api('PUT', '/user/ada/database/_system', { grant: 'ro' })
  const asked = []
  page.on('request', (request) => asked.push(request.url().split('/').pop()))
  await page.goto(`${url}/console/system`)
  await page.getByTestId('signin-user').fill('ada')
  await page.getByTestId('signin-password').fill('a long password')
  await page.getByTestId('signin-submit').click()
  await page.getByTestId('system-machines').waitFor()
  assert.ok(!asked.includes('sets'))
  assert.doesNotMatch(await page.getByTestId('page-system').innerText(), /\bsets?\b/i)
})
