// Runs the programs of docs/clients/javascript.md and of the offline pages, each in its own process. Each must print the output that follows it
// on the page.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { launch } from '../../../apptest/console/harness.mjs'
import { guide, install } from './surroundings.mjs'

const planet = await launch({ locations: 'fra,syd', args: ['--edition', '2'] })
after(() => planet.close())
const { folder } = install()
const blocks = guide()
assert.equal(blocks.shift().text, `selvedge dev --edition 2 --locations fra,syd --api-key ${planet.key}\n`)

const [first] = blocks
const again = first.text.split('\n').slice(0, 3).join('\n') // the import and the connection

blocks.push(...guide('live/offline.md'), ...guide('reference/offline.md'))
blocks.forEach(({ kind, text, line }, i) => {
  if (kind !== 'js') return
  test(`the program at line ${line}`, async () => {
    const expected = blocks[i + 1]
    assert.equal(expected.kind, 'text')
    const program = (text.startsWith('import { connect }') ? text : `${again}\n${text}`).replace(/127\.0\.0\.1:840(\d)/g, (_, place) => new URL(planet.url(Number(place))).host)
    writeFileSync(join(folder, 'program.mjs'), program)
    const child = spawn(process.execPath, ['program.mjs'], { cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] })
    let printed = ''
    const end = new Promise((resolve) => { child.once('close', resolve) })
    child.stderr.on('data', (part) => { printed += part })
    child.stdout.on('data', (part) => {
      printed += part
      if (printed === expected.text) child.kill() // those that follow something do not end by themselves
    })
    const late = setTimeout(() => child.kill(), 30_000)
    await end
    clearTimeout(late)
    assert.equal(printed, expected.text)
  })
})

test('the page has programs', () => {
  assert.ok(blocks.filter(({ kind }) => kind === 'js').length >= 8)
})
