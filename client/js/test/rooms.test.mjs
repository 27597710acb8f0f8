// Rooms, in pages: each page is a guest.

import assert from 'node:assert/strict'
import { after } from 'node:test'
import { start, test, until } from '../../../apptest/console/harness.mjs'
import { connect } from '../dist/index.js'
import { apiKey, line, site } from './surroundings.mjs'

const { planet } = await start({ locations: 'fra,syd' })
const pages = await site()
after(() => pages.close())
const db = connect(planet.url(), { apiKey })
await db.stream('boards').create()

// enter opens a page that joins a room, and returns the events that it has received.
async function enter(page, url, name, options = { apiKey }) {
  await page.goto(pages.url)
  await page.evaluate(async ([site, at, given, who]) => {
    const { connect } = await import(`${site}index.js`)
    const told = window.told = { guests: [], messages: [], connected: [], failed: '' }
    window.room = connect(at, given).stream('boards').room('plans', { name: who }, {
      guests: (guests) => { told.guests = guests.map(({ data }) => data?.name) },
      message: (message, from) => { told.messages.push([message, from?.data.name]) },
      connected: (yes) => { told.connected.push(yes) },
      failed: (error) => { told.failed = error.message },
    })
    window.room.send(`${who} is here`) // waits until the room is entered
  }, [pages.url, url, options, name])
  return {
    told: () => page.evaluate(() => window.told),
    sees: (...names) => page.waitForFunction((want) => [...window.told.guests].sort().join() === want, names.join()),
  }
}

test('guests see and hear each other, also after an interruption', async ({ page, context, expect }) => {
  expect.errors(/ERR_|WebSocket/)
  const cable = await line(planet.url())
  try {
    await until(async () => (await connect(planet.url(1), { apiKey }).request('GET', '/streams')).result.length > 0, 'the stream is at both locations')
    const kim = await enter(page, cable.url, 'Kim')
    await kim.sees('Kim')
    await until(async () => (await connect(planet.url(1), { apiKey }).request('GET', '/streams/boards/rooms/plans')).result.length === 1, 'Kim is known at the other location')
    const other = await context.newPage()
    const lee = await enter(other, planet.url(1), 'Lee')
    await Promise.all([kim.sees('Kim', 'Lee'), lee.sees('Kim', 'Lee')])
    await until(async () => (await kim.told()).messages.length === 1, 'Kim is told that Lee is here')

    const open = cable.refuse()
    await lee.sees('Lee')
    await page.evaluate(() => window.room.change({ name: 'Kim Lang' }))
    open()
    await Promise.all([kim.sees('Kim Lang', 'Lee'), lee.sees('Kim Lang', 'Lee')])
    await page.evaluate(() => window.room.change({ name: 'Kim' }))
    await Promise.all([kim.sees('Kim', 'Lee'), lee.sees('Kim', 'Lee')])
    assert.equal(await page.evaluate(() => window.room.send({ cursor: [1, 2] })), true)
    await until(async () => (await lee.told()).messages.length === 1, 'Lee is told')
    await db.request('POST', '/streams/boards/rooms/plans', { body: 'closing' })
    await until(async () => (await lee.told()).messages.length === 2, 'both are told')
    assert.deepEqual((await lee.told()).messages, [[{ cursor: [1, 2] }, 'Kim'], ['closing', undefined]])
    assert.deepEqual((await kim.told()).connected, [true, false, true])
    await page.evaluate(() => window.room.leave())
    await lee.sees('Lee')
    assert.deepEqual([(await kim.told()).failed, (await lee.told()).failed], ['', ''])
  } finally {
    cable.close()
  }
})

test('a guest is told why it may not enter', async ({ page, expect }) => {
  expect.errors(/WebSocket/)
  await db.request('PUT', '/role/reader', { body: { collections: { boards: ['read'] } } })
  const token = await db.ticket({ roles: ['reader'], seconds: 60 })
  const guest = await enter(page, planet.url(), 'Kim', { token })
  await until(async () => (await guest.told()).failed !== '', 'the page is told')
  assert.match((await guest.told()).failed, /write/)
})

test('without WebSocket, and with too much data, there is no room', () => {
  const [builtIn, boards] = [WebSocket, db.stream('boards')]
  assert.throws(() => boards.room('plans', 'a'.repeat(5000)), /5002 bytes/)
  delete globalThis.WebSocket
  try {
    assert.throws(() => boards.room('plans'), /needs WebSocket/)
  } finally {
    globalThis.WebSocket = builtIn
  }
})
