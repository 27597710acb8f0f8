// Tests of broken connections and failed locations.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, test as nodeTest } from 'node:test'
import { start, test, until } from '../../../apptest/console/harness.mjs'
import { connect } from '../dist/index.js'
import { apiKey, line, mesh, site } from './surroundings.mjs'
import { query, watching } from './watching.js'

const { planet } = await start({ locations: 'fra,syd' })
const pages = await site({ 'watching.js': readFileSync(new URL('watching.js', import.meta.url)) })
after(() => pages.close())

// inPage watches in a browser, and returns a function that reads the result.
async function inPage(page, urls, collection) {
  await page.goto(pages.url)
  await page.evaluate(async ([site, at, key, name]) => {
    const { connect } = await import(`${site}index.js`)
    const { watching } = await import(`${site}watching.js`)
    window.db = connect(at, { apiKey: key })
    window.seen = await watching(window.db, name)
  }, [pages.url, urls, apiKey, collection])
  return () => page.evaluate(() => ({ ...window.seen, keys: [...window.seen.keys] }))
}

const ended = new AbortController()
after(() => ended.abort())

async function inNode(urls, collection) {
  const seen = await watching(connect(urls, { apiKey }), collection, ended.signal)
  return () => ({ ...seen, keys: [...seen.keys] })
}

// interrupted writes at the other location while a watcher's connection breaks repeatedly. The watcher must then have seen every write,
// and its live query must have the current result.
async function interrupted(name, watch) {
  const writer = connect(planet.url(1), { apiKey })
  const things = writer.collection(name)
  await things.create()
  await connect(planet.url(), { apiKey, session: writer.session }).query`FOR d IN ${things} RETURN 1`
  const cable = await line(planet.url())
  try {
    const seen = await watch(cable.url, name)
    let random = 7 // the same run each time
    const pick = (n) => (random = (random * 48271) % 2147483647) % n
    const written = new Set()
    for (let i = 0; i < 120; i++) {
      const key = `k${pick(60)}`
      if (pick(4) === 0) await things.remove(key).catch((error) => assert.equal(error.number, 1202))
      else await things.insert({ _key: key, n: pick(50) }, { overwrite: true }).then(() => written.add(key))
      if (pick(10) === 0) cable.cut()
    }
    cable.cut()
    const want = await writer.query(query, { '@collection': name })
    await until(async () => JSON.stringify((await seen()).rows) === JSON.stringify(want), 'the live query is the query')
    await until(async () => {
      const { keys, error } = await seen()
      assert.equal(error, '')
      return [...written].every((key) => keys.includes(key))
    }, 'the feed has told all writes')
  } finally {
    cable.close()
  }
}

nodeTest('in Node.js, what is followed survives a line that breaks', () => interrupted('fromNode', inNode))

test('in a browser too', async ({ page, expect }) => {
  expect.errors(/ERR_|WebSocket/) // while the line is cut
  const sockets = new Set()
  page.on('websocket', (socket) => sockets.add(new URL(socket.url()).pathname.split('/').pop()))
  await interrupted('fromPage', (urls, name) => inPage(page, urls, name))
  assert.deepEqual([...sockets].sort(), ['changes', 'live'])
})

// killed kills one of a client's two locations. Its feeds and its writes must continue at the other.
async function killed(name, watch, act) {
  const { places: [fra, syd], close } = await mesh()
  try {
    const urls = [fra.url, syd.url]
    const things = connect(fra.url, { apiKey, durability: 2 }).collection(name)
    await things.create()
    const seen = await watch(urls, name)
    await things.insert({ _key: 'before', n: 1 }) // at both locations
    await until(async () => (await seen()).rows.includes('before 1'), 'the write before is shown')
    await fra.kill()
    assert.equal(await act(name, 'after'), syd.url)
    await until(async () => String((await seen()).rows) === 'after 2,before 1', 'the write after is shown')
    // The feed has a connection of its own, and finds the other location at its own time.
    await until(async () => String([...(await seen()).keys].sort()) === 'after,before', 'the feed has told both writes')
    assert.equal((await seen()).error, '')
  } finally {
    await close()
  }
}

nodeTest('in Node.js, a client goes on when its location is killed', async () => {
  let db
  await killed('kept', (urls, name) => {
    db = connect(urls, { apiKey })
    return inNode(urls, name)
  }, async (name, key) => {
    await db.collection(name).insert({ _key: key, n: 2 })
    return db.url
  })
})

test('in a browser too, its location may be killed', async ({ page, expect }) => {
  expect.errors(/ERR_|WebSocket/)
  await killed('kept', (urls, name) => inPage(page, urls, name), (name, key) => page.evaluate(async ([collection, _key]) => {
    await window.db.collection(collection).get('before') // a browser does not reveal whether a write was sent, so a read detects the failure
    await window.db.collection(collection).insert({ _key, n: 2 })
    return window.db.url
  }, [name, key]))
})

nodeTest('what is followed tells whether it is connected', async () => {
  const db = connect(planet.url(), { apiKey })
  await Promise.all([db.collection('watched').create(), db.stream('heard').create()])
  const cable = await line(planet.url())
  const end = new AbortController()
  try {
    const there = connect(cable.url, { apiKey })
    const followers = [there.live('FOR d IN watched RETURN d', {}, { signal: end.signal }), there.collection('watched').changes({ signal: end.signal }), there.stream('heard').messages({ signal: end.signal })]
    const told = followers.map((follower) => {
      const states = []
      follower.subscribe(() => undefined, undefined, (connected) => states.push(connected))
      return states
    })
    const all = (...want) => until(() => told.every((states) => String(states) === String(want)), `${want}`)
    await all(true)
    const open = cable.refuse()
    await all(true, false)
    open()
    await all(true, false, true)
  } finally {
    end.abort()
    cable.close()
  }
})

test('a page can show that it is offline', async ({ page, context, expect }) => {
  expect.errors(/ERR_|WebSocket/)
  await connect(planet.url(), { apiKey }).collection('shown').create()
  await page.goto(pages.url)
  await page.evaluate(async ([site, at, key]) => {
    const { connect } = await import(`${site}index.js`)
    connect(at, { apiKey: key }).live('FOR d IN shown RETURN d').subscribe(() => undefined, undefined, (connected) => { document.title = connected ? 'online' : 'offline' })
  }, [pages.url, planet.url(), apiKey])
  const shows = (title) => page.waitForFunction((want) => document.title === want, title)
  await shows('online')
  await context.setOffline(true)
  await shows('offline')
  await context.setOffline(false)
  await shows('online')
})
