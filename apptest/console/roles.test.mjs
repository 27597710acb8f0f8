// Who may do what: roles, people, tickets, and the console as a role sees it.

import assert from 'node:assert/strict'
import { before } from 'node:test'
import { start, test } from './harness.mjs'

const { api, planet } = await start({ locations: 3, password: 'known to the test' })

const id = (page, name) => page.getByTestId(name)
const password = 'a long password'

before(async () => {
  for (const name of ['orders', 'prices', 'salaries']) await api('POST', '/collection', { name })
  await api('POST', '/document/orders', [
    { _key: 'o1', owner: 'ada', total: 30, card: '4000', address: { street: 'Main' } }, { _key: 'o2', owner: 'ada', total: 5, card: '4001', address: { street: 'Side' } },
    { _key: 'o3', owner: 'grace', total: 8, card: '4002', address: { street: '<b>High</b>' } },
  ])
  await api('POST', '/document/salaries', [{ who: 'ada', salary: 1 }])
  await api('POST', '/restql', { query: { name: 'totals', value: 'FOR o IN orders RETURN o.total' } })
  for (const user of ['ada', 'grace']) await api('POST', '/_api/user', { user, passwd: password })
})

async function signIn(page, url, path, key = planet.key) {
  await page.goto(`${url}/console/${path}#apikey=${encodeURIComponent(key)}`)
  await id(page, `page-${path.split(/[/?]/)[0]}`).waitFor()
}

async function signInAs(page, url, path, user) {
  await page.goto(`${url}/console/${path}`)
  await id(page, 'signin-user').fill(user)
  await id(page, 'signin-password').fill(password)
  await id(page, 'signin-submit').click()
  await id(page, `page-${path.split(/[/?]/)[0]}`).waitFor()
}

test('a role is made without any JSON, and a mistake is told at its field', async ({ page, url, axe, shot }) => {
  await signIn(page, url, 'access/roles')
  await id(page, 'access-roles-empty').waitFor()
  await axe()
  await id(page, 'access-role-new').click()
  await id(page, 'access-role-name').fill('clerk')
  await id(page, 'access-collection-add').selectOption('orders')
  await id(page, 'access-right-orders').selectOption('read write')
  await id(page, 'access-more-orders').locator('summary').click()
  await id(page, 'access-hide-orders-card').click()
  await id(page, 'access-rows-field-orders').selectOption('owner')
  await id(page, 'access-rows-value-orders').fill('9007199254740993')
  await id(page, 'access-rows-use-orders').click()
  assert.equal(await id(page, 'access-rows-orders').inputValue(), 'd.owner == 9007199254740993')
  await id(page, 'access-rows-value-orders').fill('@user')
  await id(page, 'access-rows-use-orders').click()
  await id(page, 'access-try-orders-user').fill('ada')
  await id(page, 'access-rows-count-orders').getByText('Matches 2 of 3 documents.').waitFor()
  assert.match(await id(page, 'access-rows-some-orders').textContent(), /Main/)
  await id(page, 'access-workers-totals').click()
  const rules = { collections: { orders: ['read', 'write'] }, fields: { orders: { hide: ['card'] } }, rows: { orders: 'd.owner == @user' }, workers: { totals: ['run'] } }
  assert.deepEqual(JSON.parse((await id(page, 'access-role-json').textContent()).split('\n\n')[1]), rules)
  await axe()
  await page.locator('.dialog-body').evaluate((node) => node.scrollTo(0, 0))
  await shot(page, 'access-role')
  await id(page, 'access-rows-orders').fill('d.owner > 1') // true of every text in a query, and of none in a role
  await id(page, 'access-rows-count-orders').getByText('Matches 0 of 3 documents.').waitFor()
  await id(page, 'access-rows-orders').fill('d.owner = @user')
  await id(page, 'access-rows-count-orders').getByText('write == to compare').waitFor()
  await id(page, 'access-role-save').click()
  await id(page, 'access-fault').getByText('write == to compare').waitFor()
  assert.equal(await page.evaluate(() => document.activeElement.closest('[data-place]')?.getAttribute('data-place')), 'rows.orders')
  await id(page, 'access-rows-orders').fill('d.owner == @user')
  await id(page, 'access-role-name').fill('no good')
  await id(page, 'access-role-save').click()
  await id(page, 'access-fault').getByText('want a letter').waitFor()
  await id(page, 'access-role-name').fill('clerk')
  await id(page, 'access-role-save').click()
  await id(page, 'access-role-clerk').getByText('Reads and writes orders, without card, only where d.owner == @user').waitFor()
  const made = await api('GET', '/role/clerk')
  for (const [name, value] of Object.entries(rules)) assert.deepEqual(made[name], value)
  await id(page, 'access-role-new').click()
  await id(page, 'access-role-name').fill('clerk')
  await id(page, 'access-role-save').click()
  await id(page, 'toast').getByText('The role clerk exists').waitFor()
  assert.deepEqual(await api('GET', '/role/clerk'), made)
})

test('the first roles of a user take all other rights away, and that is said before', async ({ page, url, axe, shot }) => {
  await signIn(page, url, 'access')
  await id(page, 'access-user-roles-ada').getByText('everything').waitFor()
  await id(page, 'access-user-roles-ada').click()
  const warning = id(page, 'access-first-roles')
  await id(page, 'access-in-_system-clerk').click()
  await warning.getByText('They take all other rights away').waitFor()
  await id(page, 'access-attributes-add').click()
  await id(page, 'access-attributes-name').fill('branch')
  await id(page, 'access-attributes-value').fill('7')
  await axe()
  await shot(page, 'access-first')
  await id(page, 'access-roles-save').click()
  await id(page, 'access-user-roles-ada').getByText('clerk').waitFor()
  assert.deepEqual((await api('GET', '/user/ada/roles')).result, ['clerk'])
  assert.deepEqual((await api('GET', '/user/ada/attributes')).result, { branch: 7 })
  await shot(page, 'access')
  await api('PUT', '/user/ada/attributes', '{"account": 9007199254740993, "suffix": "", "lines": "a\\nb"}')
  await id(page, 'access-user-roles-ada').click()
  await id(page, 'access-attributes-value-branch').fill('[9007199254740995]')
  await id(page, 'access-roles-save').click()
  await id(page, 'access-roles-dialog').waitFor({ state: 'detached' })
  const stored = await api('GET', '/user/ada/attributes', undefined, { raw: true })
  for (const member of ['"account":9007199254740993', '"suffix":""', '"lines":"a\\nb"', '"branch":[9007199254740995]']) assert.ok(stored.includes(member), `${member} in ${stored}`)
  await id(page, 'access-tab-roles').click()
  await id(page, 'access-role-clerk').getByText('Held by').waitFor()
  await id(page, 'access-role-clerk').getByText('ada', { exact: true }).waitFor()
  await shot(page, 'access-roles')
  await id(page, 'access-role-remove-clerk').click()
  await id(page, 'confirm-action').click()
  await id(page, 'toast').getByText('the user ada').waitFor()
})

test('a ticket works as its example says', async ({ page, url, axe }) => {
  await signIn(page, url, 'access')
  await id(page, 'access-ticket-new').click()
  await id(page, 'access-ticket-roles-clerk').click()
  await id(page, 'access-ticket-minutes').fill('5')
  await id(page, 'access-ticket-attributes-add').click()
  await id(page, 'access-ticket-attributes-name').fill('account')
  await id(page, 'access-ticket-attributes-value').fill('9007199254740993')
  const [sent] = await Promise.all([page.waitForRequest('**/ticket'), id(page, 'access-ticket-save').click()])
  assert.match(sent.postData(), /"account":9007199254740993/)
  const example = await id(page, 'access-ticket-example').inputValue()
  await axe()
  const { result } = await page.evaluate(`(async () => ${example})()`)
  assert.deepEqual(result.map((one) => one.name), ['orders'])
  await id(page, 'access-ticket-close').click()
})

test('the console as a role sees it, and back', async ({ page, url, axe, shot }) => {
  await signIn(page, url, 'access/roles')
  await id(page, 'access-view-clerk').click()
  await id(page, 'access-view-attributes-value-user').fill('grace')
  await id(page, 'access-view-open').click()
  await id(page, 'viewing').getByText('Viewing as clerk with user = grace').waitFor()
  await id(page, 'data-overview').getByText('orders').first().waitFor()
  assert.equal(await page.getByText('salaries').count(), 0)
  assert.equal(await id(page, 'nav-access').isVisible(), false)
  await axe()
  await page.goto(`${url}/console/data/orders`)
  await id(page, 'data-table').getByText('<b>High</b>').waitFor()
  await id(page, 'viewing').waitFor()
  assert.equal(await page.getByText('4002').count(), 0)
  assert.equal(await page.getByText('Main').count(), 0)
  await shot(page, 'access-view')
  await id(page, 'nav-query').click()
  await id(page, 'query-card-orders').click()
  await id(page, 'query-table').getByText('grace').waitFor()
  await id(page, 'viewing-back').click()
  await id(page, 'access-role-clerk').waitFor()
  assert.equal(await id(page, 'viewing').isVisible(), false)
  assert.equal(await page.evaluate(() => JSON.parse(sessionStorage.getItem('selvedge.credential')).value), planet.key)
})

for (const [colorScheme, viewport] of /** @type {const} */ ([['dark', { width: 390, height: 844 }], ['dark', { width: 1280, height: 800 }], ['light', { width: 390, height: 844 }]])) {
  test(`the editor and the people, ${colorScheme} at ${viewport.width}`, { colorScheme, viewport }, async ({ page, url, axe, shot }) => {
    const fits = () => page.evaluate(() => [...document.querySelectorAll('main, .dialog-body')].every((one) => one.scrollWidth <= one.clientWidth))
    const name = `${colorScheme}-${viewport.width}`
    await signIn(page, url, 'access')
    await id(page, 'access-user-roles-ada').getByText('clerk').waitFor()
    await shot(page, `people-${name}`)
    await id(page, 'access-tab-roles').click()
    await id(page, 'access-role-clerk').getByText('Held by').waitFor()
    assert.ok(await fits())
    await shot(page, `roles-${name}`)
    await id(page, 'access-role-change-clerk').click()
    await id(page, 'access-hide-orders-total').waitFor()
    await axe()
    assert.ok(await fits())
    await shot(page, `editor-${name}`)
    await page.keyboard.press('Escape')
    assert.equal(await page.getByRole('dialog').count(), 0)
  })
}

test('who has a role sees what it allows, and no errors for the rest', async ({ page, url, axe }) => {
  await signInAs(page, url, 'data', 'ada')
  for (const [address, there] of [['data', 'data-overview'], ['data/orders', 'data-table'], ['data/orders/o1', 'data-marked'], ['data/orders?tab=promises', 'data-promise-kind'], ['query', 'query-ask'], ['planet', 'planet-row-fra'], ['system', 'system-health'], ['access', 'system-users-refused'], ['access/roles', 'access-roles-refused']]) {
    await page.goto(`${url}/console/${address}`)
    await id(page, there).first().waitFor()
    await id(page, 'nav-access').waitFor({ state: 'hidden' })
    assert.equal(await page.locator('.error:visible, .toast.bad:visible').count(), 0, `${address} shows an error`)
    await axe()
  }
})

test('the editor keeps the topic patterns of a role, the rules of its wildcard, and typed fields', async ({ page, url, shot }) => {
  const topics = { 'vehicles/@device/#': ['publish', 'subscribe'] }
  await api('PUT', '/role/vehicle', { topics, fields: { '*': { hide: ['password'] } }, rows: { '*': 'd.owner == @user' } })
  await signIn(page, url, 'access/roles')
  await id(page, 'access-role-vehicle').getByText('Publishes and subscribes to the MQTT topics vehicles/@device/#').waitFor()
  await id(page, 'access-role-change-vehicle').click()
  await id(page, 'access-collection-add').selectOption('prices')
  assert.equal(await id(page, 'access-rows-prices').getAttribute('placeholder'), 'd.owner == @user')
  await id(page, 'access-collection-add').selectOption('salaries')
  await id(page, 'access-hide-salaries-password').click()
  await id(page, 'access-collection-add').selectOption('orders')
  await id(page, 'access-hide-orders-card').waitFor()
  for (const [of, field] of [['*', 'pin'], ['orders', 'card']]) {
    await id(page, `access-hide-${of}-other`).fill(field)
    await page.keyboard.press('Enter')
    assert.equal(await id(page, `access-hide-orders-${field}`).getAttribute('aria-pressed'), 'true')
  }
  await id(page, 'access-hide-orders-other').fill('email')
  await shot(page, 'access-role-wildcard')
  await id(page, 'access-role-save').click()
  await id(page, 'access-role-vehicle').getByText('Reads prices, without password, pin, only where d.owner == @user').waitFor()
  const saved = await api('GET', '/role/vehicle')
  assert.deepEqual(saved.topics, topics)
  assert.deepEqual(saved.fields, { '*': { hide: ['password', 'pin'] }, salaries: {}, orders: { hide: ['password', 'pin', 'card', 'email'] } })
})
