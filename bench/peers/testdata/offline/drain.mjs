// Measures how long an offline queue takes to drain over a slow link: node drain.mjs URL API_KEY [SHARDS]. Build client/js first.

import assert from 'node:assert/strict'
import net from 'node:net'
import { connect } from '../../../../client/js/dist/index.js'
import { memoryStorage, offline } from '../../../../client/js/dist/offline.js'

const writes = 10_000
const roundTripMs = 100
const [url, apiKey, shards] = process.argv.slice(2)
assert.ok(url && apiKey, 'usage: node drain.mjs URL API_KEY [SHARDS]')

let online = false
const link = net.createServer({ noDelay: true }, (near) => {
  if (!online) return near.once('data', () => near.destroy())
  const far = net.connect({ port: Number(new URL(url).port), host: new URL(url).hostname, noDelay: true })
  for (const [from, to] of [[near, far], [far, near]]) {
    from.unref().on('data', (part) => setTimeout(() => to.write(part), roundTripMs / 2))
    from.on('error', () => to.destroy()).on('close', () => setTimeout(() => to.destroy(), roundTripMs / 2))
  }
})
await new Promise((resolve) => { link.listen(0, '127.0.0.1', resolve) })

const server = connect(url, { apiKey })
const stored = server.collection(`drain${Date.now()}`)
await stored.create({ crdt: { n: { type: 'counter' } }, placement: shards ? { shardBy: '_key', shards: Number(shards) } : undefined })
const db = connect(`http://127.0.0.1:${link.address().port}`, { apiKey, offline: offline({ user: 'bench', storage: memoryStorage() }) })
const queued = db.collection(stored.collectionName)
for (let i = 0; i < writes / 4; i++) {
  await queued.insert({ _key: `p${i}`, state: 'open', address: `${i} Harbour Street` })
  await queued.update(`p${i}`, { state: 'loaded' })
  await queued.update(`p${i}`, { state: 'delivered' })
  await queued.increment({ _key: 'total', n: 1 })
}
assert.equal(db.queue.status.pending.length, writes)

online = true
const start = performance.now()
await db.queue.flush({ signal: AbortSignal.timeout(300_000) })
const seconds = Math.round(performance.now() - start) / 1000

assert.deepEqual(db.queue.status.refused, [])
assert.equal((await stored.get('total')).n, writes / 4)
assert.deepEqual(await server.query`FOR p IN ${stored} FILTER p.state == 'delivered' COLLECT WITH COUNT INTO n RETURN n`, [writes / 4])
await stored.drop()
link.close()
console.log(JSON.stringify({ name: shards ? 'offline-drain-shards' : 'offline-drain', figures: { seconds } }))
