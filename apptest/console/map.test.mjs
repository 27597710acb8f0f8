// The map of the Planet page from near and from afar, its time lines, and the field that leads everywhere.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { Feed, direction, location, manyLocations, planetOf, worldCities } from './feed.mjs'
import { binary, start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'fra,syd' })

const zoomed = (page) => page.locator('.planet-stage').getAttribute('data-zoomed')
const placeOf = async (page, name) => {
  const box = await page.getByTestId(`planet-location-${name}`).boundingBox()
  return { x: box.x + box.width / 2, y: box.y + box.height / 2 }
}
const apart = (p, q) => Math.hypot(p.x - q.x, p.y - q.y)

test('the map is enlarged by wheel, buttons and keys, and dragged', async ({ page, open, axe }) => {
  await open()
  const distance = async () => apart(await placeOf(page, 'fra'), await placeOf(page, 'syd'))
  const before = await distance()
  const at = await placeOf(page, 'fra')
  await page.mouse.move(at.x, at.y)
  await page.mouse.wheel(0, -300)
  await until(async () => (await distance()) > 1.2 * before, 'the wheel enlarges')
  assert.ok(apart(await placeOf(page, 'fra'), at) < 3, 'what is under the pointer stays there')
  await page.mouse.move(500, 400)
  await page.mouse.down()
  await page.mouse.move(440, 380, { steps: 4 })
  await page.mouse.up()
  await until(async () => apart(await placeOf(page, 'fra'), at) > 30, 'the map is dragged')
  assert.equal(await page.getByTestId('planet-location-panel').count(), 0, 'a drag selects nothing')
  await axe()
  await page.getByTestId('planet-zoom-all').click()
  await until(async () => Math.abs((await distance()) - before) < 3, 'the whole planet is back')
  await page.getByTestId('planet-location-fra').focus()
  await page.keyboard.press('+')
  await until(async () => (await zoomed(page)) === 'true', 'a key enlarges')
  await page.keyboard.press('0')
  await until(async () => (await zoomed(page)) === 'false', 'a key shows all')
})

test('a name that stands for many opens', async ({ page, open }) => {
  const planet = manyLocations(90)
  planet.locations.forEach((one, i) => {
    one.latitude = i === 0 ? 64 : 48 + (i % 10) * 0.2
    one.longitude = i === 0 ? -21 : i < 60 ? 8 + Math.floor(i / 10) * 0.3 : 140 + (i - 60)
  })
  await new Feed(planet).attach(page)
  await open()
  await page.getByTestId('planet-group-Europe').click()
  const crowds = page.locator('.planet-crowd .planet-name')
  await crowds.first().waitFor()
  const most = async () => Math.max(...(await crowds.allTextContents()).map((text) => Number(text.split('+')[1] ?? 0)))
  const before = await most()
  assert.ok(before > 10, `a name stands for ${before} others`)
  await page.locator('.planet-crowd', { hasText: `+${before}` }).first().click()
  await until(async () => (await most()) < before, 'the crowd parts')
})

// troubled is a planet of 200 with a location that is cut off, one that is down, and four links in trouble, the least bad first.
function troubled() {
  const planet = worldCities(200)
  const links = planet.links.filter((one) => one.from === 'ord' && !['bcn', 'pvg'].includes(one.to)).slice(0, 4)
  const lag = (ms) => ({ lag: { entries: 5, bytes: 500, ms } })
  links.forEach((one, i) => Object.assign(one, [lag(6_000), lag(11_000), lag(13_000), { state: 'down' }][i]))
  Object.assign(planet.links.find((one) => one.from === 'lax'), lag(2_500)) // is well: claims take that long
  for (const one of planet.links) {
    if ([one.from, one.to].includes('bcn')) one.state = 'cut'
    else if ([one.from, one.to].includes('pvg')) one.state = 'down'
  }
  planet.locations.find((one) => one.name === 'pvg').state = 'down'
  return { planet, worstFirst: links.map((one) => [one.from, one.to].sort().join(' – ')).reverse() }
}

const named = (page) => page.locator('.planet-labels .planet-label:not(.planet-nowhere)').evaluateAll((all) => all.map((one) => one.dataset.name))

// overlapping lists the names and badges on the map that lie on each other.
const overlapping = (page) => page.locator('.planet-group, .planet-labels .planet-label:not(.planet-nowhere) .planet-name').evaluateAll((all) => {
  const boxes = all.map((one) => one.getBoundingClientRect())
  const meet = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1.5 && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 2.5
  return all.filter((_, i) => boxes.some((other, k) => k !== i && meet(boxes[i], other))).map((one) => one.textContent)
})

for (const [look, options] of Object.entries({ light: {}, dark: { colorScheme: 'dark' }, narrow: { viewport: { width: 390, height: 780 } } })) {
  test(`200 locations are grouped by region, and trouble stands out: ${look}`, options, async ({ page, open, axe, shot }) => {
    const feed = await new Feed(worldCities(200)).attach(page)
    await open()
    await page.getByTestId('planet-hint-dismiss').click()
    const europe = page.getByTestId('planet-group-Europe')
    await europe.waitFor()
    assert.equal((await named(page)).includes('bcn'), false, 'a closed region has no names')
    await shot(page, `planet-regions-${look}`)
    await page.getByTestId('planet-filter').fill('munich')
    assert.ok((await named(page)).includes('muc'), 'a location that is found is named in a closed region')
    await page.getByTestId('planet-filter').fill('')

    const { planet, worstFirst } = troubled()
    feed.tell('state', planet)
    await page.getByRole('button', { name: /^Europe \d+ · 1 in trouble\. Zoom/ }).waitFor()
    await page.getByTestId('planet-region-East Asia').getByText('1 in trouble').waitFor()
    assert.deepEqual(await page.getByTestId('planet-trouble').locator('.grow').allTextContents(), worstFirst)
    assert.deepEqual((await named(page)).filter((name) => ['bcn', 'pvg'].includes(name)).sort(), ['bcn', 'pvg'], 'locations in trouble are named')
    assert.deepEqual(await overlapping(page), [])
    assert.equal(await page.evaluate(() => document.querySelector('main').scrollWidth <= innerWidth), true)
    await shot(page, `planet-areas-trouble-${look}`)
    if (look === 'dark') await axe()

    await europe.focus()
    await page.keyboard.press('Enter')
    await europe.waitFor({ state: 'detached' })
    assert.ok((await named(page)).length > 8, 'the region has names now')
    assert.deepEqual(await overlapping(page), [])
    assert.equal(await page.evaluate(() => document.activeElement.matches('.planet-place')), true, 'the keyboard stays on the map')
    await shot(page, `planet-regions-open-${look}`)
    await page.getByTestId('planet-zoom-all').click()
    await europe.waitFor()
  })
}

test('in the tree of the selected location, writes travel on the last link of their way', async ({ page, open }) => {
  const feed = await new Feed(worldCities(200)).attach(page)
  const result = [{ name: 'bcn', feeder: 'ord', hops: 1, oneWayMs: 50 }, { name: 'pvg', feeder: 'bcn', hops: 2, oneWayMs: 120 }]
  await page.route('**/mesh/tree*', (route) => route.fulfill({ json: { location: 'ord', direct: false, result } }))
  await open('planet?location=ord')
  await page.locator('.planet-branch').first().waitFor({ state: 'attached' })
  const [from, to] = [await placeOf(page, 'bcn'), await placeOf(page, 'pvg')]
  const painted = page.waitForFunction(({ x, width }) => {
    const canvas = document.querySelector('canvas.planet-traffic')
    if (!(canvas instanceof HTMLCanvasElement)) return false
    return canvas.getContext('2d').getImageData(x - canvas.getBoundingClientRect().x, 0, width, canvas.height).data.some((value) => value > 0)
  }, { x: from.x + 30, width: to.x - from.x - 60 })
  feed.tell('travel', { at: 0, moves: [{ from: 'ord', to: 'pvg', entries: 3, lagMs: 120 }] })
  await painted
})

test('the links of a location are listed the worst first, and a tree that cannot be loaded says so', async ({ page, open }) => {
  const { planet, worstFirst } = troubled()
  await new Feed(planet).attach(page)
  await page.route('**/mesh/tree*', (route) => route.abort())
  const former = planet.locations.findLast(({ name }) => !planet.links.some((one) => one.from === 'ord' && one.to === name)).name
  planet.location = 'ord'
  await page.route('**/mesh/self', (route) => route.fulfill({ json: { version: 'told', peers: [{ name: former, connected: false }] } }))
  await open('planet?location=ord')
  await page.getByTestId('planet-tree-error').getByText('could not be loaded').waitFor()
  await page.getByTestId('planet-location-panel').getByText('told').waitFor()
  assert.equal(await page.getByTestId(`planet-peer-${former}`).count(), 0, 'a former peer is no link that is down')
  const others = worstFirst.map((text) => text.split(' – ').find((name) => name !== 'ord'))
  const listed = (await page.getByTestId('planet-peers').locator('tbody button').allTextContents()).filter((name) => !['bcn', 'pvg'].includes(name))
  assert.deepEqual(listed.slice(0, 4), others)
  await page.route('**/mesh/tree*', (route) => route.fulfill({ json: { location: 'ord', direct: false, result: [{ name: '<b>x</b>', feeder: 'ord', hops: 1, oneWayMs: 9 }] } }))
  await page.getByRole('button', { name: 'Try again' }).click()
  await page.getByTestId('planet-tree').getByText('<b>x</b>').waitFor()
})

const users = 'city,country,users\nBerlin,Germany,12000\nLyon,France,8000\nChicago,USA,15000\nSão Paulo,Brazil,11000\nSydney,Australia,4000\nPerth,Australia,1500\nNairobi,Kenya,900\n'
const plan = (...more) => execFileSync(binary, ['plan', '--users', '-', '--budget', '4', '--keep', 'Sydney', ...more], { input: users, encoding: 'utf8' })

test('a plan of locations is opened or dropped, and a wrong file is told', async ({ page, open, axe, shot }) => {
  const json = plan('--output', 'json')
  const made = JSON.parse(json)
  await open()
  await page.getByTestId('planet-hint-dismiss').click()
  await page.getByTestId('planet-plan').click()
  const give = (content) => page.getByTestId('planet-plan-file').setInputFiles({ name: 'plan.json', mimeType: 'application/json', buffer: Buffer.from(content) })
  const changed = (first) => JSON.stringify({ ...made, locations: [{ ...made.locations[0], ...first }] })
  for (const [content, why] of [
    ['', 'it is empty'], [users, 'it is not JSON'], [plan(), 'without --output json'], [json.slice(0, 200), 'incomplete or damaged'], ['null', 'no list "locations"'],
    ['{"locations": []}', 'no number "withinMilliseconds"'], [changed({ latitude: 91 }), 'place 1 of "locations"'], [' '.repeat(2 << 20), 'it has 2 MiB'],
  ]) {
    await give(content)
    await page.getByTestId('planet-plan-error').getByText(why).waitFor()
  }

  await give(Buffer.from(`\ufeff${json}`, 'utf16le'))
  await page.getByTestId('planet-plan-summary').getByText('95.4 % of 52,400 users are within 20 ms of 4 locations.').waitFor()
  assert.equal(await page.getByTestId('planet-plan-error').isVisible(), false)
  const marks = page.getByTestId('planet-plan-marks')
  for (const { city } of [...made.locations, made.next, ...made.farthest]) await marks.getByText(city, { exact: true }).waitFor()
  assert.equal(await marks.locator('.planet-plan-areas path').count(), 4)
  const middle = async (node) => node.boundingBox().then(({ x, y, width, height }) => [x + width / 2, y + height / 2])
  const [planned, real] = [await middle(marks.locator('.planet-plan-shape[data-kind="kept"]')), await middle(page.getByTestId('planet-location-syd').locator('.planet-hit'))]
  assert.ok(Math.hypot(planned[0] - real[0], planned[1] - real[1]) < 2, 'Sydney of the plan is where Sydney of the planet is')
  await axe()
  await shot(page, 'planet-plan')
  await page.keyboard.press('Escape')
  await marks.locator('path').first().waitFor({ state: 'detached' })

  const dataTransfer = await page.evaluateHandle((text) => {
    const transfer = new DataTransfer()
    transfer.items.add(new File([text], 'dropped.json'))
    return transfer
  }, changed({ city: '<img src=x>' }))
  await page.getByTestId('planet-map').dispatchEvent('drop', { dataTransfer })
  await marks.getByText('<img src=x>').waitFor()
  await page.getByTestId('planet-plan-locations').getByText('<img src=x>').waitFor()
})

test('time lines begin before the page was opened, and go back a month', async ({ page, open }) => {
  await until(async () => (await api('GET', '/mesh/history?span=minutes')).figures.memoryBytes.some((v) => v !== null), 'the first figures')
  await open()
  await page.getByTestId('planet-throughput').locator('canvas').waitFor()
  for (const span of ['hour', 'day', 'month', 'minutes']) {
    const answer = page.waitForResponse((one) => one.url().includes(`history?span=${span}`))
    await page.getByTestId('planet-span').selectOption(span)
    assert.equal((await answer).status(), 200)
  }
  await page.getByTestId('planet-row-syd').click()
  await page.getByTestId('planet-lag').getByText('Lag of Sydney').waitFor()
  assert.equal(await page.getByTestId('planet-span').isVisible(), true)
})

test('one field leads to pages, collections, documents, locations, queries and actions', async ({ page, open, axe }) => {
  await api('POST', '/collection', { name: 'lamps' })
  await api('POST', '/document/lamps', { _key: 'desk', name: 'Desk lamp' })
  await open('system')
  const go = async (text, name) => {
    await page.keyboard.press('Control+k')
    await page.getByTestId('palette-input').fill(text)
    await page.getByTestId('palette').getByRole('option', { name }).waitFor()
    await page.keyboard.press('Enter')
    await page.getByTestId('palette').waitFor({ state: 'detached' })
  }
  await go('lam', /lamps/)
  await page.waitForURL(/\/data\/lamps$/)
  await go('lamps/desk', /lamps\/desk/)
  await page.getByTestId('data-document-key').getByText('desk').waitFor()
  await go('sydney', /Sydney/)
  await page.getByTestId('planet-location-panel').getByRole('heading', { name: /syd/ }).waitFor()
  await go('RETURN 1 + 1', /RETURN 1/)
  await page.getByTestId('page-query').getByText('came from a link').waitFor()
  const ground = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor)
  const before = await ground()
  await go('theme', /Switch theme/)
  await until(async () => (await ground()) !== before, 'other colours')
  await page.keyboard.press('Control+k')
  await page.getByTestId('palette-input').fill('nothing has this name')
  await page.getByText('Nothing found').waitFor()
  await axe()
  await page.keyboard.press('Escape')
  await page.getByTestId('palette').waitFor({ state: 'detached' })
  await go('edits merge', /Watch edits merge/)
  await page.getByTestId('planet-story').waitFor()
})

test('a location that does not answer is first in the list, however few links are known', async ({ page, open }) => {
  const planet = planetOf([location('a', 50, 8), location('b', -34, 151), location('c', 35, -97, { state: 'down', ready: false })], [direction('a', 'b'), direction('a', 'c', { state: 'down' })])
  await new Feed(planet).attach(page)
  await open()
  await page.getByTestId('planet-verdict').getByText('c does not answer').waitFor()
  await page.getByTestId('planet-locations').locator('li').first().getByTestId('planet-row-c').getByText('not reachable', { exact: true }).waitFor()
})

test('a location that is cut one way is named, and the page is not wider than a small screen', { viewport: { width: 390, height: 780 } }, async ({ page, open }) => {
  const names = ['a', 'b', 'c', 'd', 'e']
  const links = names.flatMap((from) => names.filter((to) => to !== from).map((to) => direction(from, to, { dev: true, state: from === 'b' ? 'cut' : 'up' })))
  await new Feed(planetOf(names.map((name, i) => location(name, 10 * i, 60 * i - 120)), links)).attach(page)
  await open()
  await page.getByTestId('planet-verdict').getByText('b is cut one way').waitFor()
  await page.getByTestId('planet-heal-all').waitFor()
  assert.equal(await page.evaluate(() => document.querySelector('main').scrollWidth <= innerWidth), true)
  await page.getByTestId('planet-row-b').click()
  await page.getByTestId('planet-self-error').waitFor()
  assert.equal(await page.getByRole('button', { name: 'Next' }).count(), 0, 'what is empty has no pages')
})
