// The package as it would be published.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { client, install } from './surroundings.mjs'

const { folder, files } = install()
const installed = join(folder, 'node_modules/@selvedge-db/client')

test('what a browser loads has less than 24 KiB, and nothing else comes with it', () => {
  const size = gzipSync(readFileSync(join(installed, 'dist/index.js'))).length
  assert.ok(size < 24 * 1024, `${size} bytes`)
  const { dependencies = {}, license } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'))
  assert.deepEqual([dependencies, license], [{}, 'Apache-2.0'])
  const others = files.filter((path) => !/^dist\/\w+\.(js|d\.ts)$/.test(path))
  assert.deepEqual(others.sort(), ['LICENSE', 'README.md', 'package.json'])
  assert.equal(readFileSync(join(installed, 'dist/index.js'), 'utf8').match(/^import /m), null)
})

test('its types say what rows and documents are', () => {
  const program = `import { connect, type Follower, type Operation, type Stored } from '@selvedge-db/client'
    interface Order { sum: number, note?: string }
    const orders = connect('http://127.0.0.1:1').collection<Order>('orders')
    export async function check() {
      await orders.insert({ sum: 1 })
      const order: Stored<Order> | undefined = await orders.get('a')
      // @ts-expect-error a sum is a number
      await orders.insert({ sum: '1' })
      // @ts-expect-error there may be no such order
      order.sum
      await orders.create({ crdt: { left: { type: 'counter', min: 0, max: 9, scale: 2 }, bid: { type: 'max', by: 'sum' } }, strong: { home: 'fra' }, invariants: { unique: [['note']] } })
      const functions = connect('http://127.0.0.1:1').functions<{ pay: { event: Order, result: number }, ping: { event: unknown, result: null } }>()
      const paid: number = await functions.call('pay', { sum: 1 })
      await functions.call('ping')
      const wider: Follower<unknown> = orders.live('a')
      // @ts-expect-error the event is missing
      await functions.call('pay')
    }
    export const operations: Operation[] = [
      { op: 'publish', stream: 'mails', value: { to: 'kim' }, key: 'kim' },
      { op: 'ack', stream: 'mails', subscription: 'sender', lease: '7', ids: ['a'] },
      // @ts-expect-error an acknowledgement needs a lease
      { op: 'ack', stream: 'mails', subscription: 'sender', ids: ['a'] },
    ]`
  const tsc = join(client, 'node_modules/typescript/bin/tsc')
  writeFileSync(join(folder, 'check.mts'), program)
  execFileSync(process.execPath, [tsc, '--noEmit', '--strict', '--skipDefaultLibCheck', '--module', 'nodenext', '--target', 'es2022', '--lib', 'es2022,dom', 'check.mts'], { cwd: folder, stdio: 'inherit' })
})
