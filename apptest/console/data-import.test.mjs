// Files as people have them, imported on the Data page by a newcomer.

import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { start, test, until } from './harness.mjs'
import { workbook, zip } from './workbook.mjs'

const { api } = await start({ locations: 'fra' })

const id = (page, name) => page.getByTestId(name)
const counted = async (name) => (await api('GET', `/collection/${name}/count`)).count
const file = (name, text) => ({ name, mimeType: 'text/plain', buffer: Buffer.from(text) })

const orders = 'order,paid,zip,qty\nA1,true,90210,1\nA2,false,01234,\nA3,,10115,3\n'

// choose opens the import of a new collection and chooses a file.
async function choose(page, open, collection, chosen, type = 2) {
  await api('POST', '/collection', { name: collection, type })
  await open(`data/${collection}?tab=import`)
  await id(page, 'data-import-file').setInputFiles(chosen)
}

test('files as people have them become the right documents', async ({ page, open }) => {
  const two = [{ n: 1, town: 'Ulm' }, { n: 2, town: 'Hof' }]
  const feature = { type: 'Feature', properties: { town: 'Zürich' }, geometry: { type: 'Point', coordinates: [8.5, 47.4] } }
  /** @type {[string, string | Buffer, any[]][]} */
  const cases = [
    ['array.jsonl', '[{"n":1,"town":"Ulm"},\n{"n":2,"town":"Hof"}]', two],
    ['mark.json', '\uFEFF{"n":1,"town":"Ulm"}\n{"n":2,"town":"Hof"}\n', two],
    ['texts.jsonl', '{"code":"3E5","n":null}', [{ code: '3E5', n: null }]],
    ['towns.geojson', JSON.stringify({ type: 'FeatureCollection', features: [feature] }, null, 1), [feature]],
    ['mongo.json', '{"_id":"p1","n":1}\n', [{ _key: 'p1', n: 1 }]],
    ['towns.csv.gz', gzipSync('n,town\n1,Ulm\n2,Hof\n'), two],
    ['orte.csv', Buffer.from('Ort;PLZ;Preis\nGörlitz;02826;7,50\nUlm;89073;12\n', 'latin1'), [{ Ort: 'Görlitz', PLZ: '02826', Preis: 7.5 }, { Ort: 'Ulm', PLZ: '89073', Preis: 12 }]],
    ['empty-rows.csv', 'n,town\r1,Ulm\r  \r2,Hof\r,\r', two],
    ['quoted.csv', 'sep=;\r\n"n";"town"\r\n"1";"Ulm"\r\n"2";"Hof"\r\n', two],
    ['spaces.csv', 'n, town\n1, Ulm\n2, Hof\n', two],
    ['wide.txt', Buffer.from('\uFEFFn\ttown\r\n1\tUlm\r\n2\tHof\r\n', 'utf16le'), two],
  ]
  await api('POST', '/collection', { name: 'cases' })
  await open('data/cases?tab=import')
  for (const [name, content, want] of cases) {
    await api('PUT', '/collection/cases/truncate')
    await id(page, 'data-import-file').setInputFiles(file(name, content))
    await page.getByRole('heading', { name }).waitFor()
    await id(page, 'data-import-start').click()
    await id(page, 'data-import-done').waitFor()
    const { result } = await api('GET', '/export/cases')
    assert.deepEqual(result.map(({ _key, ...rest }) => (want[0]._key ? { _key, ...rest } : rest)), want, name)
  }
  await id(page, 'data-import-file').setInputFiles(file('unnamed.csv', 'n,town,\n1,Ulm,old\n2,Hof,\n'))
  await id(page, 'data-import').getByText(/column 3/).first().waitFor()

  await id(page, 'data-import-file').setInputFiles(file('renamed.csv', 'sep=;\nn;town\n1;Aue\n2;Hof\n'))
  await id(page, 'data-import-preview').getByText('Aue').waitFor()
  await page.getByText('Change how the file is read').click()
  await id(page, 'data-import-columns').fill('rank,city')
  await id(page, 'data-import-columns').blur()
  await id(page, 'data-import-type-city').waitFor()
  assert.equal(await id(page, 'data-import-preview').getByText('Aue').count(), 1, 'new names replace the header, not the first row')
})

test('what was detected can be overridden', async ({ page, open, axe }) => {
  await choose(page, open, 'overridden', file('stock.csv', 'note|of|the|day\n7|1.500|03/04/2025|NA\n8||04/04/2025|Zoë\n'))
  await id(page, 'data-import-preview').waitFor()
  await page.getByText('Change how the file is read').click()
  await id(page, 'data-import-delimiter').selectOption('|')
  await id(page, 'data-import-encoding').selectOption('windows-1252')
  await id(page, 'data-import-decimal').selectOption(',')
  await id(page, 'data-import-empty').selectOption('omit')
  await id(page, 'data-import-header').uncheck()
  await id(page, 'data-import-preview').getByText('column4').waitFor()
  await axe()
  for (const [name, text] of [['above', '1'], ['null', 'NA'], ['dates', 'DD/MM/YYYY'], ['columns', 'n,sum,day,who']]) await id(page, `data-import-${name}`).fill(text)
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-done').waitFor()
  const { result } = await api('POST', '/cursor', { query: 'FOR d IN overridden SORT d.n RETURN UNSET(d, "_key", "_id", "_rev")' })
  assert.deepEqual(result, [{ n: 7, sum: 1500, day: '2025-04-03' }, { n: 8, day: '2025-04-04', who: 'ZoÃ«' }])
})

test('the preview shows the type of each column, and a filter finds what was imported', async ({ page, open, axe, narrow }) => {
  await choose(page, open, 'orders', file('orders.csv', orders))
  const type = (name) => id(page, `data-import-type-${name}`)
  await type('zip').waitFor()
  assert.deepEqual(await Promise.all(['order', 'paid', 'zip', 'qty'].map((name) => type(name).inputValue())), ['text', 'boolean', 'text', 'number'])
  await axe()
  await type('qty').selectOption('text')
  await until(() => type('qty').evaluate((node) => node === document.activeElement && node.value === 'text'), 'the choice stays, and the keyboard with it')
  await type('order').selectOption('number')
  await page.getByText(/^Line 2: .*"A1"/).waitFor()
  await type('order').selectOption('text')
  await id(page, 'data-import-key').selectOption('order')
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-done').waitFor()
  const { paid, zip, qty } = await api('GET', '/document/orders/A2')
  assert.deepEqual({ paid, zip, qty }, { paid: false, zip: '01234', qty: '' })

  await id(page, 'data-import-query').click()
  await id(page, 'query-editor').getByText('FOR d IN orders').waitFor()
  await id(page, 'query-result').getByText('A2').first().waitFor() // it runs at once: the console wrote it
  await page.goBack()
  await id(page, 'data-import').waitFor()
  await open(`data/orders?filter=${encodeURIComponent('{"conditions":[{"field":"paid","operator":"==","value":"true"}]}')}`)
  await id(page, 'data-foot').getByText('1 document shown').waitFor()
  assert.deepEqual((await page.getByRole('columnheader').allTextContents()).slice(0, 5), ['Key', 'order', 'paid', 'zip', 'qty'], 'the columns of the file in their order')
  assert.equal(await id(page, 'data-beyond').count(), 0)
  await narrow()
  await id(page, 'data-beyond').getByText('2 more columns to the right').waitFor()
  await id(page, 'data-table').locator('> *').first().evaluate((box) => { box.scrollLeft = box.scrollWidth })
  await id(page, 'data-beyond').waitFor({ state: 'detached' })
})

test('a value behind the preview decides on the type of its column, too', async ({ page, open }) => {
  const rows = Array.from({ length: 400 }, (_, n) => `${n},${10000 + n},${'x'.repeat(12_000)}`)
  await choose(page, open, 'late', file('late.csv', ['id,zip,pad', ...rows, 'last,01234,x'].join('\n')))
  await id(page, 'data-import-type-zip').waitFor()
  assert.equal(await id(page, 'data-import-type-zip').inputValue(), 'number')
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-turned').getByText('zip is text in all rows, because of values behind the preview').waitFor()
  assert.equal((await api('GET', '/document/late/7')).zip, '10007')
  await id(page, 'data-import-show').click()
  await page.locator('[data-row="0"]').waitFor()
})

test('a file that is no table is refused by name', async ({ page, open, axe }) => {
  await choose(page, open, 'pages', file('page.csv', '<!doctype html>\n<p>a, b</p>'))
  await id(page, 'data-error').getByText('a web page (HTML)').waitFor()
  assert.ok(await id(page, 'data-import-start').isDisabled())
  await axe()
  await id(page, 'data-import-file').setInputFiles({ name: 'pic.png', mimeType: 'image/png', buffer: Buffer.from('89504e470d0a1a0a', 'hex') })
  await id(page, 'data-error').getByText('a picture (PNG)').waitFor()
  await id(page, 'data-import-file').setInputFiles(file('good.csv', orders))
  await id(page, 'data-import-preview').waitFor()
})

test('rows without a key are not added to others without a question', async ({ page, open }) => {
  await choose(page, open, 'twice', file('orders.csv', orders))
  await id(page, 'data-import-preview').waitFor()
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-done').waitFor()
  await id(page, 'data-import-file').setInputFiles(file('orders.csv', orders))
  await id(page, 'data-import-done').waitFor({ state: 'detached' })
  await id(page, 'data-import-preview').waitFor()
  await id(page, 'data-import-start').click()
  await id(page, 'confirm').getByText('all of its rows will be there twice').waitFor()
  await id(page, 'confirm-cancel').click()
  assert.equal(await counted('twice'), 3)
  await id(page, 'data-import-start').click()
  await id(page, 'confirm-action').click()
  await id(page, 'data-import-done').waitFor()
  assert.equal(await counted('twice'), 6)
  await page.getByText('Change how the file is read').click()
  await id(page, 'data-import-format').selectOption('json')
  await id(page, 'data-error').getByText('the file cannot be imported').waitFor()
  assert.equal(await id(page, 'data-import-done').count(), 0, 'nothing says done above an error')
})

test('a double click imports a file once, and no other file is taken while it runs', async ({ page, open }) => {
  await choose(page, open, 'once', file('orders.csv', orders))
  await id(page, 'data-import-preview').waitFor()
  await id(page, 'data-import-start').dblclick()
  await id(page, 'data-import-done').waitFor()
  assert.equal(await counted('once'), 3)
  await page.route(/overwrite=true/, async (route) => {
    await id(page, 'data-import-file').setInputFiles(file('other.csv', 'a;b\n1;2\n'))
    await route.continue()
  })
  await id(page, 'data-import-overwrite').check()
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-empty-dialog-typed').fill('once')
  await id(page, 'data-import-empty-dialog-do').click()
  await id(page, 'data-import-line').getByText('3 rows: 3 new').waitFor()
  await id(page, 'data-import-done').waitFor()
})

test('edges whose ends are plain keys name the setting for that', async ({ page, open }) => {
  await choose(page, open, 'knows', file('knows.csv', '_from,_to,since\npeople/ann,people/bob,2019\nann,cy,2020\n'), 3)
  await id(page, 'data-import-note').getByText('_from has keys without a collection, such as "ann". Enter their collection in "Collection of _from".').waitFor()
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-ends').getByText('"Collection of _from"').waitFor()
  assert.equal(await counted('knows'), 1)
  await id(page, 'data-import-from').fill('people')
  await id(page, 'data-import-to').fill('people')
  await id(page, 'data-import-note').first().waitFor({ state: 'detached' })
  await id(page, 'data-import-overwrite').check()
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-empty-dialog-typed').fill('knows')
  await id(page, 'data-import-empty-dialog-do').click()
  await id(page, 'data-import-line').getByText('2 rows: 2 new').waitFor()
  await id(page, 'data-import-file').setInputFiles(file('other.csv', 'a,b\n1,2\n'))
  await id(page, 'data-import-note').getByText('The file has no column _from').waitFor()
})

test('a file can be imported before there is a collection for it', async ({ page, open, axe }) => {
  await open('data')
  await id(page, 'data-import-new-file').setInputFiles(file('2024 my orders.csv', orders))
  await id(page, 'data-create-dialog').waitFor()
  assert.equal(await id(page, 'data-create-name').inputValue(), 'my_orders')
  assert.equal(await id(page, 'data-create-kind').isVisible(), false, 'a table of rows needs no options')
  await axe()
  await id(page, 'data-create-dialog-do').click()
  await id(page, 'data-import-preview').getByText('A3').waitFor()
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-show').click()
  await id(page, 'data-foot').getByText('3 documents shown').waitFor()
})

test('a file that needs an option gets its collection, and one that no option reads gets none', async ({ page, open, shot, expect }) => {
  expect.errors(/400/)
  await open('data')
  await id(page, 'data-import-new-file').setInputFiles(file('report.pdf', '%PDF-1.7\n'))
  await page.getByText('the file cannot be imported').waitFor()
  assert.equal(await id(page, 'data-create-dialog').count(), 0)
  await id(page, 'data-import-new-file').setInputFiles(file('both.zip', zip({ 'a.csv': 'a\n1\n', 'b.csv': 'b\n2\n' })))
  await id(page, 'data-create-dialog').waitFor()
  await shot(page, 'data-import-new-option')
})

test('a table with a title, semicolons and decimal commas is imported as it is', async ({ page, open }) => {
  const rows = Array.from({ length: 200 }, (_, i) => `${i + 1};Köln;1.${String(i).padStart(3, '0')},50`)
  await choose(page, open, 'umsatz', file('umsatz.csv', ['Umsatz 2025;;', 'Nr;Ort;Umsatz', ...rows].join('\r\n')))
  await id(page, 'data-import-preview').getByText('1000.50').waitFor()
  await id(page, 'data-import-detected').getByText('delimiter semicolon, decimal comma, column names in line 2').waitFor()
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-done').waitFor()
  const { result } = await api('POST', '/cursor', { query: 'RETURN SUM(FOR u IN umsatz RETURN u.Umsatz)' })
  assert.deepEqual(result, [200 * 1000.5 + 199 * 100])
})

// imported runs the import and returns the sorted values of one field.
async function imported(page, collection, field) {
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-done').waitFor()
  return (await api('GET', `/export/${collection}`)).result.map((row) => row[field]).sort()
}

test('each column of a workbook gets one type', async ({ page, open }) => {
  await choose(page, open, 'mixed', file('mixed.xlsx', workbook({ one: [['n', 'code'], [1, 7], [2, 'A8']] })))
  assert.deepEqual(await imported(page, 'mixed', 'code'), ['7', 'A8'])
})

test('given column names replace the header of the chosen sheet', async ({ page, open }) => {
  const table = (...towns) => [['n', 'town', 'size'], ...towns.map((town, n) => [n, town, 5])]
  await choose(page, open, 'sheets', file('sheets.xlsx', workbook({ titled: [['Towns'], [], ...table('Bonn', 'Kiel')], plain: table('Aue', 'Hof', 'Ulm') })))
  await id(page, 'data-import-detected').getByText('column names in line 3').waitFor()
  await page.getByText('Change how the file is read').click()
  await id(page, 'data-import-columns').fill('rank,city,area')
  await id(page, 'data-import-sheet').fill('plain')
  await id(page, 'data-import-sheet').blur()
  await id(page, 'data-import-preview').getByText('Ulm').waitFor()
  assert.deepEqual(await imported(page, 'sheets', 'city'), ['Aue', 'Hof', 'Ulm'])
})

test('a file without a header may repeat a value in its first row', async ({ page, open, shot }) => {
  await choose(page, open, 'headerless', file('towns.csv', '1,1,Ulm\n2,5,Hof'))
  await id(page, 'data-error').waitFor()
  await id(page, 'data-import-header').uncheck()
  assert.deepEqual(await imported(page, 'headerless', 'column3'), ['Hof', 'Ulm'])
  await shot(page, 'data-import-headerless')
})

test('a sheet without a header may have empty columns', async ({ page, open }) => {
  const rows = Array.from({ length: 300 }, (_, n) => ['', n, n === 299 ? 'late' : '', 'Ulm'])
  await choose(page, open, 'gaps', file('gaps.xlsx', workbook({ one: rows })))
  await id(page, 'data-import-detected').getByText('Excel workbook').waitFor()
  await page.getByText('Change how the file is read').click()
  await id(page, 'data-import-header').uncheck()
  await id(page, 'data-import-preview').getByText('column4').first().waitFor()
  await imported(page, 'gaps', 'column4')
  const { result } = await api('POST', '/cursor', { query: 'RETURN (FOR d IN gaps SORT d.column2 RETURN [d.column1, d.column2, d.column3, d.column4])' })
  assert.deepEqual(result, [rows])
})

test('one of several files in an archive can be chosen', async ({ page, open }) => {
  await choose(page, open, 'archived', file('towns.zip', zip({ 'a.csv': 'n,town\n1,Ulm\n', 'b.csv': 'n,town\n2,Hof\n' })))
  await id(page, 'data-error').waitFor()
  await id(page, 'data-import-member').fill('b.csv')
  await id(page, 'data-import-member').blur()
  assert.deepEqual(await imported(page, 'archived', 'town'), ['Hof'])
})

test('undecided rows are not reported as rejected', async ({ page, open, shot }) => {
  await choose(page, open, 'undecided', file('orders.csv', orders))
  const badRows = [3, 4].map((line) => ({ line, errorMessage: 'the deadline has passed' }))
  await page.route(/details=true/, (route) => route.fulfill({ status: 201, json: { rows: 3, created: 1, updated: 0, ignored: 0, errors: 2, undecided: 2, badRows } }))
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-failed').waitFor()
  assert.match(await id(page, 'data-import-line').textContent(), /0 rejected, 2 undecided$/)
  assert.match(await id(page, 'data-import-undecided').textContent(), /2 rows may or may not have been written.*second time/)
  assert.equal(await id(page, 'data-import-done').count(), 0)
  await id(page, 'data-import-report').scrollIntoViewIfNeeded()
  await shot(page, 'data-import-undecided')
})

// leaveImport starts an import, opens another page, and returns the upload, which has not reached the location yet.
async function leaveImport(page, open, collection) {
  await choose(page, open, collection, file('orders.csv', orders))
  let upload = null
  await page.route(/details=true/, (route) => { upload = route })
  await id(page, 'data-import-start').click()
  await until(() => upload, 'the upload starts')
  await id(page, 'nav-system').click()
  await id(page, 'page-system').waitFor()
  return upload
}

test('an import continues when its tab is left', async ({ page, open, shot }) => {
  const upload = await leaveImport(page, open, 'left')
  await page.goBack()
  await id(page, 'data-import-cancel').waitFor()
  await id(page, 'data-tab-documents').click()
  await upload.continue()
  await id(page, 'toast').getByText('3 rows: 3 new').waitFor()
  await id(page, 'data-tab-import').click()
  await id(page, 'data-import-done').waitFor()
  await shot(page, 'data-import-left')
  assert.equal(await counted('left'), 3)
})

test('an import stops when another user signs in', async ({ page, open, planet }) => {
  await leaveImport(page, open, 'stopped')
  await page.evaluate((key) => { location.hash = `apikey=${key}` }, planet.key)
  await id(page, 'confirm-action').click()
  await id(page, 'toast').getByText('An import was stopped').waitFor()
  assert.equal(await counted('stopped'), 0)
})

test('a truncation in several steps is refused on request, and otherwise warns', async ({ page, open }) => {
  await api('POST', '/collection', { name: 'halves', placement: { shardBy: '_key', shards: 2 } })
  await api('POST', '/document/halves', { _key: 'a' })
  await open('data/halves')
  await id(page, 'data-truncate').click()
  await id(page, 'data-truncate-dialog-typed').fill('halves')
  await id(page, 'data-truncate-atomic').check()
  await id(page, 'data-truncate-dialog-do').click()
  await id(page, 'data-truncate-dialog').getByText('nothing was removed').waitFor()
  assert.equal(await counted('halves'), 1)
  await id(page, 'data-truncate-atomic').uncheck()
  await id(page, 'data-truncate-dialog-do').click()
  await id(page, 'toast').getByText('emptied by itself').waitFor()
  assert.equal(await counted('halves'), 0)
})
