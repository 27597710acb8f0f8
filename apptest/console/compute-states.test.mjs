// The Compute page: the states and errors of functions and pipelines agree with what they do, and the form of a function is readable.

import assert from 'node:assert/strict'
import http from 'node:http'
import { after, test as plainTest } from 'node:test'
import { layout } from '../../console/pages/compute/flowlayout.js'
import { graphOf, stallOf } from '../../console/pages/compute/flowmodel.js'
import { start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'fra,syd,tok' })
const [fra, syd] = [0, 1]

const figure = (page, worker, name) => page.locator(`[data-worker="${worker}"][data-figure=${name}]`)
const publish = (stream, value, at) => api('POST', `/streams/${stream}/messages`, [{ value }], { at })
const arrived = (path, at) => until(async () => !(await api('GET', path, undefined, { at, fail: false })).error, `${path} has arrived`)
const firstOf = async (stream, at) => (await api('GET', `/streams/${stream}/messages?after=earliest&wait=20`, undefined, { at })).result[0]?.value

test('no part of the form of a function is drawn over another', { viewport: { width: 1440, height: 900 } }, async ({ page, open, shot, narrow }) => {
  await open('compute/functions')
  await page.getByTestId('compute-public').waitFor()
  // The fields whose text or controls reach beyond their cell of the grid.
  const overflowing = () => page.evaluate(() => [...document.querySelectorAll('.compute-settings > *')]
    .filter((cell) => cell.scrollWidth > cell.clientWidth + 1).map((cell) => cell.textContent))
  await shot(page, 'compute-form')
  assert.deepEqual(await overflowing(), [])
  await narrow()
  assert.deepEqual(await overflowing(), [])
})

test('the data flow shows connections, rates, backlog and the cause of a stall', { viewport: { width: 1440, height: 900 } }, async ({ page, open, shot, axe }) => {
  const edge = (/** @type {string} */ id) => page.locator(`[data-edge="${id}"]`)
  await open('compute/flow')
  await page.getByText('No functions or pipelines yet').waitFor()
  await api('PUT', '/pipelines/enrich', { text: `CREATE STREAM orders (id STRING); CREATE TABLE customers (city STRING);
    INSERT INTO parcels SELECT orders.id, customers.city FROM orders LEFT JOIN customers ON customers._key == orders.id;` })
  await api('PUT', '/pipelines/archive', { text: 'CREATE STREAM orders (id STRING); CREATE TABLE history (id STRING); INSERT INTO history SELECT id FROM orders;', active: false })
  await api('PUT', '/functions/ship', { code: "export default (event, db) => { db.insert('customers', {}) }", stream: 'parcels' })
  await arrived('/functions/ship', syd)
  await open('compute')
  await page.getByTestId('compute-flow').click()
  await until(async () => {
    await publish('orders', { id: 'a' }, syd) // not the console's location
    return /[1-9].*\/s/.test(await edge('output: pipeline enrich > stream parcels').textContent())
  }, 'the output has a rate')
  await edge('lookup: collection customers > pipeline enrich').waitFor()
  await edge('output: function ship > collection customers').waitFor()
  await edge('input: stream orders > pipeline archive').getByText(/\d waiting/).waitFor()
  await page.getByTestId('flow-stalls').getByText('archive: It is stopped').waitFor()
  await shot(page, 'compute-flow')
  await axe(page)
  await page.getByTestId('flow-filter').fill('hist')
  assert.deepEqual((await page.locator('.flow-node > bdi').allTextContents()).sort(), ['archive', 'history', 'orders'])
})

test('a pipeline shows that it has dropped late events', {}, async ({ page, open, shot }) => {
  await api('PUT', '/pipelines/minutes', { text: 'CREATE STREAM beats (v LONG); INSERT INTO pulse SELECT count() AS n FROM beats WINDOW TUMBLING_TIME(1 min);' })
  await api('POST', '/streams/beats/messages', [{ value: {} }, { value: {}, eventTime: 1000 }])
  await open('compute/pipelines/minutes')
  await page.getByTestId('compute-warnings').getByText(/dropped 1 late event: raise @App:idle/).waitFor()
  await shot(page, 'compute-late')
  await api('DELETE', '/pipelines/minutes')
})

/** @param {string} name @param {string[][]} streams pairs of use and name */
const pipelineWith = (name, streams) => ({
  kind: 'pipeline', name, state: 'running', why: '', rate: 0, waiting: 0, errors: 0, about: {},
  connections: streams.map(([use, stream]) => ({ use, kind: 'stream', name: stream, rate: 0, backlog: 0 })),
})

plainTest('nothing overlaps in a data flow of 100 nodes with cycles', () => {
  const { boxes, routes } = layout(graphOf(Array.from({ length: 50 }, (_, i) => pipelineWith(`p${i}`, [['input', `s${i >> 2}`], ['lookup', `s${i * 7 % 50}`], ['output', `s${i}`]]))))
  const all = [...boxes.values(), ...[...routes.values()].map((route) => route.label)]
  assert.equal(all.length, 250)
  all.forEach((a, i) => assert.ok(all.slice(0, i).every((b) => a.x !== b.x || Math.abs(a.y - b.y) >= (a.height + b.height) / 2)))
})

plainTest('a long chain runs downwards, and small parts stand side by side, within the width', () => {
  const chain = Array.from({ length: 12 }, (_, i) => pipelineWith(`p${i}`, [['input', `s${i}`], ['output', `s${i + 1}`]]))
  const { boxes, width } = layout(graphOf([...chain, ...['a', 'b'].map((name) => pipelineWith(name, []))]), 1000)
  const [first, last, a, b] = ['p0', 'p11', 'a', 'b'].map((name) => boxes.get(`pipeline ${name}`))
  assert.ok(width <= 1000 && first.x === last.x && first.y < last.y)
  assert.ok(a.y === b.y && first.x + first.width < a.x && a.x + a.width < b.x)
})

plainTest('a watermark is the cause of a stall only if something waits for it', () => {
  const idle = { ...pipelineWith('p', [['output', 'b']]), about: { watermark: 1000, heldBy: { stream: 'a', location: 'syd' } } }
  assert.equal(stallOf(idle, [{ name: 'syd', state: 'up' }], 100_000), '')
  assert.match(stallOf(idle, [{ name: 'syd', state: 'down' }], 100_000), /stream a of syd, which is unreachable/)
  assert.match(stallOf({ ...idle, rate: 5 }, [], 100_000), /writes no rows.*stream a of syd/)
  assert.equal(stallOf({ ...idle, rate: 5 }, [], 2000), '')
})

test('errors count the faults that no counter has', async ({ page, open, shot }) => {
  await api('PUT', '/pipelines/calls', { text: `CREATE STREAM rings (n LONG);
    CREATE SINK absent WITH (type = 'query-worker', query.worker.name = 'absent') (n LONG); INSERT INTO absent SELECT n FROM rings;` })
  await publish('rings', { n: 1 }, fra)
  assert.match((await firstOf('calls-faults', fra)).error, /absent/)
  await api('POST', '/streams/signups')
  await api('PUT', '/functions/enrol', { code: 'export default () => {}', stream: 'signups' })
  await publish('enrol-faults', { error: 'from before the last start of the location' }, fra)
  await open('compute')
  await figure(page, 'pipeline calls', 'errors').getByText('1', { exact: true }).waitFor()
  await figure(page, 'function enrol', 'errors').getByText('1', { exact: true }).waitFor()
  await shot(page, 'compute-errors')
})

test('refusals are no errors, and what is not due does not wait', async ({ page, open, shot }) => {
  await api('POST', '/streams/closings')
  await api('PUT', '/functions/bid', { stream: 'closings', code: `export default ({ cents }, db, { timers }) => {
    if (cents < 100) throw new FunctionError('bid too low', { status: 409 })
    timers.after(3600000, null)
    db.publish('closings', {}, { due: Date.now() + 3600000 })
  }` })
  for (const cents of [100, 1, 2, 3]) await api('POST', '/functions/bid/call', { cents }, { fail: false })
  await open('compute')
  for (const [name, text] of Object.entries({ scheduled: '2', waiting: '0', refused: '3', errors: '0', state: 'running' })) {
    await figure(page, 'function bid', name).getByText(text, { exact: true }).waitFor()
  }
  await shot(page, 'compute-refusals')
})

let status = 404
const receiver = http.createServer((_, response) => response.writeHead(status, { connection: 'close' }).end())
after(() => receiver.close())

test('a refused request is retried with the button, and both deliveries are shown without their address', async ({ page, open, shot, axe }) => {
  await new Promise((resolve) => receiver.listen(0, '127.0.0.1', () => resolve(null)))
  const host = `127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (receiver.address()).port}`
  await api('PUT', '/functions/hook', { code: `export default (event, db) => { db.request('http://${host}/token', {body: event}) }`, hosts: [host] })
  await api('POST', '/functions/hook/call', { order: 17 })
  await until(async () => (await api('GET', '/streams/hook-faults/messages?after=earliest', undefined, { fail: false })).result?.length > 0, 'the fault', 30_000)
  status = 204
  await open('compute/functions/hook?tab=log')
  await page.getByTestId('compute-retry').click()
  await page.getByTestId('confirm-action').click()
  await page.getByText('1 retried, 0 failed again, 0 skipped').waitFor()
  await shot(page, 'compute-retry')
  await page.getByTestId('compute-tab-deliveries').click()
  const table = page.getByTestId('compute-deliveries')
  await table.getByText('204', { exact: true }).waitFor()
  await table.getByText('404', { exact: true }).waitFor()
  assert.doesNotMatch(await table.textContent(), /token/)
  await shot(page, 'compute-deliveries')
  await axe(page)
})

test('a pipeline that is stalled at another location is waiting, and runs again when it can', async ({ page, open, shot }) => {
  await api('PUT', '/pipelines/copies', { text: 'CREATE STREAM sales (n LONG); CREATE TABLE ledger (n LONG); INSERT INTO ledger SELECT n FROM sales;', locations: ['syd'] })
  await arrived('/pipelines/copies', syd)
  await api('DELETE', '/collection/ledger', undefined, { at: syd })
  await publish('sales', { n: 1 }, syd)
  await open('compute')
  const state = figure(page, 'pipeline copies', 'state')
  await state.getByText('waiting').waitFor()
  assert.match(await state.locator('.badge').getAttribute('title'), /syd.*ledger/)
  await shot(page, 'compute-stalled')
  await page.getByTestId('compute-flow').click()
  await page.getByTestId('flow-stalls').getByText(/copies: .*syd.*ledger/).waitFor()
  await page.goBack()
  await api('POST', '/collection', { name: 'ledger' }, { at: syd })
  await state.getByText('running').waitFor()
})

test('a function runs while a location is away for which no message waits', async ({ page, open, shot }) => {
  await api('POST', '/streams/jobs')
  await api('POST', '/streams/done')
  await api('PUT', '/functions/work', { code: "export default (event, db) => { db.publish('done', event.value) }", stream: 'jobs' })
  await arrived('/functions/work', syd)
  await publish('jobs', 1, syd)
  assert.equal(await firstOf('done', fra), 1)
  try {
    for (const [from, to] of [['fra', 'syd'], ['syd', 'fra'], ['tok', 'syd'], ['syd', 'tok']]) await api('PUT', `/mesh/links/${from}/${to}`, { state: 'cut' })
    await until(async () => (await api('GET', '/functions?figures=true')).result.some((one) => one.name === 'work' && one.figures.slices.some((slice) => slice.waits)), 'syd counts as down', 30_000)
    await open('compute')
    assert.equal(await figure(page, 'function work', 'state').textContent(), 'running')
    await shot(page, 'compute-away')
  } finally {
    await api('DELETE', '/mesh/links')
  }
})

test('a function warns that it is not strict, and says why its trigger fails', async ({ page, open, shot }) => {
  await api('POST', '/streams/fleeting')
  await api('PUT', '/functions/lax', { code: 'export default async () => 1', stream: 'fleeting' })
  await open('compute/functions/lax')
  await page.getByTestId('compute-deploy').click()
  await page.getByText('lax is not strict').waitFor()
  await api('DELETE', '/streams/fleeting?force=true')
  await page.getByText(/It waits: .*fleeting/).waitFor()
  await shot(page, 'compute-failing-trigger')
})

test('a pipeline says how many messages expired before it handled them', async ({ page, open, shot, axe }) => {
  await api('POST', '/streams/brief?retention=1s')
  await api('PUT', '/pipelines/asleep', { text: 'CREATE STREAM brief (x LONG); INSERT INTO woken SELECT x FROM brief;', active: false })
  await publish('brief', { x: 1 }, fra)
  await open('compute/pipelines/asleep')
  await page.getByText('Messages that expired before it handled them: 1.').waitFor()
  await shot(page, 'compute-missed')
  await axe(page)
})
