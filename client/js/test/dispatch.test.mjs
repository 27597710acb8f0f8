// The template `dispatch` behaves alike with plain, sharded and placed collections.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { start, test, until } from '../../../apptest/console/harness.mjs'
import { editFile, initProject, order, placeOrder, signIn } from '../../../apptest/console/projects.mjs'
import { connect } from '../dist/index.js'
import { binary } from './surroundings.mjs'

const placed = '    placement: {by: region}\n'
const layouts = {
  plain: { placement: '', key: /^[^:]+$/ },
  sharded: { placement: '    placement: {shardBy: team, shards: 4}\n', key: /^s\dof4:/ },
  placed: { placement: placed, key: /^(eu|us):/ },
}
const [fra, nyc] = [0, 1]
const webhookKey = 'a key that the test knows'

const folder = mkdtempSync(join(tmpdir(), 'selvedge-dispatch-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
const users = mkdtempSync(join(folder, 'users-'))
writeFileSync(join(users, 'selvedge.yaml'), 'testUsers: {Kim: {}, Lee: {}, Max: {}}')
const { planet } = await start({ locations: 'fra,nyc', args: ['--app', users] })
const selvedge = (...args) => execFileSync(binary, args, { cwd: folder, env: { ...process.env, SELVEDGE_URL: planet.url(fra), SELVEDGE_API_KEY: planet.key } })
const editManifest = (fabric, from, to) => editFile(join(folder, fabric, 'selvedge.yaml'), from, to)

async function joinTeam(page, site, { name, city = 'Berlin', invitation = '' }) {
  await until(async () => (await fetch(site)).ok, 'the page')
  await page.goto(`http://${site.split('/').at(-2)}.localhost:${new URL(site).port}/`)
  await signIn(page, name)
  await page.getByLabel('City').selectOption(city)
  await page.getByLabel('Or an invitation').fill(invitation)
  await page.getByRole('button', { name: 'Start' }).click()
  return page.locator('#invitation:not(:empty)').textContent()
}

// confirmPayment calls the webhook as a payment service does: with none of Selvedge's headers.
function confirmPayment(fabric, at, key, secret = webhookKey) {
  const body = JSON.stringify({ order: key })
  const headers = { 'X-Signature': createHmac('sha256', secret).update(body).digest('hex') }
  return fetch(`${planet.url(at)}/_tenant/demo/_fabric/${fabric}/_api/web/paymentWebhook`, { method: 'POST', body, headers })
}

for (const [fabric, layout] of Object.entries(layouts)) {
  test(`deliveries with ${fabric} collections`, async ({ page: kim, context, expect, axe, shot }) => {
    const api = (method, path, body) => planet.api(method, path, body, { fabric, at: fra })
    const site = (at) => `${planet.url(at)}/_site/demo/${fabric}/`
    initProject(join(folder, fabric), 'dispatch')
    if (fabric === 'placed') { // released pages read the path, and must still reach other regions from the site's own origin
      editFile(join(folder, fabric, 'web/team.ts'), '{ tenant, fabric } = siteOf(location.href)', "[, , tenant, fabric] = location.pathname.split('/')")
    }
    editManifest(fabric, placed, layout.placement)
    editManifest(fabric, 'webhook-key: {generate: true}', `webhook-key: {default: ${webhookKey}}`)
    const migrationFile = join(folder, fabric, 'migrations/001-quantity.c8ql')
    const migration = readFileSync(migrationFile)
    rmSync(migrationFile) // it comes with the second apply, when there are orders
    selvedge('apply', fabric)

    // Lee and Max use a location outside their team's region.
    const [lee, max] = [await context.newPage(), await context.newPage()]
    await Promise.all([expect.page(lee), expect.page(max)])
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
      await order(page, 'Red tulips').getByRole('button').click()
      await order(page, 'Red tulips', 'delivered').waitFor()
    }

    writeFileSync(migrationFile, migration)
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
  })
}
