// Keyed calls go to the replica set of their shard.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import { test } from 'node:test'
import { until } from '../../../apptest/console/harness.mjs'
import { connect } from '../dist/index.js'

// The shards that the server gives these keys.
const shards = { 'ana': 's1of3', 'bo': 's1of3', 'cy': 's2of3', 'di': 's2of3', 'a@b.c': 's3of3' }

test('a keyed call goes to its set, and to the location when that is gone', async (t) => {
  const urls = {}
  const servers = await Promise.all(['location', 's1of3', 's2of3', 's3of3'].map(async (name) => {
    const server = http.createServer((request, response) => response.end(JSON.stringify(request.url.endsWith('/regions')
      ? { placements: { c: { shardBy: '_key', shards: 3 } }, result: Object.entries(urls).map(([shard, setUrl]) => ({ name: shard, member: true, urls: [], setUrl })) }
      : { _key: name })))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close().closeAllConnections())
    urls[name] = `http://127.0.0.1:${server.address().port}`
    return server
  }))
  const c = connect(urls.location, { regional: true, retries: 1 }).collection('c')
  for (const [key, shard] of Object.entries(shards)) {
    await until(async () => (await c.get(key))._key === shard, 'the set is probed')
    assert.equal((await c.insert({ _key: key }))._key, shard)
    assert.equal((await c.get(`${shard}:${key}`))._key, shard)
  }
  for (const server of servers.slice(1)) server.close().closeAllConnections()
  for (const key of Object.keys(shards)) assert.equal((await c.insert({ _key: key }))._key, 'location')
})
