// What the other tests rely on: a test gets nothing from the one before, and the accessibility scan finds what is wrong.

import assert from 'node:assert/strict'
import { start, test } from './harness.mjs'

await start({ locations: 1 })

const traces = () => ({
  stored: localStorage.length + sessionStorage.length, cookie: document.cookie, width: innerWidth,
  dark: matchMedia('(prefers-color-scheme: dark)').matches, past: Date.now() < 1e12, scripted: 'scripted' in window,
})
const none = { stored: 0, cookie: '', width: 1280, dark: false, past: false, scripted: false }
const empty = (page, url) => page.goto(`${url}/console/vendor/LICENSES.txt`)

test('a test may store things', { colorScheme: 'dark', viewport: { width: 390, height: 780 } }, async ({ page, url }) => {
  await empty(page, url)
  await page.evaluate(() => {
    localStorage.setItem('a', '1')
    sessionStorage.setItem('b', '2')
    document.cookie = 'c=3; path=/'
  })
  assert.deepEqual(await page.evaluate(traces), { ...none, stored: 2, cookie: 'c=3', width: 390, dark: true })
})

test('the next test finds none of them, and may set the clock', async ({ page, url }) => {
  await empty(page, url)
  assert.deepEqual(await page.evaluate(traces), none)
  await page.clock.setFixedTime(1000)
  assert.deepEqual(await page.evaluate(traces), { ...none, past: true })
})

test('the next test has the real clock, and may change its context', async ({ page, url, context }) => {
  await context.addInitScript('window.scripted = true')
  await empty(page, url)
  assert.deepEqual(await page.evaluate(traces), { ...none, scripted: true })
})

test('the next test has an unchanged context', async ({ page, url }) => {
  await empty(page, url)
  assert.deepEqual(await page.evaluate(traces), none)
})

test('axe reports serious and critical violations', async ({ page, axe }) => {
  await page.setContent('<!doctype html><html lang="en"><title>t</title><button></button><p style="color: #ddd">pale</p>')
  await assert.rejects(axe(), (/** @type {{actual: {id: string}[]}} */ error) => {
    assert.deepEqual(error.actual.map((one) => one.id), ['button-name', 'color-contrast'])
    return true
  })
})

test('axe sees the colours of a page whose pixels are skipped, at every scan', async ({ page, open, axe }) => {
  await open('system/about')
  await page.getByTestId('system-licences').waitFor()
  await axe()
  await page.locator('h1').evaluate((heading) => { heading.style.color = '#ddd' })
  await assert.rejects(axe(), (/** @type {{actual: {id: string}[]}} */ error) => {
    assert.deepEqual(error.actual.map((one) => one.id), ['color-contrast'])
    return true
  })
})
