// The modules of the client form layers: none imports itself through others.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'

const source = new URL('../src/', import.meta.url)

/**
 * Lists the modules that a module imports or re-exports, including for types only.
 * @param {string} name
 * @returns {string[]}
 */
function importsOf(name) {
  const text = readFileSync(new URL(name, source), 'utf8')
  return [...text.matchAll(/(?:from |import[ (])'\.\/([\w-]+)\.js'/g)].map((match) => `${match[1]}.ts`)
}

test('the source has no import cycle', () => {
  const checked = new Set()
  /** @type {(name: string, importers: string[]) => void} */
  const visit = (name, importers) => {
    assert.ok(!importers.includes(name), `import cycle: ${[...importers, name].join(' > ')}`)
    if (checked.has(name)) return
    for (const target of importsOf(name)) visit(target, [...importers, name])
    checked.add(name)
  }
  for (const name of readdirSync(source)) visit(name, [])
  assert.ok(importsOf('stream.ts').includes('consume.ts'), 'no imports were recognised')
})
