// Rights that nobody meant to give are shown before they do harm.

import assert from 'node:assert/strict'
import { start, test } from './harness.mjs'

const { api, planet } = await start({ locations: 1 })

test('an implied grant is shown with a warning, and a key is created with its roles', async ({ page, url, axe, shot }) => {
  await api('POST', '/collection', { name: 'customers' })
  await api('POST', '/document/customers', { password: 'x' })
  await api('PUT', '/role/support', { fields: { customers: { hide: ['pasword'] } }, operations: { deny: ['exportCollection'] } })
  await page.goto(`${url}/console/access/roles#apikey=${encodeURIComponent(planet.key)}`)
  await page.getByTestId('access-role-support').getByText('Reads customers').waitFor()
  const remarks = await page.getByTestId('access-role-remarks-support').textContent()
  for (const part of [/grants read access to "customers"/, /no document has the field "pasword"/, /exportQuery/]) assert.match(remarks, part)
  await axe()
  await shot(page, 'access-warnings')
  await page.getByTestId('access-role-change-support').click()
  assert.doesNotMatch(await page.getByTestId('access-role-json').textContent(), /warnings|implied/)

  await page.goto(`${url}/console/access`)
  await page.getByTestId('system-key-new').click()
  await page.getByTestId('system-key-id').fill('desk')
  await page.getByTestId('access-new-roles-support').waitFor()
  await page.getByTestId('access-all-rights').getByText('all rights of root').waitFor()
  await axe()
  await shot(page, 'access-new-key')
  await page.getByTestId('access-new-roles-support').click()
  await page.getByTestId('system-key-save').click()
  await page.getByTestId('system-secret-dialog').waitFor()
  assert.deepEqual((await api('GET', '/key/desk/roles')).result, ['support'])
})
