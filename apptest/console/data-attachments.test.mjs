// The files of a document on the Data page, and their isolation from the console and from sites.

import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { before } from 'node:test'
import { start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'fra' })

before(() => api('POST', '/collection', { name: 'parcels', files: { maxSize: 100_000 } }))

const script = '<script>localStorage.ran = "yes"</script>'
const active = {
  'page.html': ['text/html', `<h1>Für Zoë</h1>${script}`],
  'parcel.svg': ['image/svg+xml', `<svg xmlns="http://www.w3.org/2000/svg" width="160" height="90"><rect x="40" y="20" width="80" height="55" fill="peru"/>${script}</svg>`],
}
const row = (page, name) => page.getByTestId('data-file').filter({ hasText: name })
const upload = (page, name, mimeType, content) => page.getByTestId('data-files-input').setInputFiles({ name, mimeType, buffer: Buffer.from(content) })

test('files are uploaded, previewed, kept by an edit, downloaded and removed', async ({ page, open, axe, shot, narrow }) => {
  await api('POST', '/document/parcels', { _key: 'p', kg: 1 })
  await open('data/parcels/p')
  for (const [name, file] of Object.entries(active)) await upload(page, name, ...file)
  assert.equal(await row(page, 'page.html').locator('pre').textContent(), active['page.html'][1])
  await until(() => row(page, 'parcel.svg').locator('img[src^="data:"]').evaluate((image) => image.naturalWidth === 160), 'the preview')
  assert.equal(await page.evaluate('localStorage.ran'), undefined)
  await axe()
  await shot(page, 'data-attachments')

  await page.getByTestId('data-mode-edit').click()
  const editor = page.getByTestId('data-editor').locator('.cm-content')
  assert.doesNotMatch(await editor.textContent(), /_files/)
  await editor.click()
  await page.keyboard.press('ControlOrMeta+a')
  await page.keyboard.insertText('{"kg": 2}')
  const [name, log] = ['<b>log 50%.txt', '€'.repeat(10_000)]
  await upload(page, name, 'text/plain', log)
  assert.match(await row(page, name).locator('pre').textContent(), /^€{5461}$/)
  await page.getByTestId('data-save').click()
  await page.getByText('p is saved').first().waitFor()
  const { kg, _files } = await api('GET', '/document/parcels/p')
  assert.deepEqual([kg, Object.keys(_files).length], [2, 3])

  const [download] = await Promise.all([page.waitForEvent('download'), row(page, name).getByTestId('data-file-download').click()])
  assert.equal(await text(await download.createReadStream()), log)
  await upload(page, name, 'text/plain', 'x'.repeat(100_001))
  await page.getByTestId('confirm-action').click()
  await page.getByTestId('data-files').getByTestId('data-error').waitFor()
  await narrow()
  await row(page, name).scrollIntoViewIfNeeded()
  await shot(page, 'data-attachments-phone')
  await row(page, name).getByTestId('data-file-remove').click()
  await page.getByTestId('confirm-action').click()
  await row(page, name).waitFor({ state: 'detached' })

  await open('data/parcels?tab=export')
  await page.getByTestId('data-export-start').click()
  await page.getByTestId('data-export-files').getByText('2 attached files').waitFor()
})

test("an application's own _files stays in the editor", async ({ page, open }) => {
  await api('POST', '/document/parcels', { _key: 'own', _files: { a: { id: 'mine' } } })
  await open('data/parcels/own')
  await page.getByTestId('data-mode-edit').click()
  await page.getByTestId('data-editor').getByText('mine').waitFor()
  assert.equal(await page.getByTestId('data-file').count(), 0)
})

test('a link to a page or an SVG runs nothing in the origin of the console or of a site', async ({ page, planet, url }) => {
  const fabric = 'shop'
  await api('POST', '/database', { name: fabric })
  await api('PUT', '/site', { files: { 'index.html': btoa('<title>shop</title>') } }, { fabric })
  await api('POST', '/collection', { name: 'parcels' }, { fabric })
  await api('POST', '/document/parcels', { _key: 'p' }, { fabric })
  const files = { ...active, 'disguised.html': ['text/plain', active['page.html'][1]] }
  for (const [name, [type, content]] of Object.entries(files)) await api('PUT', `/files/parcels/p/${name}`, content, { fabric, headers: { 'Content-Type': type } })
  const link = async (name) => (await api('POST', `/files/parcels/p/${name}/link`, {}, { fabric })).url

  for (const home of [`${url}/console/app/icon.svg`, `http://shop.localhost:${planet.port}/`]) {
    await page.goto(new URL(await link('disguised.html'), home).href)
    assert.deepEqual(await page.evaluate('[origin, document.contentType]'), ['null', 'text/plain'])
    await page.goto(home)
    for (const name of Object.keys(active)) {
      const [download] = await Promise.all([page.waitForEvent('download'), page.evaluate((to) => { location.href = to }, await link(name))])
      assert.equal(download.suggestedFilename(), name)
    }
    assert.equal(await page.evaluate('localStorage.ran'), undefined)
  }
})
