// Runs the test files that run.mjs hands out, one after another and each as a suite. They share this process and a
// browser, because starting and warming up both takes longer than many files do.

import { once } from 'node:events'
import { describe, test } from 'node:test'
import { shareBrowser } from './harness.mjs'

/** @returns {Promise<string | undefined>} the next file, or nothing when this worker is done */
async function next() {
  process.send('next')
  const [{ file }] = await once(process, 'message')
  return file
}

const browser = await shareBrowser()
for (let file; (file = await next());) {
  await describe(file, async () => {
    try {
      await import(`./${file}`)
    } catch (error) {
      // As a test's failure it lets the suite run its `after` hooks, which stop the planet.
      test('the file is loaded', () => { throw error })
    }
  })
}
await browser.close()
process.disconnect()
