// One address is enough: the client finds the nearest location, and the next one when that fails.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import { test } from 'node:test'
import { until } from '../../../apptest/console/harness.mjs'
import { connectNearest } from '../dist/index.js'
import { apiKey, mesh } from './surroundings.mjs'

test('a position with other names is refused, not ignored', async () => {
  let asked = 0
  const server = http.createServer((_, response) => {
    asked++
    response.end('{"result": []}')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  try {
    for (const from of [{ lat: 50, lon: 9 }, { latitude: 50 }]) {
      await assert.rejects(connectNearest(`http://127.0.0.1:${server.address().port}`, {}, from), { name: 'SelvedgeError', message: /needs latitude and longitude.* has lat/ })
    }
    assert.equal(asked, 0)
  } finally {
    server.close()
  }
})

test('the nearest location, and the next one when it fails', async () => {
  const { places: [fra, syd], close } = await mesh()
  try {
    const atFra = await connectNearest(fra.url, { apiKey })
    const list = await until(() => atFra.nearest({ latitude: 50, longitude: 9 }).then((all) => all.length > 1 && all), 'fra has heard that syd is ready')
    assert.deepEqual(list.map(({ name, url }) => [name, url]), [['fra', fra.url], ['syd', syd.url]])
    const db = await connectNearest(fra.url, { apiKey }, { latitude: -37.8, longitude: 145 })
    assert.equal(db.url, syd.url)
    await syd.kill()
    await db.query`RETURN 1`
    assert.equal(db.url, fra.url)
    await assert.rejects(connectNearest(fra.url, { apiKey, fabric: 'nowhere' }), { number: 1228 })
  } finally {
    await close()
  }
})
