// Materialized queries in the part Data: create, read, settings.

import { start, test } from './harness.mjs'

const { api } = await start({ locations: 'fra' })

const id = (page, name) => page.getByTestId(name)

test('a materialized query is created, and shows its rows and what keeps them up to date', async ({ page, open, axe }) => {
  await api('POST', '/collection', { name: 'orders' })
  await api('POST', '/document/orders', [{ city: 'Oslo' }, { city: 'Lima' }, { city: 'Oslo' }])
  await open('data')
  await id(page, 'data-create').click()
  await id(page, 'data-create-name').fill('per_city')
  await id(page, 'data-create-kind').selectOption('derived')
  await id(page, 'data-create-query').fill('FOR o IN orders COLLECT city = o.city WITH COUNT INTO n RETURN {city, n}')
  await axe()
  await id(page, 'data-create-dialog-do').click()
  await id(page, 'data-kind').getByText('Materialized query').waitFor()
  await id(page, 'data-count').getByText('2 rows').waitFor()
  await id(page, 'data-table').getByText('Lima').first().waitFor()
  await id(page, 'data-tab-settings').click()
  await id(page, 'data-facts').getByText('updated by each change').waitFor()
  await axe()
})

test('a build shows its progress, and the rows and their count follow by themselves', async ({ page, open }) => {
  // A real build of this size ends too soon.
  const upkeep = { complete: false, incremental: true, progress: 40 }
  await page.route(/\/_api\/collection(\/per_city)?$/, async (route) => {
    const reply = await (await route.fetch()).json()
    await route.fulfill({ json: reply.result ? { ...reply, result: reply.result.map((one) => (one.upkeep ? { ...one, upkeep } : one)) } : { ...reply, upkeep } })
  })
  const json = { error: true, code: 503, errorNum: 30001, errorCode: 'overloaded', errorMessage: 'overloaded: the materialized query "per_city" is still being built' }
  await page.route(/\/_api\/(cursor|collection\/per_city\/count)$/, (route) => route.fulfill({ status: 503, json }))
  await open('data/per_city')
  await id(page, 'data-count').getByText('being built, 40 %').waitFor()
  await page.getByText('The rows appear when they are built').waitFor()
  await page.unrouteAll({ behavior: 'ignoreErrors' })
  await id(page, 'data-count').getByText('2 rows').waitFor()
  await id(page, 'data-table').getByText('Lima').first().waitFor()
})
