// The page of an application, and the source files of its functions. The tests build on each other's deploys.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after } from 'node:test'
import { promisify } from 'node:util'
import { binary, start, test, until } from './harness.mjs'

const { api, planet } = await start({ locations: 'fra,ams' })
const folder = mkdtempSync(join(tmpdir(), 'selvedge-application-'))
after(() => rmSync(folder, { recursive: true, force: true }))

/** @param {string[]} args */
const selvedge = (...args) => promisify(execFile)(binary, args, { cwd: folder, env: { ...process.env, SELVEDGE_URL: planet.url(), SELVEDGE_API_KEY: planet.key } })

/** Writes files of the project, and applies it. @param {Record<string, string>} files */
function apply(files) {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
  return selvedge('apply', '--fabric', '_system')
}

/** @param {import('playwright-core').Page} page @param {string} name */
const region = (page, name) => page.getByRole('region', { name, exact: true })

/** Checks a page in the light theme, and narrow in the dark one. @param {any} given @param {string} name */
async function inspect({ page, axe, shot, narrow }, name) {
  const size = page.viewportSize()
  await axe()
  await shot(page, name)
  await page.emulateMedia({ colorScheme: 'dark' })
  await shot(page, `${name}-dark`)
  await narrow()
  await shot(page, `${name}-narrow`)
  await axe()
  assert.ok(await page.evaluate(() => document.querySelector('main').scrollWidth <= innerWidth), 'nothing is wider than the screen')
  await page.emulateMedia({ colorScheme: 'light' })
  await page.setViewportSize(size)
}

const still = { reducedMotion: 'reduce' }
const price = (/** @type {number} */ fee) => `// Prices are in cents.\nexport function price(km: number): number {\n  if (km < 0) throw new Error('<b>negative</b> distance')\n  return ${fee} + 80 * km\n}\n`

test('a fabric without an application says so, also at the earlier address', {}, async ({ page, url }) => {
  await page.goto(`${url}/console/compute/application?tab=users`)
  for (const name of ['Issuers', 'Tickets', 'Limits', 'Revocations']) await region(page, name).getByText('None.').waitFor()
  assert.equal(page.url(), `${url}/console/application?tab=users`)
  assert.equal(await page.getByTestId('nav-application').getAttribute('aria-current'), 'page')
  await page.getByRole('tab', { name: 'Overview' }).click()
  for (const name of ['Site', 'Secrets']) await region(page, name).getByText('None.').waitFor()
  await page.getByRole('tab', { name: 'Deploys' }).click()
  await page.getByText('No deploys yet').waitFor()
})

test('the overview has the drift, the site and the names of secrets', still, async (given) => {
  const { page, open, url } = given
  await apply({
    'selvedge.yaml': 'fabric: _system\ncollections: {orders: {}}\nroles: {customer: {collections: {orders: [read]}}}\nfunctions: {hello: {public: true, roles: [customer]}}\nsite: {handlers: {/api: hello}}\n',
    'functions/quote.ts': "import { price } from '../lib/price'\n\nexport default ({ km = 1 }: { km?: number }) => {\n  console.log('quote for', km, 'km')\n  return price(km)\n}\n",
    'functions/hello.js': "export default () => { console.warn('Nobody is signed in') }\n",
    'lib/price.ts': price(250),
    'public/index.html': '<h1>Shop</h1>\n',
  })
  await api('PUT', '/secrets/MAIL_KEY', { value: 'never shown' })
  await api('PUT', '/issuers/login', { issuer: `${url}/realms/shop`, audience: 'shop', roles: ['customer'] })
  await api('DELETE', '/collection/orders')
  await open('application')
  await region(page, 'Drift').getByText('orders').waitFor()
  await region(page, 'Secrets').getByText('MAIL_KEY').waitFor()
  await region(page, 'Site').getByRole('link', { name: 'hello' }).waitFor()
  await inspect(given, 'application-overview')
  const addresses = await region(page, 'Site').locator('a[target]').evaluateAll((links) => links.map((link) => link.getAttribute('href')))
  assert.deepEqual(addresses, [`http://${(await api('GET', '/site')).host}:${planet.port}/`, `${url}/_site/demo/_system/`])
})

test('end users have their issuers and tickets, and one of them is signed out', still, async (given) => {
  const { page, open, url } = given
  const subject = 'guest:<b>Zoë</b> & co'
  await api('PUT', '/functions/enter', { code: 'export default ({ subject }, db, { tickets }) => tickets.issue({ subject })', tickets: ['customer'] })
  await api('PUT', '/subject-limits', { requestsPerSecond: 50 })
  const { ticket } = await api('POST', '/functions/enter/call', { subject })
  const status = async () => (await fetch(`${url}/_fabric/_system/_api/collection`, { headers: { Authorization: `bearer ${ticket}` } })).status
  await open('application?tab=users')
  await region(page, 'Issuers').getByText('provider: keycloak').waitFor()
  await region(page, 'Tickets').getByText('enter private can give customer').waitFor()
  await region(page, 'Limits').getByText('50 requests a second').waitFor()
  await page.getByLabel('Name of the user').fill(subject)
  await page.keyboard.press('Enter')
  await page.getByText(`${subject} was not signed out`).waitFor()
  await page.getByRole('button', { name: 'End sessions' }).click()
  await page.getByTestId('confirm-cancel').click()
  assert.equal(await status(), 200)
  await page.getByRole('button', { name: 'End sessions' }).click()
  await page.getByTestId('confirm-action').click()
  await region(page, 'Revocations').getByText('1 user signed out').waitFor()
  assert.equal(await status(), 401)
  await page.getByRole('button', { name: 'Look up' }).click()
  await page.getByText(`${subject} was signed out at`).waitFor()
  await inspect(given, 'application-users')
})

test('deploys show outcomes and changed lines, and their command rolls back', still, async (given) => {
  const { page, open } = given
  await apply({ 'lib/price.ts': price(300).replaceAll('\n', '\r\n'), 'public/rows.txt': 'row\n'.repeat(3010) })
  await assert.rejects(apply({ 'migrations/001-totals.js': "export default () => { throw new Error('no total') }\n" }), /no total/)
  await open('application?tab=deploys')
  await region(page, 'Deploy 3').getByText(/It stopped at .*totals/).waitFor()
  await page.getByText('selvedge rollback 2').waitFor()
  await given.shot(page, 'application-failed')
  await page.getByRole('link', { name: 'Deploy 2 succeeded current' }).click()
  const changed = page.locator('details', { hasText: 'lib/price.ts' }).locator('del, ins')
  await changed.first().waitFor()
  assert.deepEqual(await changed.allTextContents(), ['4-  return 250 + 80 * km', '4+  return 300 + 80 * km'])
  await page.getByText('<b>negative</b>').waitFor()
  await inspect(given, 'application-deploys')
  await page.locator('summary', { hasText: 'rows.txt' }).click()
  await page.getByText('Not shown: 10 more lines').waitFor()
  await page.locator('a[data-number="1"]').click()
  await selvedge(...(await page.getByText('selvedge rollback 1').textContent()).split(' ').slice(1))
  await page.getByRole('button', { name: 'Refresh' }).click()
  await page.getByRole('link', { name: /Deploy 4 succeeded current.*rollback to 1/ }).waitFor()
})

test('one log follows all functions and locations, filters and pauses', still, async (given) => {
  const { page, open } = given
  const lines = page.getByTestId('compute-log').locator('li')
  const shows = (/** @type {number} */ n) => until(async () => await lines.count() === n, `${n} lines`)
  const asked = new Set()
  page.on('request', (request) => asked.add(/_api(\/(functions|application)[^?]*)/.exec(request.url())?.[1]))
  await api('POST', '/functions/quote/call', { km: -1 }, { fail: false })
  await open('application?tab=log')
  await api('POST', '/functions/hello/call', {}, { at: 1 })
  await lines.getByText('Nobody is signed in').waitFor()
  await lines.getByText('<b>negative</b>').waitFor()
  await inspect(given, 'application-log')
  await page.getByTestId('log-filter').fill('AMS hello nobody')
  await shows(1)
  await page.getByLabel('Level').selectOption('Errors')
  await page.getByText('No line matches').waitFor()
  await page.getByLabel('Level').selectOption('All levels')
  await page.getByTestId('log-filter').fill('quote for km')
  await shows(1)

  await page.getByLabel('Follow').uncheck()
  await page.route(/\/application\/logs/, (route) => route.fulfill({ status: 500, json: { error: true } }), { times: 1 })
  await api('POST', '/functions/quote/call', { km: 2 })
  await page.getByText('Not shown: the log of').waitFor()
  await page.getByText('Not shown: the log of').waitFor({ state: 'detached' })
  assert.equal(await lines.count(), 1)
  await page.getByLabel('Follow').check()
  await shows(2) // the poll after the failed one has repeated both lines
  assert.deepEqual([...asked].filter(Boolean), ['/application/logs'])
})

test('a function shows its files and whether it is public, and an edit of its bundle asks first', still, async (given) => {
  const { page, open } = given
  const source = page.getByTestId('compute-source')
  await open('compute')
  await page.locator('[data-worker="function hello"]').getByText('public').waitFor()
  await given.shot(page, 'function-list')
  await page.getByRole('link', { name: 'quote' }).click()
  await page.getByTestId('compute-access').getByText('private').waitFor()
  await source.getByText('../lib/price').waitFor()
  await page.getByLabel('Source file').selectOption({ index: 1 })
  await source.getByText('Prices are in cents').waitFor()
  assert.equal(await source.locator('.cm-content').getAttribute('contenteditable'), 'false')
  await page.getByTestId('compute-try').click()
  await page.getByTestId('compute-outcome').getByText('330', { exact: true }).waitFor()
  await page.getByTestId('compute-event').locator('.cm-content').press('Control+A')
  await page.keyboard.insertText('{"km": -1}')
  await page.getByTestId('compute-try').click()
  await page.getByTestId('compute-lint').getByText(/\(lib\/price.ts, line 3, column \d+\)/).waitFor()
  await page.getByTestId('compute-roles').fill('customer')
  await page.getByTestId('compute-public').check()
  await page.getByTestId('compute-deploy').click()
  await page.getByTestId('compute-access').getByText('public').waitFor()
  const { result } = await api('GET', '/functions/quote')
  assert.equal(result.sources.length, 2, 'a change of options keeps the files')
  await page.reload()
  await source.waitFor()
  await inspect(given, 'function-source')

  await page.getByRole('button', { name: 'Edit the bundle' }).click()
  await page.getByTestId('compute-editor').locator('.cm-content').click()
  await page.keyboard.press('Control+A')
  await page.keyboard.insertText(result.code.replace('250', '1'))
  await page.getByTestId('compute-deploy').click()
  await page.getByText('Deploy the edited bundle?').waitFor()
  await page.getByTestId('confirm-action').click()
  await until(async () => await api('POST', '/functions/quote/call', {}) === 81, 'the edited bundle runs')
  await page.reload()
  await page.getByTestId('compute-tab-versions').click()
  await page.getByTestId(`compute-return-${result.version}`).click()
  await page.getByTestId('compute-version-code').getByText('km?: number').waitFor()
  await page.getByTestId('compute-tab-code').click()
  await source.waitFor()
})

test('the overview names the locations that have not switched, and unmigrated rows', still, async (given) => {
  const { page, open } = given
  for (const link of ['fra/ams', 'ams/fra']) await api('PUT', `/_api/mesh/links/${link}`, { state: 'cut' })
  try {
    await selvedge('rollback', '2', '--fabric', '_system')
    const unmigrated = [
      { migration: '001-totals', collection: 'orders', reason: 'it failed with <b>no total</b>', rows: 3, keys: ['o-17', 'o-18'] },
      { migration: '001-totals', collection: 'customers', region: 'eu', reason: 'it failed', rows: 0 },
    ]
    await page.route(/\/_api\/application$/, async (route) => {
      const reply = await (await route.fetch()).json()
      await route.fulfill({ json: { ...reply, result: { ...reply.result, unmigrated } } })
    })
    await open('application')
    await region(page, 'Not switched').getByText('ams', { exact: true }).waitFor()
    for (const text of ['3 rows', 'o-18', '<b>no total</b>', 'Some rows']) await region(page, 'Unmigrated rows').getByText(text).waitFor()
    await inspect(given, 'application-outstanding')
  } finally {
    await api('DELETE', '/_api/mesh/links')
  }
  await until(async () => !(await api('GET', '/application')).result.notSwitched, 'ams has switched')
  await page.unrouteAll()
  await page.getByRole('button', { name: 'Refresh' }).click()
  await region(page, 'Drift').waitFor()
  for (const name of ['Not switched', 'Unmigrated rows']) assert.equal(await region(page, name).count(), 0)
})

test('a user without the right admin is told so on each tab', {}, async ({ page, open, shot }) => {
  await api('PUT', '/role/reader', { fabric: ['read'] })
  await api('POST', '/_api/user', { user: 'ada', passwd: 'a long password' })
  const { jwt } = await api('POST', '/_open/auth', { tenant: 'demo', username: 'ada', password: 'a long password' })
  const { key } = await api('POST', '/_api/key', { keyid: 'ada' }, { headers: { Authorization: `bearer ${jwt}` } })
  await api('PUT', '/_api/user/ada/roles', ['reader'])
  await open(`application#apikey=${encodeURIComponent(key)}`)
  for (const name of ['Log', 'Deploys', 'End users', 'Overview']) {
    await page.getByRole('tab', { name }).click()
    await page.getByText('Your rights do not include this').first().waitFor()
  }
  await shot(page, 'application-refused')
})
