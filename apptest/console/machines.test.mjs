// A location of several machines, on the System and Planet pages.

import assert from 'node:assert/strict'
import { start, test } from './harness.mjs'

await start({ locations: 'fra', args: ['--machines', '3'] })

test('the machines of a location are shown with their states', async ({ page, open, api, axe }) => {
  await api('POST', '/machines/c/drain')
  await open('system')
  const table = page.getByTestId('system-machines')
  for (const state of ['drained', 'owner', 'follower']) await table.getByText(state, { exact: true }).waitFor()
  assert.deepEqual(await table.getByRole('rowheader').allTextContents(), ['a', 'b', 'c'])
  assert.equal(await page.getByRole('region', { name: 'Replica sets' }).count(), 0)
  await axe()
  await open('planet?location=fra')
  await page.getByTestId('planet-machines').getByText('drained').waitFor()
})
