// Conflicts on the Data page: both values, what has become of them, and a way to use the other one.

import assert from 'node:assert/strict'
import { before } from 'node:test'
import { start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'fra,syd,tok' })

before(async () => {
  for (const name of ['places', 'empty']) await api('POST', '/collection', { name })
})

const id = (page, name) => page.getByTestId(name)

async function cutTokyo() {
  for (const [from, to] of [['tok', 'fra'], ['fra', 'tok'], ['tok', 'syd'], ['syd', 'tok']]) await api('PUT', `/mesh/links/${from}/${to}`, { state: 'cut' })
}

test('conflicts show both values, and the other one can be used', async ({ page, open, axe, shot }) => {
  await api('POST', '/document/places?overwrite=true', { _key: 'both', name: 'start', at: { lat: 1, lon: 1 } })
  await until(async () => (await api('GET', '/document/places/both', undefined, { at: 2, fail: false })).name === 'start', 'it is in Tokyo')
  await cutTokyo()
  await api('PATCH', '/document/places/both', { name: 'from fra' })
  await api('PATCH', '/document/places/both', { name: 'from tok' }, { at: 2 })
  await api('DELETE', '/mesh/links')
  const [found] = await until(async () => {
    const { result } = await api('GET', '/conflicts?collection=places')
    return result.some((one) => one.key === 'both') && result.filter((one) => one.key === 'both')
  }, 'the conflict is noted')
  await open('data?tab=conflicts')
  await id(page, 'data-conflicts-collection').selectOption('places')
  const row = id(page, 'data-conflicts').locator('.table-body .table-row').filter({ hasText: 'places/both' })
  await row.getByText(found.kept.value).waitFor()
  await row.getByText(found.lost.value).waitFor()
  await axe()
  await shot(page, 'data-conflicts', { clip: { x: 0, y: 0, width: 1280, height: 300 } })
  await row.getByText('kept value in use').waitFor()
  await row.getByText('places/both').click()
  await id(page, 'data-conflict').getByText('the later write was kept').waitFor()
  await axe()
  await id(page, 'data-conflict-do').click()
  await id(page, 'data-conflict').waitFor({ state: 'detached' })
  const now = await api('GET', '/document/places/both')
  assert.equal(now.name, found.lost.value)
  assert.deepEqual(now.at, { lat: 1, lon: 1 })
  await row.getByText('settled: lost value in use').waitFor()
  await id(page, 'data-conflicts-reload').click()
  await row.getByText('settled: lost value in use').waitFor()
  await row.getByText('places/both').click()
  await id(page, 'data-conflict-document').click()
  await id(page, 'data-document-key').getByText('both').waitFor()
  await api('PATCH', '/document/places/both', { name: 'a third' })
  await open('data?tab=conflicts')
  await row.getByText('settled: changed since').waitFor()
  await id(page, 'data-conflicts-collection').selectOption('empty')
  await id(page, 'data-conflicts-empty').waitFor()
})

test('conflicts come a page at a time', async ({ page, open }) => {
  await api('POST', '/collection', { name: 'pairs' })
  const keys = Array.from({ length: 130 }, (_, i) => `p${String(i).padStart(3, '0')}`)
  await api('POST', '/document/pairs', keys.map((_key) => ({ _key, v: 0 })))
  await until(async () => (await api('GET', '/collection/pairs/count', undefined, { at: 2, fail: false })).count === 130, 'they are in Tokyo')
  await cutTokyo()
  await api('PATCH', '/document/pairs', keys.map((_key) => ({ _key, v: 1 })))
  await api('PATCH', '/document/pairs', keys.map((_key) => ({ _key, v: 2 })), { at: 2 })
  await api('DELETE', '/mesh/links')
  let result = []
  await until(async () => { ({ result } = await api('GET', '/conflicts?collection=pairs&limit=1000')); return result.length === 130 }, 'all are noted')
  await open('data/pairs?tab=conflicts')
  const table = id(page, 'data-conflicts').locator('[role=grid]')
  const first = (one) => table.locator('[aria-rowindex="2"]').getByText(`pairs/${one.key}`).waitFor()
  await first(result.at(-1))
  await id(page, 'data-conflicts-order').selectOption('oldest').then(() => first(result[0]))
  const bottom = () => table.evaluate((node) => { node.scrollTop = node.scrollHeight })
  await until(async () => bottom().then(() => table.getAttribute('aria-rowcount')).then((n) => n === '131'), 'both pages have come')
  await bottom().then(() => table.locator('[aria-rowindex="131"]').getByText('pairs/').waitFor()) // the second page may have come after the last look
})

test('a conflict of a definition shows both settings', async ({ page, open, axe, shot }) => {
  await api('POST', '/collection', { name: 'defined' })
  await until(async () => (await api('GET', '/collection/defined', undefined, { at: 2, fail: false })).name === 'defined', 'it is in Tokyo')
  await cutTokyo()
  for (const at of [0, 2]) await api('PUT', '/collection/defined/properties', { schema: { rule: { required: [`field${at}`] } } }, { at })
  await api('DELETE', '/mesh/links')
  await until(async () => (await api('GET', '/conflicts?collection=defined')).result.length === 1, 'the conflict is noted')
  await open('data/defined?tab=conflicts')
  await id(page, 'data-conflicts').locator('.table-body .table-row').filter({ hasText: 'schema' }).click()
  await id(page, 'data-conflict').getByText('changed this setting').waitFor()
  assert.equal(await id(page, 'data-conflict-do').count(), 0)
  await axe()
  await shot(page, 'data-conflict-definition')
})
