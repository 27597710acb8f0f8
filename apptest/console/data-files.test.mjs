// Files in and out of the Data page, what is kept of typed texts, and the parts of it that need no browser.

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test as plain } from 'node:test'
import { literal, queryFrom, queryText } from '../../console/pages/data/filter.js'
import { ElementStream, elements, members } from '../../console/pages/data/scan.js'
import { canonical, differences, merged, parsePath, pathText, put, read, write } from '../../console/pages/data/tree.js'
import { start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'fra' })
const folder = mkdtempSync(join(tmpdir(), 'selvedge-data-'))
after(() => rmSync(folder, { recursive: true, force: true }))

before(async () => {
  for (const name of ['places', 'many', 'empty']) await api('POST', '/collection', { name })
  await api('POST', '/document/places', '{"_key":"fra","name":"Frankfurt","at":{"lat":50.110},"long":12345678901234567890}')
  await api('POST', '/document/places', { _key: 'odd', name: 'a "quoted", text', tags: ['x'], '=sum': '-1+2', below: -3 })
  await api('POST', '/document/many', Array.from({ length: 1200 }, (_, n) => (n < 1100 ? { _key: `k${String(n).padStart(4, '0')}`, n } : { _key: `k${n}`, n, late: '12E4' })))
})

const id = (page, name) => page.getByTestId(name)

plain('an answer that breaks off is not taken for the whole', () => {
  const stream = new ElementStream('result')
  assert.deepEqual(stream.push('{"error":false,"code":200,"resu'), [])
  assert.deepEqual(stream.push('lt":[{"a":"]"},{"b":'), ['{"a":"]"}'])
  assert.throws(() => stream.end(), /ends before/)
  assert.deepEqual(stream.push('1}]}'), ['{"b":1}'])
  stream.end()
})

plain('texts are taken apart without a change of a digit', () => {
  assert.deepEqual(elements(' [1.50, "a]\\\\" ,{"x":[2]}, null ] '), ['1.50', '"a]\\\\"', '{"x":[2]}', 'null'])
  assert.deepEqual(members('{"a" : 1e400, "b\\"" : {"c":"}"}}'), [{ name: 'a', text: '1e400' }, { name: 'b"', text: '{"c":"}"}' }])
  assert.equal(canonical('{"b":1.50,"a":[ {"y":1,"x":2} ]}'), '{"a":[{"x":2,"y":1}],"b":1.50}')
  for (const path of [['a', 'b.c`', 'd'], [''], ['x y', '']]) assert.deepEqual(parsePath(pathText(path)), path)
  assert.throws(() => parsePath('a..b'))
  assert.throws(() => parsePath('a.'))
})

plain('versions are compared with what both came from, and merged by choice', () => {
  const base = read('{"a":1,"b":{"x":1,"y":2},"c":3,"e":1}')
  const mine = read('{"a":2,"b":{"x":1,"y":3},"c":3}')
  const theirs = read('{"a":5,"b":{"x":9,"y":2},"d":1,"e":1}')
  const list = differences(base, mine, theirs)
  assert.deepEqual(list.map((one) => [pathText(one.path), one.side]), [['a', 'both'], ['b.x', 'theirs'], ['b.y', 'mine'], ['c', 'theirs'], ['d', 'theirs'], ['e', 'mine']])
  assert.equal(write(merged(theirs, list, list.map((one) => (one.side === 'theirs' ? 'theirs' : 'mine')))), '{"a":2,"b":{"x":9,"y":3},"d":1}')
  assert.equal(write(put(read('{"a":{"b":1}}'), ['a', 'b'], undefined)), '{"a":{}}')
  assert.equal(write(put(read('{"a":1}'), ['q', 'r'], undefined)), '{"a":1}')
})

plain('a filter is a query in which values are literals', () => {
  const filter = { conditions: [{ field: 'a.filter', operator: '>=', value: '3' }, { field: '`x y`', operator: 'in', value: 'a, 2' }, { field: '', operator: '==', value: '' }], sort: 'a', descending: true }
  assert.equal(queryText('for', filter), 'FOR d IN `for`\n  FILTER d.a["filter"] >= 3\n  FILTER d["x y"] IN ["a", 2]\n  SORT d.a DESC, d._key\n  RETURN d')
  assert.equal(queryFrom(queryText('c', { conditions: [], sort: '', descending: false }), 200), 'FOR d IN c\n  SORT d._key\n  LIMIT 200, 1000000000\n  RETURN d')
  assert.deepEqual(['7', '"7"', 'x"y', '', '01', 'null'].map(literal), ['7', '"7"', '"x\\"y"', '""', '"01"', 'null'])
})

test('a file is previewed and imported, and rejected rows are listed by line', async ({ page, open, axe }) => {
  const file = join(folder, 'cities.csv')
  const lines = ['code,name,people,empty', 'HND,"Tokyo, ""Haneda""",14000000,', 'GRU,São Paulo,12300000.50,', '"a b",bad key,1,', 'HND,again,2,', 'LIS,007,3,', 'OPO,short']
  writeFileSync(file, lines.join('\r\n'))
  await open('data/empty?tab=import')
  await id(page, 'data-import-file').setInputFiles(file)
  await id(page, 'data-import-preview').getByText('Tokyo, "Haneda"').waitFor()
  await id(page, 'data-import-detected').getByText('Read as CSV, UTF-8, delimiter comma').waitFor()
  await id(page, 'data-import-key').selectOption('code')
  await axe()
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-done').waitFor()
  await id(page, 'data-import-line').getByText('6 rows: 3 new, 0 changed, 0 skipped, 3 rejected').waitFor()
  const failed = id(page, 'data-import-failed')
  await failed.getByText(/Line 4: /).waitFor()
  await failed.getByText(/Line 5: /).waitFor()
  await failed.getByText(/Line 7: /).waitFor()
  const [report] = await Promise.all([page.waitForEvent('download'), id(page, 'data-import-report').click()])
  assert.match(readFileSync(await report.path(), 'utf8'), /^\{"document":\{"code":"a b".*"line":4\}\n/)
  const text = await api('GET', '/document/empty/GRU', undefined, { raw: true })
  assert.match(text, /"people":12300000\.50/)
  assert.match(text, /"empty":""/)
  assert.equal((await api('GET', '/document/empty/LIS')).name, '007')
})

test('an import waits for an overloaded location, and can be cancelled', async ({ page, open }) => {
  await api('POST', '/collection', { name: 'cancelled' })
  await open('data/cancelled?tab=import')
  await id(page, 'data-import-file').setInputFiles({ name: 'rows.jsonl', mimeType: 'text/plain', buffer: Buffer.from('{"_key":"x"}\n') })
  await id(page, 'data-import-preview').waitFor()
  let sent = 0
  let refused = 1
  await page.route(/\/import\?/, async (route) => {
    sent += 1
    if (sent === refused) await route.fulfill({ status: 503, headers: { 'Retry-After': '1' }, contentType: 'application/json', body: '{"error":true,"code":503,"errorNum":30001,"errorMessage":"overloaded","errorCode":"overloaded"}' })
    else if (sent === 2) await id(page, 'data-import-cancel').click()
    else await route.continue()
  })
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-cancelled').getByText('Rows that were written stay').waitFor()
  assert.equal(sent, 2)

  // Without a cancellation, the retry writes the row.
  await open('data/cancelled?tab=import')
  await id(page, 'data-import-file').setInputFiles({ name: 'rows.jsonl', mimeType: 'text/plain', buffer: Buffer.from('{"_key":"y"}\n') })
  await id(page, 'data-import-preview').waitFor()
  refused = sent + 1 // the preview has used the same route
  await id(page, 'data-import-start').click()
  await id(page, 'data-import-done').waitFor()
  assert.equal(sent, refused + 1)
  assert.equal((await api('GET', '/document/cancelled/y'))._key, 'y')
})

test('an export is a file with all digits, and a filter exports what it finds', async ({ page, open }) => {
  await open('data/places?tab=export')
  const exported = async () => {
    const [download] = await Promise.all([page.waitForEvent('download'), id(page, 'data-export-start').click()])
    await id(page, 'data-export-done').waitFor()
    return readFileSync(await download.path(), 'utf8')
  }
  const lines = (await exported()).trim().split('\n')
  assert.equal(lines.length, (await api('GET', '/collection/places/count')).count)
  assert.match(lines.find((line) => line.includes('"_key":"fra"')), /"long":12345678901234567890/)
  await id(page, 'data-export-format').selectOption('csv')
  const table = await exported()
  assert.match(table, /^_key,/)
  assert.match(table, /"a ""quoted"", text"/)
  for (const cell of ["'=sum", "'-1+2", '-3']) assert.ok(table.split(/,|\r\n/).includes(cell), `${cell} in ${table}`)
  await id(page, 'data-export-formulas').uncheck()
  assert.doesNotMatch(await exported(), /'/)
  await id(page, 'data-export-what').selectOption('query')
  await id(page, 'data-export-query').fill('FOR d IN many FILTER d.n < 3 SORT d.n RETURN d')
  await id(page, 'data-export-format').selectOption('array')
  assert.deepEqual(JSON.parse(await exported()).map((row) => row.n), [0, 1, 2])
  await id(page, 'data-export-query').fill('FOR d IN many REMOVE d IN many')
  await id(page, 'data-export-start').click()
  await id(page, 'data-error').waitFor()
})

test('columns that come late in an export are in the table, and their texts stay texts', async ({ page, open }) => {
  await open('data/many?tab=export')
  await id(page, 'data-export-format').selectOption('csv')
  const [download] = await Promise.all([page.waitForEvent('download'), id(page, 'data-export-start').click()])
  const lines = readFileSync(await download.path(), 'utf8').trim().split('\r\n')
  assert.deepEqual([lines.length, lines[0], lines[1], lines.at(-1)], [1201, '_key,n,late', 'k0000,0,', 'k1199,1199,"12E4"'])
})

test('what was typed and not saved is offered again after other pages, and the browser warns', async ({ page, open }) => {
  await api('POST', '/document/places?overwrite=true', { _key: 'lamp', light: 1 })
  const asked = []
  page.on('dialog', (dialog) => { asked.push(dialog.type()); dialog.accept() })
  const warns = () => page.evaluate(() => !window.dispatchEvent(new Event('beforeunload', { cancelable: true })))
  await open('data/places/lamp')
  await id(page, 'data-mode-edit').click()
  await id(page, 'data-editor').getByText('light').waitFor()
  assert.equal(await warns(), false)
  await id(page, 'data-editor').locator('.cm-content').click()
  await page.keyboard.press('ControlOrMeta+a')
  await page.keyboard.insertText('{"light": 2, "mine": true}')
  await until(async () => !(await id(page, 'data-save').isDisabled()), 'it can be saved')
  assert.equal(await warns(), true)
  await id(page, 'nav-planet').click()
  await id(page, 'page-planet').waitFor()
  assert.equal(await warns(), true)
  await api('PATCH', '/document/places/lamp', { theirs: true })
  await page.goBack()
  await id(page, 'data-draft').getByText('Another client has changed it since').waitFor()
  await id(page, 'data-draft-take').click()
  await id(page, 'data-editor').getByText('mine').waitFor()
  await id(page, 'data-save').click()
  await id(page, 'data-merge').waitFor()
  await id(page, 'data-merge-save').click()
  await until(async () => (await api('GET', '/document/places/lamp')).mine === true, 'mine is saved')
  assert.equal((await api('GET', '/document/places/lamp')).theirs, true)
  await until(async () => !(await warns()), 'nothing is left to warn of')
  await page.reload()
  await id(page, 'data-marked').getByText('mine').waitFor()
  assert.deepEqual(asked, [])
  await api('DELETE', '/document/places/lamp')
})
