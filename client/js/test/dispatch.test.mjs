// The template `dispatch` behaves alike with plain, sharded and placed collections, and works without a network.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach } from 'node:test'
import { long, start, test, until } from '../../../apptest/console/harness.mjs'
import { editFile, initProject, order, placeOrder, signIn } from '../../../apptest/console/projects.mjs'
import { openTab } from '../../../apptest/console/tabs.mjs'
import { connect } from '../dist/index.js'
import { binary, line } from './surroundings.mjs'

const placed = '    placement: {by: region}\n'
const layouts = {
  plain: { placement: '', key: /^[^:]+$/ },
  sharded: { placement: '    placement: {shardBy: team, shards: 4}\n', key: /^s\dof4:/ },
  placed: { placement: placed, key: /^(eu|us):/ },
}
const [fra, nyc] = [0, 1]
const declaredMigration = '{name: 001-quantity, runIn: regions}'
const webhookKey = 'a key that the test knows'

const folder = mkdtempSync(join(tmpdir(), 'selvedge-dispatch-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
const users = mkdtempSync(join(folder, 'users-'))
writeFileSync(join(users, 'selvedge.yaml'), 'testUsers: {Kim: {}, Lee: {}, Max: {}}')
const { planet } = await start({ locations: 'fra,nyc', args: ['--app', users] })
const selvedge = (...args) => execFileSync(binary, args, { cwd: folder, env: { ...process.env, SELVEDGE_URL: planet.url(fra), SELVEDGE_API_KEY: planet.key } })
const editManifest = (fabric, from, to) => editFile(join(folder, fabric, 'selvedge.yaml'), from, to)

const devices = []
afterEach(() => Promise.all(devices.splice(0).map((tab) => tab.close(false))))

// openDevice returns a page with its own storage and network. Tabs of one device share the sign-in.
async function openDevice(browser, expect) {
  const tab = await openTab(browser, planet.url(), { timezoneId: 'UTC' })
  devices.push(tab)
  tab.ownContext().setDefaultTimeout(long)
  await expect.page(tab.page)
  return tab.page
}

async function joinTeam(page, site, { name, city = 'Berlin', invitation = '' }) {
  await until(async () => (await fetch(site)).ok, 'the page')
  await page.goto(`http://${site.split('/').at(-2)}.localhost:${new URL(site).port}/`)
  await signIn(page, name)
  await page.getByLabel('City').selectOption(city)
  await page.getByLabel('Or an invitation').fill(invitation)
  await page.getByRole('button', { name: 'Start' }).click()
  return page.locator('#invitation:not(:empty)').textContent()
}

// deliverWithPhoto draws a photo, whose width identifies it.
async function deliverWithPhoto(page, text, width) {
  const url = await page.evaluate((width) => {
    const canvas = Object.assign(document.createElement('canvas'), { width, height: 60 })
    Object.assign(canvas.getContext('2d'), { fillStyle: 'lightsteelblue' }).fillRect(0, 0, width, 60)
    Object.assign(canvas.getContext('2d'), { fillStyle: 'peru' }).fillRect(20, 20, 40, 32)
    return canvas.toDataURL()
  }, width)
  await order(page, text).getByLabel('With photo').setInputFiles({ name: 'parcel.png', mimeType: 'image/png', buffer: Buffer.from(url.split(',')[1], 'base64') })
}

const photoWidth = (image) => until(() => image.evaluate((node) => node.naturalWidth), 'the photo')

// confirmPayment calls the webhook as a payment service does: with none of Selvedge's headers.
function confirmPayment(fabric, at, key, secret = webhookKey) {
  const body = JSON.stringify({ order: key })
  const headers = { 'X-Signature': createHmac('sha256', secret).update(body).digest('hex') }
  return fetch(`${planet.url(at)}/_tenant/demo/_fabric/${fabric}/_api/web/paymentWebhook`, { method: 'POST', body, headers })
}

for (const [fabric, layout] of Object.entries(layouts)) {
  test(`deliveries with ${fabric} collections`, async ({ page: kim, browser, expect, axe, shot }) => {
    const api = (method, path, body) => planet.api(method, path, body, { fabric, at: fra })
    const site = (at) => `${planet.url(at)}/_site/demo/${fabric}/`
    initProject(join(folder, fabric), 'dispatch')
    if (fabric === 'placed') { // released pages read the path, and must still reach other regions from the site's own origin
      editFile(join(folder, fabric, 'web/team.ts'), 'connect(urls, { tenant, fabric,', "connect(location.origin, { fabric: location.pathname.split('/')[3],")
    }
    editManifest(fabric, placed, layout.placement)
    editManifest(fabric, 'webhook-key: {generate: true}', `webhook-key: {default: ${webhookKey}}`)
    const migrationFile = join(folder, fabric, 'migrations/001-quantity.c8ql')
    const migration = readFileSync(migrationFile)
    rmSync(migrationFile) // it comes with the second apply, when there are orders
    editManifest(fabric, `migrations:\n  - ${declaredMigration}`, 'migrations: []')
    selvedge('apply', fabric)

    // Lee and Max use a location outside their team's region.
    const [lee, max] = [await openDevice(browser, expect), await openDevice(browser, expect)]
    const invitation = await joinTeam(kim, site(fra), { name: 'Kim' })
    await until(async () => (await planet.api('GET', '/collection/teams/count', undefined, { fabric, at: nyc, fail: false })).count === 1, 'the team at nyc')
    await joinTeam(lee, site(nyc), { name: 'Lee', invitation })
    await joinTeam(max, site(fra), { name: 'Max', city: 'Boston' })

    await placeOrder(lee, 'Tulips', 'Torstraße 1')
    await placeOrder(max, 'Tulips', '<b>Elm Street</b> 5')
    await api('PATCH', '/document/products/flowers', { title: 'Red tulips' })
    for (const page of [kim, lee, max]) await order(page, '2 × Red tulips').waitFor()

    await kim.locator('#map').click({ position: { x: 90, y: 120 } })
    await max.locator('#map').press('ArrowUp')
    for (const left of [60, 70]) {
      await lee.locator('#map').press('ArrowRight')
      await kim.locator(`#map span[style*="left: ${left}%"]`, { hasText: 'Lee' }).waitFor()
    }
    await lee.locator('#map span', { hasText: 'Kim' }).waitFor()
    await max.locator('#map span', { hasText: 'Max' }).waitFor()

    const { result: [berlin, boston] } = await api('POST', '/cursor', { query: 'FOR t IN teams SORT t.city RETURN t._key' })
    const keys = {}
    for (const [region, team, outsider] of [['eu', berlin, nyc], ['us', boston, fra]]) {
      const { _key } = await api('POST', '/document/orders', { region, team, product: 'soup', cents: 780, address: 'Market 3', state: 'unpaid', at: Date.now() - 600_000 })
      assert.match(keys[region] = _key, layout.key)
      assert.equal((await confirmPayment(fabric, outsider, _key, 'a guess')).status, 401)
      const reply = await until(() => confirmPayment(fabric, outsider, _key).then((one) => one.status !== 503 && one), 'the order')
      assert.deepEqual([reply.status, reply.redirected], [204, fabric === 'placed' && region === 'eu'])
    }
    for (const [page, otherTeams] of [[lee, 'elm'], [max, 'Torstraße']]) {
      await order(page, '? × Lentil soup', /(?<!un)paid/).waitFor()
      await page.getByRole('searchbox').fill(otherTeams)
      await page.getByText('No order matches.').waitFor()
      await page.getByRole('searchbox').fill('markte,')
      await order(page, 'Lentil soup', 'Market 3').waitFor()
      assert.equal(await order(page).count(), 1)
      await page.getByRole('searchbox').clear()
      await deliverWithPhoto(page, 'Red tulips', 80)
      assert.equal(await photoWidth(order(page, 'Red tulips').locator('img[src^=http]')), 80)
      await order(page, 'Red tulips', 'delivered').waitFor()
    }

    writeFileSync(migrationFile, migration)
    editManifest(fabric, 'migrations: []', `migrations: [${declaredMigration}]`)
    editManifest(fabric, '0 3 * * *', '@every 1s')
    selvedge('apply', fabric)
    for (const [page, couriers] of [[kim, 2], [lee, 2], [max, 1]]) {
      await order(page, '1 × Lentil soup', 'Market 3').waitFor()
      await order(page, '2 × Red tulips', 'forgotten').waitFor()
      assert.deepEqual([await order(page).count(), await page.locator('#map span').count(), await page.getByRole('status').textContent()], [2, couriers, ''])
      assert.equal(await page.getByRole('alert').count(), 0)
      await page.locator('#backlog', { hasText: 'Waiting for a courier: 1,' }).waitFor()
    }
    await axe(kim)
    await shot(kim, 'dispatch')

    const body = new URLSearchParams({ grant_type: 'password', client_id: 'app', username: 'Max' })
    const { access_token: token } = await (await fetch(`${planet.url(fra)}/_dev/oidc/token`, { method: 'POST', body })).json()
    const { ticket } = await connect(planet.url(fra), { fabric, token }).call('teamTicket')
    const inBoston = connect(planet.url(nyc), { fabric, token: ticket })
    assert.deepEqual(await inBoston.query`FOR o IN orders SORT o.at RETURN o.product`, ['soup', 'flowers'])
    await assert.rejects(inBoston.call('deliver', { order: keys.eu }), { code: 'no-order' })
    await assert.rejects(inBoston.collection('orders').update(keys.us, { state: 'delivered' }), { status: 403 })

    let titles
    const stop = inBoston.live('FOR o IN orders FOR p IN products FILTER p._key == o.product SORT o.at RETURN p.title').subscribe((rows) => { titles = String(rows) })
    try {
      await until(() => titles === 'Lentil soup,Red tulips', 'the join')
      await api('PATCH', '/document/products/soup', { title: 'Pea soup' })
      await until(() => titles === 'Pea soup,Red tulips', 'the change of the join')
    } finally {
      stop()
    }
  })
}

// loseFirstDelivery lets the first request with a delivery reach its location, and drops the reply.
async function loseFirstDelivery(page) {
  const lost = []
  await page.context().route(`${planet.url(nyc)}/**/queue/*`, async (route) => {
    if (lost.length > 0 || !route.request().postData()?.includes('"deliver"')) return route.fallback()
    lost.push((await route.fetch()).status())
    await route.abort()
  })
  return lost
}

const storesText = (page, text) => page.evaluate(async (text) => {
  const result = (request) => new Promise((resolve) => { request.onsuccess = () => resolve(request.result) })
  const values = []
  for (const { name } of await indexedDB.databases()) {
    const db = await result(indexedDB.open(name))
    for (const store of db.objectStoreNames) values.push(await result(db.transaction(store).objectStore(store).getAll()))
    db.close()
  }
  return JSON.stringify(values).includes(text)
}, text)

test('a courier delivers offline, reloads, and reconnects at another location', async ({ page: office, browser, expect, axe, shot, narrow }) => {
  const fabric = 'tour'
  initProject(join(folder, fabric), 'dispatch')
  editManifest(fabric, 'eu: {locations: [fra]}', 'eu: {locations: [fra, nyc]}')
  editFile(join(folder, fabric, 'functions/deliver.ts'), "state: 'delivered'", "state: 'delivered', runs: (order.runs ?? 0) + 1")
  editFile(join(folder, fabric, 'lib/orders.ts'), "order.state === 'delivered'", 'false') // only the queue prevents a second effect
  selvedge('apply', fabric)
  const toFra = await line(planet.url(fra))
  devices.push(toFra)
  expect.errors(/WebSocket connection/)
  const courier = await openDevice(browser, expect)
  await narrow(courier)
  const invitation = await joinTeam(office, `${planet.url(fra)}/_site/demo/${fabric}/`, { name: 'Kim' })
  await joinTeam(courier, `${toFra.url}/_site/demo/${fabric}/`, { name: 'Lee', invitation })
  const streets = ['Torstraße 1', 'Ackerstraße 2', 'Linienstraße 3']
  for (const street of streets) await placeOrder(office, 'Tulips', street)
  await order(courier, streets[2], /(?<!un)paid/).waitFor()
  await courier.evaluate(() => navigator.serviceWorker.ready)

  await courier.context().setOffline(true)
  const reopenFra = toFra.refuse()
  for (const [i, street] of streets.entries()) {
    await deliverWithPhoto(courier, street, 80 + i)
    await order(courier, street, 'delivered').waitFor()
  }
  await courier.getByText('Changes to send: 6.').waitFor()
  await courier.evaluate(() => sessionStorage.clear()) // as when the phone has closed the tab
  await courier.reload()
  await courier.getByText('Offline. Changes to send: 6.').waitFor()
  for (const [i, street] of streets.entries()) assert.equal(await photoWidth(order(courier, 'Tulips', street, 'delivered not sent yet').locator('img')), 80 + i)
  await shot(courier, 'dispatch-offline')

  await order(office, streets[1]).getByRole('button', { name: 'Edit' }).click()
  await office.getByLabel('New address').fill('Ackerstraße 2, rear')
  await office.getByRole('button', { name: 'Save' }).click()
  office.once('dialog', (dialog) => dialog.accept())
  await order(office, streets[2]).getByRole('button', { name: 'Withdraw' }).click()
  const stored = (at) => connect(planet.url(at), { fabric, apiKey: planet.key }).query`FOR o IN orders SORT o.at RETURN [o.address, o.state, o.runs]`
  await until(async () => (await stored(nyc)).length === 2, 'the withdrawal at nyc')

  const lost = await loseFirstDelivery(courier)
  await courier.context().setOffline(false)
  await courier.getByText('Nothing to send.', { exact: true }).waitFor()
  for (const page of [courier, office]) {
    for (const [i, street] of [streets[0], 'rear'].entries()) assert.equal(await photoWidth(order(page, street, 'delivered').locator('img[src^=http]')), 80 + i)
    assert.equal(await order(page).count(), 2)
  }
  for (const at of [fra, nyc]) assert.deepEqual(await stored(at), [['Torstraße 1', 'delivered', 1], ['Ackerstraße 2, rear', 'delivered', 1]])
  assert.deepEqual(lost, [200])
  await axe(courier)
  await shot(courier, 'dispatch-refused')

  reopenFra()
  await courier.reload()
  assert.match(await courier.getByRole('alert').textContent(), /Not saved: Photo, Delivery \(Linienstraße 3\).*withdrawn/)
  assert.equal(await photoWidth(courier.getByRole('alert').locator('img')), 82)
  await courier.getByRole('button', { name: 'Dismiss' }).click()
  await courier.getByRole('alert').waitFor({ state: 'detached' })

  await courier.getByRole('button', { name: 'Sign out' }).click()
  await signIn(courier, 'Max')
  await courier.getByRole('button', { name: 'Start' }).waitFor()
  assert.deepEqual([await storesText(courier, 'Torstraße'), await storesText(office, 'Torstraße')], [false, true])

  await planet.api('POST', '/cursor', { query: 'FOR m IN members REMOVE m IN members' }, { fabric })
  await office.reload({ waitUntil: 'commit' })
  await office.getByRole('button', { name: 'Start' }).waitFor()
  assert.equal(await storesText(office, 'Torstraße'), false)
})
