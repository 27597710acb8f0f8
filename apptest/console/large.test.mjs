// The Planet page on a real planet that is too large for a full mesh. $PLANET_LOCATIONS is its size, above 32;
// `make planet-200` runs this file with 200.

import assert from 'node:assert/strict'
import { long, start, test, until } from './harness.mjs'

const size = Number(process.env.PLANET_LOCATIONS || 40)
assert.ok(Number.isInteger(size) && size > 32, `PLANET_LOCATIONS=${process.env.PLANET_LOCATIONS}: want a number above 32`)

const patience = long * Math.ceil(size / 50)
const { api } = await start({ locations: size })
const links = async () => (await api('GET', '/mesh')).links

// A large planet is ready before its locations have dialled each other.
await until(async () => (await links()).every((one) => one.state === 'up' && one.lag.entries === 0), 'all links are up and have caught up', 6 * patience)

// large is a test that has more time on a larger planet. The page is without motion, which costs the planet its processor.
function large(name, run) {
  test(name, { timeout: 6 * patience, reducedMotion: 'reduce' }, async (given) => {
    given.page.setDefaultTimeout(patience)
    await given.page.addInitScript(() => localStorage.setItem('selvedge.planet.hint', 'seen'))
    try {
      await run(given)
    } finally {
      await api('DELETE', '/mesh/links') // a test that fails leaves no cut to the next one
    }
  })
}

const inStep = (page) => page.getByTestId('planet-verdict').getByText(`${size} locations in step`).waitFor()
const label = (page, name) => page.locator(`.planet-labels .planet-label[data-name="${name}"]`)
const letterAt = (at) => api('GET', '/document/hello/letter', undefined, { at, fail: false })

async function cutOff(page) {
  await page.getByTestId('planet-story-open').click()
  await page.getByTestId('planet-story-cut').click()
  await page.getByTestId('planet-story-verdict').getByText(/neither side receives writes/).waitFor()
}

large('the tree of a selected location reaches all others over links that exist', async ({ page, open, axe, shot }) => {
  await open('planet?location=syd')
  await page.getByTestId('planet-tree-summary').getByText(`reach all ${size - 1} in`).waitFor()
  const branches = page.locator('.planet-branch')
  await branches.first().waitFor({ state: 'attached' })
  const drawn = await branches.evaluateAll((all) => all.map((one) => ({ ...one.dataset })))
  assert.equal(new Set(['syd', ...drawn.map((one) => one.to)]).size, size)
  const first = drawn.filter((one) => one.from === 'syd')
  assert.ok(first.length <= 4, `Sydney sends to ${first.length}`)
  await until(async () => {
    const up = new Set((await links()).filter((one) => one.state === 'up').map((one) => `${one.from} ${one.to}`))
    return drawn.every((one) => up.has(`${one.from} ${one.to}`))
  }, 'each branch is a link', patience)

  const behind = drawn.find((one) => first.some(({ to }) => to === one.from))
  await page.getByTestId(`planet-tree-more-${behind.from}`).click()
  await page.getByTestId(`planet-tree-${behind.to}`).waitFor()
  await axe()
  await shot(page, 'planet-tree')
  await page.getByTestId('planet-tree-on-map').uncheck()
  assert.equal(await branches.count(), 0)
  await page.getByTestId(`planet-tree-${behind.to}`).click()
  await page.locator(`.planet-branch[data-from="${behind.to}"][data-to]`).first().waitFor({ state: 'attached' })
  assert.equal(await page.locator(`.planet-branch[data-to="${behind.to}"]`).count(), 0, 'it is the origin now')
  await page.getByTestId('planet-back').click()
  assert.equal(await branches.count(), 0)
})

large('a link that is cut comes first', async ({ page, open }) => {
  await open()
  const { from, to } = (await links()).findLast((one) => one.state === 'up' && one.from < one.to)
  await api('PUT', `/mesh/links/${from}/${to}`, { state: 'cut' })
  const first = (list) => page.getByTestId(list).locator('li').first().getByText(`${from} – ${to}`)
  await first('planet-trouble').waitFor()
  await page.getByText('All links, the worst first').click()
  await first('planet-all-links').waitFor()
  await page.getByTestId('planet-heal-all').click()
  await page.getByTestId('planet-last').getByText('Healed all links').waitFor()
})

large('regions open on zoom, and a search finds locations in closed ones', async ({ page, open, shot }) => {
  await open()
  await inStep(page)
  const europe = page.getByTestId('planet-group-Europe')
  await europe.waitFor()
  const counts = await page.getByTestId('planet-regions').locator('.muted').allTextContents()
  assert.equal(counts.reduce((sum, text) => sum + Number(text), 0), size, 'each location is in one region')
  // A closed region still names a location whose link is behind, as a link of a busy planet can be at any moment.
  await label(page, 'mad').waitFor({ state: 'hidden' })
  await shot(page, 'planet-large')

  await page.getByTestId('planet-region-Europe').click()
  await europe.waitFor({ state: 'detached' })
  await label(page, 'mad').waitFor()
  await page.getByTestId('planet-row-mad').waitFor()
  assert.equal(await page.getByTestId('planet-row-syd').count(), 0, 'the list has the region alone')
  await shot(page, 'planet-large-open')
  await page.getByTestId('planet-region-Europe').click()
  await europe.waitFor()

  const filter = page.getByTestId('planet-filter')
  await filter.fill('germany')
  await page.locator('.planet-place.planet-found[data-name="fra"]').waitFor()
  await page.getByTestId('planet-row-fra').waitFor()
  assert.equal(await page.getByTestId('planet-row-mad').count(), 0)
  await shot(page, 'planet-large-search')
  await filter.fill('frankfurt') // of several matches close together, not all have room for a name
  await label(page, 'fra').waitFor()
  await filter.fill('SÃO paulo')
  await filter.press('Enter')
  await page.getByTestId('planet-location-panel').getByRole('heading', { name: /\(sao\)/ }).waitFor()
  await page.getByTestId('planet-back').click()
  assert.equal(await filter.inputValue(), 'SÃO paulo', 'the search outlives a look at a location')
})

large('cut, write, heal: a location stays cut off although it dials others, and all end with the same document', async ({ page, open, shot }) => {
  await open()
  await inStep(page)
  const before = await links()
  await cutOff(page)
  const far = new URL(page.url()).searchParams.get('location')
  const neighbours = new Set(before.filter((one) => one.from === far).map((one) => one.to))
  assert.ok(neighbours.size < size - 1, `${far} has a link to every other location`)

  await page.getByTestId('planet-story-write').click()
  await page.getByTestId('planet-story-verdict').getByText(/different versions/).waitFor()
  const dialled = await until(async () => {
    const others = (await links()).filter((one) => one.from === far && !neighbours.has(one.to))
    return others.length > 0 && others
  }, `${far} dials locations that were not its neighbours`, patience)
  assert.deepEqual(dialled.filter((one) => one.state !== 'cut'), [])
  await page.getByTestId('planet-verdict').getByText(/is cut off/).waitFor()
  const [one, two] = [page.getByTestId('planet-story-side-1'), page.getByTestId('planet-story-side-2')]
  await one.getByText('greeting: "Hello from Frankfurt"').waitFor()
  assert.equal(await one.getByText(`seen_at_${far}`).count() + await two.getByText('seen_at_fra').count(), 0)
  await shot(page, 'planet-large-story')

  await page.getByTestId('planet-story-heal').click()
  await page.getByTestId('planet-story-verdict').getByText(/Merged/).waitFor()
  await page.getByTestId('planet-story-conflict').getByText(/is kept as a conflict/).waitFor()
  const merged = await letterAt(0)
  assert.deepEqual([merged.seen_at_fra, merged[`seen_at_${far}`]], [true, true])
  for (let at = 1; at < size; at++) await until(async () => (await letterAt(at))._rev === merged._rev, `location ${at} has the merged document`, patience)
  await page.getByTestId('planet-story-clean').click()
  await page.getByTestId('planet-story').waitFor({ state: 'detached' })
  await inStep(page)
})

large('a location is cut off from its panel, and a story that is left in the middle heals its many cuts with one request', async ({ page, open }) => {
  await open('planet?location=syd')
  await page.getByTestId('planet-cut-off').click()
  await page.getByTestId('planet-last').getByText('Cut off Sydney').waitFor()
  const changes = async () => (await api('GET', '/mesh/events?limit=1000')).result.filter((one) => one.location === 'syd').map((one) => one.kind).slice(1 - size)
  assert.deepEqual(await changes(), Array(size - 1).fill('cut'), 'the way to each other location is cut')
  await page.getByTestId('planet-verdict').getByText('Sydney is cut off').waitFor()
  await page.getByTestId('planet-heal-location').click()
  await page.getByTestId('planet-last').getByText(/^Healed the links of Sydney \(syd\)$/).waitFor()
  assert.deepEqual(await changes(), Array(size - 1).fill('heal'))

  await cutOff(page)
  const healing = page.waitForRequest((request) => request.url().includes('/mesh/links'))
  await page.getByRole('link', { name: 'Data' }).click()
  assert.equal((await healing).method(), 'DELETE')
  await until(async () => (await links()).every((one) => one.state !== 'cut'), 'the links heal', patience)
})
