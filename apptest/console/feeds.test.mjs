// Change feeds, live queries and rooms in pages of other sites, with the JavaScript that the guides show: it needs no header for
// the feed, and goes on after interruptions.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import { after } from 'node:test'
import { start, test } from './harness.mjs'

const site = http.createServer((_, response) => {
  response.setHeader('Content-Type', 'text/html')
  response.end('<!doctype html><title>shop</title>')
})
await new Promise((resolve) => { site.listen(0, '127.0.0.1', () => resolve(null)) })
const { port } = /** @type {import('node:net').AddressInfo} */ (site.address())
after(() => site.close())

const { planet, api } = await start({ locations: 1, browserArgs: ['--host-resolver-rules=MAP shop.example 127.0.0.1', '--ignore-certificate-errors'] })
await api('POST', '/collection', { name: 'orders' })

// shown is the script of a guide, for this planet.
function shown(url = planet.url(), name = 'change-feeds') {
  const guide = readFileSync(new URL(`../../docs/live/${name}.md`, import.meta.url), 'utf8')
  const [, script] = /```js\n(.*?)```/s.exec(guide) ?? []
  assert.ok(script)
  return script.replace('https://fra.example.com', url).replace('bearer TOKEN', `apikey ${planet.key}`)
    .replace(/^(follow|live)\(.*$|^const socket = await .*$|^socket\.send.*$/gm, '')
}

// got waits until the page has heard of a document, and gives all that it heard of, in order.
async function got(page, key) {
  await page.waitForFunction((last) => /** @type {any} */ (window).heard.includes(last), key)
  return page.evaluate('heard')
}

for (const [what, follow] of Object.entries({ EventSource: 'follow', WebSocket: 'followSocket' })) {
  test(`${what} follows a collection, through interruptions`, async ({ page, expect }) => {
    expect.errors(/ERR_|WebSocket/) // while the location is away
    await page.goto(`http://shop.example:${port}`)
    await page.addScriptTag({ content: `${shown()}
      window.heard = []
      window.opened = ${follow}('orders', (message) => window.heard.push(...message.changes.map((change) => change.key)))` })
    await page.evaluate('opened')
    const insert = (key) => api('POST', '/document/orders', { _key: `${what}-${key}` })
    await insert('first')
    assert.deepEqual(await got(page, `${what}-first`), [`${what}-first`])

    await planet.end('SIGKILL')
    await planet.open()
    await insert('second') // nobody listens yet
    assert.deepEqual(await got(page, `${what}-second`), [`${what}-first`, `${what}-second`])

    let refused = 0
    await page.route('**/_api/changes?*', (route) => (refused++ ? route.continue() : route.fulfill({ status: 401 }))) // as for a ticket of yesterday
    await planet.end('SIGKILL')
    await planet.open()
    await insert('third')
    assert.deepEqual(await got(page, `${what}-third`), [`${what}-first`, `${what}-second`, `${what}-third`])
    if (what === 'EventSource') assert.equal(refused, 2)
  })
}

// Over HTTP/1.1 the seventh feed would wait for ever, as a browser opens six connections to a host.
test('a page has many feeds over TLS, and goes on with requests', async ({ page }) => {
  await page.goto(`http://shop.example:${port}`)
  await page.addScriptTag({ content: `${shown(planet.url().replace('http', 'https'))}
    window.heard = []
    const hear = (message) => window.heard.push(...message.changes.map((change) => change.key))
    window.opened = Promise.all([...Array(20).keys()].map(() => follow('orders', hear)).concat(followSocket('orders', hear)))
    window.insert = (key) => fetch(fabric + '/_api/document/orders', { method: 'POST', headers: { Authorization: authorization }, body: JSON.stringify({ _key: key }) })` })
  await page.evaluate('opened')
  assert.equal(await page.evaluate("insert('over-tls').then((answer) => answer.status)"), 202)
  await page.waitForFunction('heard.length === 21')
})

test('a list in a page is always the result of its query', async ({ page, expect }) => {
  await api('POST', '/collection', { name: 'bills' })
  expect.errors(/ERR_/) // while the location is away
  await page.goto(`http://shop.example:${port}`)
  await page.addScriptTag({ content: `${shown(planet.url(), 'live-queries')}
    live('FOR b IN bills FILTER b.sum > @least SORT b.sum RETURN b._key', { least: 1 }, (rows) => { window.shown = rows.join() })` })
  const shows = (keys) => page.waitForFunction((want) => /** @type {any} */ (window).shown === want, keys)
  await shows('')
  await api('POST', '/document/bills', [{ _key: 'a', sum: 3 }, { _key: 'b', sum: 2 }, { _key: 'c', sum: 1 }])
  await shows('b,a')
  await api('PATCH', '/document/bills/c', { sum: 9 })
  await api('DELETE', '/document/bills/b')
  await shows('a,c')

  await planet.end('SIGKILL')
  await planet.open()
  await api('POST', '/document/bills', { _key: 'd', sum: 5 })
  await shows('a,d,c')
})

test('pages in a room see and hear each other', async ({ page, context }) => {
  await api('POST', '/streams/boards')
  const other = await context.newPage()
  for (const [one, name] of /** @type {[import('playwright-core').Page, string][]} */ ([[page, 'Kim'], [other, 'Lee']])) {
    await one.goto(`http://shop.example:${port}`)
    await one.addScriptTag({ content: `${shown(planet.url(), 'presence')}
      window.heard = []
      window.entered = enter('boards', 'plans', { name: '${name}' }, (message) => heard.push(message))` })
    await one.waitForFunction('heard.length > 0')
  }
  await page.waitForFunction("heard.at(-1).joined?.data.name === 'Lee'")
  await other.evaluate("entered.then((socket) => socket.send(JSON.stringify({ message: 'hello' })))")
  await page.waitForFunction("heard.at(-1).message === 'hello'")
  await other.close()
  await page.waitForFunction("heard.at(-1).left?.data.name === 'Lee'")
})

test('a dashboard of orders per minute is always equal to the query', async ({ page }) => {
  const guide = readFileSync(new URL('../../docs/streams/events.md', import.meta.url), 'utf8')
  const [, counting] = /Text: `(.*?)`/s.exec(guide) ?? []
  const query = counting.replace('IN orders', 'IN sold')
  await api('POST', '/collection', { name: 'sold' })
  await api('POST', '/streams/sales')
  await page.goto(`http://shop.example:${port}`)
  await page.addScriptTag({ content: `${shown(planet.url(), 'live-queries')}
    window.totals = []
    live(${JSON.stringify(query)}, {}, (rows) => {
      window.totals.push(rows.reduce((sum, row) => sum + row.orders, 0))
      window.shown = JSON.stringify(rows)
    })` })
  await page.waitForFunction('totals.length > 0')
  await Promise.all(['fra', 'syd', 'tok'].map(async (city) => {
    for (let n = 0; n < 20; n++) {
      await api('POST', '/batch/atomic', { operations: [
        { op: 'insert', collection: 'sold', key: `${city}-${n}`, document: { at: n * 10_000 } },
        { op: 'publish', stream: 'sales', value: { order: `${city}-${n}` } }] })
    }
  }))
  const { result } = await api('POST', '/cursor', { query })
  assert.deepEqual(result.map((row) => row.orders), [18, 18, 18, 6])
  await page.waitForFunction((want) => /** @type {any} */ (window).shown === want, JSON.stringify(result))
  const totals = /** @type {number[]} */ (await page.evaluate('totals'))
  assert.deepEqual(totals, totals.toSorted((a, b) => a - b)) // each is that of one moment
})
