// The Compute page: samples that work as they are, test events, the log, versions, and where things run.

import assert from 'node:assert/strict'
import http from 'node:http'
import { after, test as plain } from 'node:test'
import { deploy, draftOf } from '../../console/pages/compute/deploying.js'
import { tryFunction, tryPipeline } from '../../console/pages/compute/trying.js'
import { samples } from '../../console/pages/compute/samples.js'
import { start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'fra,syd,tok' })

const id = (page, name) => page.getByTestId(name)

/** Writes a text into the editor, in place of what is there. */
async function write(page, text) {
  await id(page, 'compute-editor').locator('.cm-content').click()
  await page.keyboard.press('Control+A')
  await page.keyboard.insertText(text)
}

const narrowEnough = async (page) => assert.ok(await page.evaluate(() => document.querySelector('main').scrollWidth <= innerWidth), 'nothing is wider than the screen')

test('a sample is tested, deployed, and called, and its log is there', async ({ page, open, axe, shot }) => {
  await open('compute')
  await page.getByText('Run code where your data is').waitFor()
  await axe()
  await shot(page, 'compute-empty')
  await id(page, 'compute-sample-route').click()
  await id(page, 'compute-try').click()
  await id(page, 'compute-outcome').getByText('seats does not exist yet.').waitFor()
  await id(page, 'compute-provide').click()
  const outcome = id(page, 'compute-outcome')
  await outcome.getByText('inserts into').waitFor()
  await outcome.getByText('{"_key":"12a","by":"ada"}').waitFor()
  await axe()
  await shot(page, 'compute-light')
  assert.equal((await api('GET', '/collection/seats/count')).count, 0, 'a test writes nothing')
  await id(page, 'compute-deploy').click()
  await id(page, 'compute-event').getByText('"12a"').waitFor() // what it was tested with
  await id(page, 'compute-curl').getByText('/functions/reserve/call').waitFor()
  await id(page, 'compute-tab-log').click()
  await page.getByText('Nothing is logged yet').waitFor()
  const { result: { code } } = await api('GET', '/functions/reserve')
  assert.equal(code, samples.find((one) => one.id === 'route').code)
  assert.deepEqual(await api('POST', '/functions/reserve/call', { seat: '1b', by: 'kim' }), { reserved: '1b' })
  await api('POST', '/functions/reserve/call', { seat: '1b', by: 'bob' }, { fail: false })
  await id(page, 'compute-log').getByText('seat 1b is taken by kim').waitFor()
  await axe()
})

test('a mistake is shown at its line as people type, and versions come back', async ({ page, open, axe, shot, narrow }) => {
  const options = { strict: true, public: true, limits: { streams: 3 } }
  const sourceMap = JSON.stringify({ version: 3, sources: ['greet.js'], names: [], mappings: 'AAAA' })
  await api('PUT', '/functions/greet', { code: "export default () => 'first'", sourceMap, ...options })
  await open('compute/functions/greet')
  await write(page, 'export default function () {\n  retrun 1\n}')
  await id(page, 'compute-lint').getByText("Line 2, column 10: SyntaxError: expecting ';'").waitFor()
  await id(page, 'compute-editor').locator('.cm-lintRange-error').waitFor()
  await write(page, "export default () => 'second <b>'")
  await page.waitForFunction(() => document.querySelector('[data-testid=compute-lint]').textContent === '')
  await id(page, 'compute-try').click()
  await id(page, 'compute-outcome').getByText('"second <b>"').waitFor()
  await id(page, 'compute-deploy').click()
  await until(async () => (await api('POST', '/functions/greet/call', {})) === 'second <b>', 'the second version')
  const { result: second } = await api('GET', '/functions/greet')
  assert.deepEqual([second.strict, second.public, second.limits.streams, second.sourceMap], [true, true, 3, undefined], 'options stay, and a stale source map goes')
  await id(page, 'compute-tab-versions').click()
  await id(page, 'compute-version-code').getByText('second <b>').waitFor()
  await axe()
  await shot(page, 'compute-versions')
  await id(page, 'compute-versions').getByRole('button', { name: /^Use/ }).click()
  await id(page, 'compute-version-code').getByText("'first'").waitFor()
  assert.equal(await api('POST', '/functions/greet/call', {}), 'first')
  await narrow()
  await axe()
  await narrowEnough(page)
  await id(page, 'compute-drop').click()
  await id(page, 'confirm-action').click()
  await until(async () => (await api('GET', '/functions/greet', undefined, { fail: false })).code === 404, 'the function is gone')
  await id(page, 'nav-application').click()
  await id(page, 'application').getByText('No application has been applied').waitFor()
})

plain('a deployment asks before it drops waiting messages', async () => {
  const functions = [{ name: 'f', stream: 'orders', figures: { backlog: 3 } }]
  const answer = async (method, path) => ({ result: method === 'PUT' ? { name: 'f' } : path === '/collection' ? [{ name: 'orders' }] : functions })
  const asked = []
  const deployOn = (trigger, agrees) => deploy({ call: answer }, { kind: 'function', name: 'f', code: '', needs: [], trigger }, undefined, async (why) => asked.push(why) && agrees)
  assert.deepEqual(await deployOn({ on: 'stream', of: 'orders' }, false), { name: 'f', warnings: [] })
  assert.equal(await deployOn({ on: 'call' }, false), null)
  assert.deepEqual(await deployOn({ on: 'call' }, true), { name: 'f', warnings: [] })
  assert.equal(asked.length, 2)
  assert.match(asked[0], /orders that are waiting \(3\)/)
})

plain('an edited schedule runs where it did', async () => {
  for (const [stored, sent] of [[undefined, 'auto'], ['regions', 'regions']]) {
    let body
    const call = async (method, _, options) => {
      if (method === 'PUT') body = options.body
      return { result: [] }
    }
    await deploy({ call }, draftOf({ name: 'f', code: '', schedule: '@daily', scheduleIn: stored }))
    assert.equal(body.scheduleIn, sent)
  }
})

const received = []
const server = http.createServer((request, response) => {
  let body = ''
  request.on('data', (part) => { body += part })
  request.on('end', () => {
    received.push(JSON.parse(body))
    response.end()
  })
})
after(() => server.close())

plain('each sample works when it is deployed as it is', async () => {
  await new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(null)))
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
  const calls = { call: (method, path, options = null) => api(method, path, options?.body, { raw: options?.raw }) }
  for (const sample of samples) { // the address of the webhook is the one thing that people change
    const draft = { ...sample, code: sample.code.replace('https://example.org', `http://127.0.0.1:${port}`), hosts: null }
    await deploy(calls, draft)
    const did = await (sample.kind === 'function' ? tryFunction : tryPipeline)(calls, draft, JSON.stringify(sample.try), undefined)
    assert.ok(sample.kind === 'function' ? did.error === '' : did.rows.length > 0, `${sample.id}: ${JSON.stringify(did)}`)
  }
  const publish = (stream, values) => api('POST', `/streams/${stream}/messages`, values)
  await publish('orders', [{ value: { order: 17 } }])
  await api('POST', '/document/sessions', [{ _key: 'old', until: 1 }, { _key: 'new', until: 9e15 }])
  await publish('tidy-schedule', [{ value: {} }])
  await api('POST', '/document/payments', [{ customer: 'ada', sum: 30 }, { customer: 'ada', sum: 5 }])
  await api('POST', '/document/machines', { _key: 'press', most: 70 })
  const readings = [['press', 60, 0], ['press', 95, 1000], ['saw', 40, 30_000]] // the last one closes the windows
  await publish('readings', readings.map(([machine, temperature, ms]) => ({ value: { machine, temperature }, eventTime: 1767225600000 + Number(ms) })))
  const first = async (stream) => (await api('GET', `/streams/${stream}/messages?after=earliest&wait=20`)).result[0]?.value
  assert.deepEqual(await Promise.all(['alarms', 'averages', 'jumps', 'above'].map(first)), [
    { machine: 'press', temperature: 95 }, { machine: 'press', average: 77.5, readings: 2 }, { machine: 'press', before: 60, after: 95 }, { machine: 'press', excess: 25 },
  ])
  await until(() => received.length > 0, 'the webhook')
  assert.deepEqual(received, [{ order: 17 }])
  await until(async () => (await api('GET', '/collection/receipts/count')).count === 2, 'the receipts')
  await until(async () => (await api('GET', '/collection/sessions/count')).count === 1, 'old sessions are removed')
})

test('a list that cannot be read says why, and comes when it can', async ({ page, open }) => {
  await page.route(/_api\/pipelines$/, (route) => route.fulfill({ status: 403, json: { error: true, code: 403, errorNum: 11, errorCode: 'forbidden', errorMessage: 'forbidden: read is missing' } }))
  await open('compute')
  await id(page, 'failure').getByText('Your rights do not include this: read is missing.').waitFor()
  assert.equal(await page.locator('main .busy').count(), 0)
  await page.unrouteAll()
  await id(page, 'compute-workers').getByRole('link', { name: 'averages' }).waitFor()
  assert.equal(await id(page, 'failure').count(), 0)
})

test('all that runs is listed with its figures and on the map', async ({ page, open, axe, shot, narrow }) => {
  await open('compute')
  const list = id(page, 'compute-workers')
  await list.getByRole('link', { name: 'averages' }).waitFor()
  await page.locator('.compute-place-name').getByText('Frankfurt').waitFor()
  await axe()
  await shot(page, 'compute-list')
  await narrow()
  await axe()
  await narrowEnough(page)
  await page.setViewportSize({ width: 1280, height: 800 })
  await list.getByRole('link', { name: 'averages' }).click()
  await id(page, 'compute-reads').getByText('readings').waitFor()
  await id(page, 'compute-latest').click()
  await id(page, 'compute-event').getByText('"saw"').waitFor()
  await id(page, 'compute-try').click()
  await id(page, 'compute-outcome').getByText('"average":77.5').waitFor()
  await write(page, 'CREATE STREAM readings (machine STRING);\nINSERT INTO names SELECT machin FROM readings;')
  await id(page, 'compute-lint').getByText('Line 2, column 26: Readings has no field machin; did you mean machine').waitFor()
  await id(page, 'compute-tab-where').click()
  await id(page, 'compute-places').locator('[data-place=fra]').getByText(/^[1-9]\d* B$/).waitFor() // what its windows hold
  await axe()
  await shot(page, 'compute-where')
  await page.getByRole('checkbox', { name: 'Runs at Frankfurt' }).uncheck()
  await id(page, 'compute-move').click()
  await id(page, 'compute-places').locator('[data-place=fra]').getByText('nothing to do here').waitFor()
  await id(page, 'compute-places').locator('[data-place=tok]').getByText(/^[1-9]\d* B$/).waitFor() // the windows have moved
  assert.deepEqual((await api('GET', '/pipelines/averages')).result.locations.sort(), ['syd', 'tok'])
  const newer = `-- deployed elsewhere\n${(await api('GET', '/pipelines/averages')).result.text}`
  await api('PUT', '/pipelines/averages', { text: newer })
  const sent = []
  page.on('request', (request) => { if (request.method() === 'PUT') sent.push(request.postDataJSON()) })
  await id(page, 'compute-stop').click()
  await page.locator('[data-state=stopped]').first().waitFor()
  const { active, text, locations } = (await api('GET', '/pipelines/averages')).result
  assert.deepEqual([active, text, locations.sort()], [false, newer, ['syd', 'tok']])
  await id(page, 'compute-stop').getByText('Start').click()
  await id(page, 'compute-stop').getByText('Stop').waitFor()
  assert.deepEqual(sent, [{ active: false }, { active: true }])
})
