// The browser of the tests, and a clean tab for each test.
//
// A new browser context means a new renderer process, which compiles the console, Playwright's helpers and axe again.
// Tests therefore share a context, whose renderer a parked tab keeps alive. A test leaves nothing to the next one: its tabs
// are closed and their storage is cleared, and a context that the test could have changed is closed.

import { existsSync, statfsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { browserPath } from './browser.mjs'

/** @typedef {import('playwright-core').Browser} Browser */
/** @typedef {import('playwright-core').BrowserContext} BrowserContext */
/**
 * @typedef {object} TabOptions
 * @property {{width: number, height: number}} [viewport]
 * @property {'light' | 'dark'} [colorScheme]
 * @property {'reduce' | 'no-preference'} [reducedMotion]
 * @property {string} [timezoneId] gives the tab a context of its own in this time zone; other tabs use UTC
 * @property {boolean} [cold] gives the tab a context of its own, with empty caches, whose pages are drawn as for users
 */
/** @typedef {{context: BrowserContext, parked?: import('playwright-core').Page}} Profile */

/** @param {string} path relative to this folder */
const file = (path) => fileURLToPath(new URL(path, import.meta.url))

/** @type {WeakMap<Browser, Profile>} */
const idle = new WeakMap()

/** Playwright puts Chromium's shared memory into files on disk, because /dev/shm is too small in many containers. */
function hasSharedMemory() {
  if (!existsSync('/dev/shm')) return false
  const { bavail, bsize } = statfsSync('/dev/shm')
  return bavail * bsize > 4 * 2 ** 30
}

// Most pages of the tests close before optimized code has repaid its compilation, and the next page runs the same scripts.
const shortLivedPages = '--js-flags=--max-opt=1 --no-flush-bytecode --min-semi-space-size=32'
// Without these, every new tab starts a renderer for about:blank and ends it at the first navigation.
export const oneRenderer = ['--disable-site-isolation-trials', '--renderer-process-limit=1']

/** @param {string[]} [args] more arguments for Chromium. With an empty list the browser compiles and isolates as for users. */
export async function launchBrowser(args = [shortLivedPages, ...oneRenderer]) {
  // Loading Playwright is slow, and some of the client's tests need only a planet.
  const { chromium } = await import('playwright-core')
  return chromium.launch({
    executablePath: browserPath(), env: { ...process.env, FONTCONFIG_FILE: file('fonts.conf') },
    args: ['--no-sandbox', '--force-color-profile=srgb', '--font-render-hinting=none', '--process-per-site', ...args],
    ignoreDefaultArgs: hasSharedMemory() ? ['--disable-dev-shm-usage'] : [],
  })
}

/** Runs in the page. A turning spinner makes the browser compose 60 frames a second in software. */
function stopSpinners() {
  if (matchMedia('(prefers-reduced-motion: reduce)').matches) return // the console has to stop them itself
  const sheet = new CSSStyleSheet()
  sheet.replaceSync('.spinner { animation: none !important }')
  document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet]
}

/**
 * Runs in the page. Chromium does not raster or compose a transparent page, which is costly in software. It still lays the page out, runs
 * its frames and animations, draws its canvases and sends it input. axe.mjs needs the real colours, and disables the sheet for a scan.
 */
function skipPixels() {
  const sheet = new CSSStyleSheet()
  sheet.replaceSync(':root { opacity: 0 }')
  document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet]
  Object.defineProperty(window, 'selvedgeTestTransparency', { value: sheet })
}

// Pictures and figures need the pixels, and so does somebody who watches in Playwright's inspector.
const pixelsWanted = ['SHOTS', 'SPEED_SHOT', 'FIGURES', 'PWDEBUG'].some((name) => process.env[name])

/**
 * @param {Browser} browser
 * @param {{drawn?: boolean, timezoneId?: string}} [options] drawn: whether pages are opaque
 */
async function newContext(browser, { drawn = pixelsWanted, timezoneId = 'UTC' } = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, locale: 'en-GB', timezoneId, acceptDownloads: true })
  await context.addInitScript(stopSpinners)
  if (!drawn) await context.addInitScript(skipPixels)
  // With $FILES the browser gets the console from the repository, so that a change needs no new binary.
  if (process.env.FILES) {
    await context.route(/\/console\/.+\.\w+$/, (route) => route.fulfill({ path: file(`../..${new URL(route.request().url()).pathname}`) }))
  }
  return context
}

/**
 * Takes the idle context, or makes one. Until it is given back no other test can get it, even if its test times out.
 * @param {Browser} browser
 * @param {string} url of a location
 * @returns {Promise<Profile>}
 */
async function takeProfile(browser, url) {
  const profile = idle.get(browser)
  idle.delete(browser)
  if (profile) return profile
  const context = await newContext(browser)
  const parked = await context.newPage()
  await parked.goto(`${url}/console/app/icon.svg`)
  return { context, parked }
}

/**
 * @param {Profile} profile
 * @param {Set<string>} origins
 */
async function clean({ context, parked }, origins) {
  await Promise.all(context.pages().filter((page) => page !== parked).map((page) => page.close()))
  const session = await context.newCDPSession(parked)
  await Promise.all([...origins].map((origin) => session.send('Storage.clearDataForOrigin', { origin, storageTypes: 'all' })))
  await Promise.all([session.detach(), context.clearCookies()])
}

/**
 * Opens a tab. A test that reads `context` or the page's `clock`, which belongs to the context, is the last one in that context.
 * @param {Browser} browser
 * @param {string} url of a location
 * @param {TabOptions} options
 */
export async function openTab(browser, url, { viewport, colorScheme = 'light', reducedMotion = 'no-preference', cold = false, timezoneId }) {
  let reusable = !cold && !timezoneId
  /** @type {Profile} */
  const profile = reusable ? await takeProfile(browser, url) : { context: await newContext(browser, { drawn: cold || pixelsWanted, timezoneId }) }
  const { context } = profile
  const ownContext = () => {
    reusable = false
    return context
  }
  const page = await context.newPage()
  Object.defineProperty(page, 'clock', { get: () => ownContext().clock })
  const origins = new Set()
  page.on('framenavigated', (frame) => { if (frame.url().startsWith('http')) origins.add(new URL(frame.url()).origin) })
  page.on('popup', ownContext)
  await Promise.all([page.emulateMedia({ colorScheme, reducedMotion }), viewport && page.setViewportSize(viewport)])
  return {
    page,
    ownContext,
    /** @param {boolean} passed false when the test failed, and may have left the renderer in any state */
    async close(passed) {
      if (!passed || !reusable || idle.has(browser)) return context.close()
      await clean(profile, origins)
      idle.set(browser, profile)
    },
  }
}
