// A planet, a browser, and tests that look at one through the other.
//
//	import { start, test } from './harness.mjs'
//	const planet = await start({ locations: 5 })
//	test('what it shows', async ({ page, url, api, axe, shot }) => { ... })
//
// start begins `selvedge dev` on free ports with a folder of its own, which ends
// with the file, and a browser unless the process shares one. Each test gets a clean
// tab (tabs.mjs). A test fails with any error in the page, a breach of the content
// security policy, or a message of the browser's console that is an error, unless
// it said `expect.errors(/pattern/)` before.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import readline from 'node:readline'
import { after, test as nodeTest } from 'node:test'
import { fileURLToPath } from 'node:url'
import { axe } from './axe.mjs'
import { freePorts } from './ports.mjs'
import { launchBrowser, openTab } from './tabs.mjs'

export { freePorts }

const here = dirname(fileURLToPath(import.meta.url))
export const binary = process.env.SELVEDGE_BINARY || join(here, '..', '..', 'bin', 'selvedge')
const images = join(here, '..', '..', 'docs', 'images')

// long is how a slow machine may take; nothing waits that long when all is well.
export const long = 60_000

let current = null
let sharedBrowser = null

// What runs when this process ends early goes with it.
const running = new Set()
process.on('exit', () => running.forEach((one) => one.kill('SIGKILL')))
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))

// Planet is one `selvedge dev`.
class Planet {
  constructor({ locations = 5, key = 'demo.root.secret', password = '', args = [] } = {}) {
    Object.assign(this, { locations, key, password, args })
    this.folder = mkdtempSync(join(tmpdir(), 'selvedge-console-'))
    this.process = null
    this.out = []
  }

  // open starts it, again with the same data when it had been killed.
  async open() {
    this.port ??= await freePorts(typeof this.locations === 'number' ? this.locations : this.locations.split(',').length)
    const args = ['dev', '--locations', String(this.locations), '--port', String(this.port), '--data', this.folder, '--root-password', this.password]
    if (this.key) args.push('--api-key', this.key)
    // The heap of a test's planet is small, so the default setting would collect it very often.
    const started = spawn(binary, [...args, ...this.args], { stdio: ['ignore', 'pipe', 'pipe'], env: { GOGC: '400', ...process.env } })
    this.process = started
    running.add(started)
    started.once('close', () => running.delete(started))
    const errors = []
    this.process.stderr.on('data', (part) => errors.push(part))
    await new Promise((resolve, reject) => {
      this.process.once('error', reject)
      this.process.once('exit', (code) => reject(new Error(`selvedge dev ended with ${code}: ${Buffer.concat(errors)}`)))
      readline.createInterface({ input: this.process.stdout }).on('line', (line) => {
        this.out.push(line)
        if (line === 'ready') resolve()
      })
    })
    this.process.removeAllListeners('exit')
    return this
  }

  url(i = 0) {
    return `http://127.0.0.1:${this.port + i}`
  }

  // end stops the process, with SIGKILL when that is asked for.
  async end(signal = 'SIGTERM') {
    const ending = this.process
    this.process = null
    if (!ending || ending.exitCode !== null || ending.signalCode !== null) return
    const gone = new Promise((resolve) => ending.once('exit', resolve))
    const late = setTimeout(() => ending.kill('SIGKILL'), 10_000)
    ending.kill(signal)
    await gone
    clearTimeout(late)
  }

  async close() {
    await this.end()
    rmSync(this.folder, { recursive: true, force: true })
  }

  // api asks a location: a path below the fabric, or with a slash and an
  // underscore (/_api/..., /_fabric/...) as it is.
  async api(method, path, body, { fabric = '_system', at = 0, headers = {}, fail = true, raw = false } = {}) {
    const whole = path.startsWith('/_') ? path : `/_fabric/${encodeURIComponent(fabric)}/_api${path}`
    const auth = this.key ? { Authorization: `apikey ${this.key}` } : {}
    const response = await fetch(this.url(at) + whole, { method, headers: { ...auth, ...headers }, body: body === undefined ? undefined : typeof body === 'string' ? body : JSON.stringify(body) })
    const text = await response.text()
    if (fail && !response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`)
    return raw ? text : JSON.parse(text || 'null')
  }
}

// serverGone is what the browser says when a server ends. The name depends on how far the request had come.
export const serverGone = /ERR_CONNECTION|ERR_SOCKET_NOT_CONNECTED|ERR_CONTENT_LENGTH|ERR_INCOMPLETE|ERR_EMPTY|network/i

// launch starts a planet beside the one of the file, for a test of its own; end it with close().
export async function launch(options) {
  return new Planet(options).open()
}

// shareBrowser starts one browser for all files that this process runs from here on. The caller closes it.
export async function shareBrowser() {
  sharedBrowser = await launchBrowser()
  return sharedBrowser
}

// start begins the planet of a file. With browserArgs the file has a browser of its own.
export async function start(options = {}) {
  const own = options.browserArgs || !sharedBrowser ? await launchBrowser(options.browserArgs) : null
  const planet = new Planet(options)
  try {
    await planet.open()
  } catch (error) {
    await own?.close()
    throw error
  }
  current = { planet, browser: own ?? sharedBrowser, api: (...args) => planet.api(...args) }
  after(async () => {
    await own?.close()
    await planet.close()
  })
  return current
}

// test runs one with a page. options: timeout, and those of a tab (tabs.mjs). A test that changes
// the browser context takes it as `context`, not from page.context(), so that no later test gets it.
export function test(name, options, run) {
  if (typeof options === 'function') return test(name, {}, options)
  return nodeTest(name, { timeout: options.timeout ?? 3 * long }, async () => {
    const { planet, browser } = current
    const tab = await openTab(browser, planet.url(), options)
    const { page } = tab
    page.context().setDefaultTimeout(long)
    const watch = new Watch()
    let passed = false
    try {
      await watch.page(page)
      const given = {
        page, browser, planet, expect: watch,
        get context() { return tab.ownContext() },
        url: planet.url(),
        api: (...args) => planet.api(...args),
        // open goes to an address of the console and waits until its page stands.
        open: (path = 'planet', to = page) => open(to, planet.url(), path),
        axe: (target = page) => axe(target),
        shot: (target, file, more) => shot(target, file, more),
        narrow: (target = page) => target.setViewportSize({ width: 390, height: 780 }),
      }
      await run(given)
      await watch.verdict(page)
      passed = true
    } finally {
      await tab.close(passed)
    }
  })
}

async function open(page, url, path) {
  await page.goto(`${url}/console/${path}`)
  const name = path.split(/[/?#]/)[0]
  await page.getByTestId(`page-${name}`).waitFor()
}

// Watch collects what must not happen.
class Watch {
  constructor() {
    this.allowed = []
    this.found = []
  }

  // errors says which ones a test brings about by itself.
  errors(...patterns) {
    this.allowed.push(...patterns)
  }

  async page(page) {
    page.on('pageerror', (error) => this.note(`error in the page: ${error.stack || error}`))
    page.on('crash', () => this.note('the page crashed'))
    page.on('console', (message) => {
      // The browser notes each answer that is an error; those of the interface are for the page to show.
      const refused = message.text().startsWith('Failed to load resource') && !/\/(console|docs)\//.test(message.location().url)
      if (message.type() === 'error' && !refused) this.note(`${message.text()} (${message.location().url})`)
    })
    await page.exposeFunction('selvedgeTestBreach', (text) => this.note(text))
    await page.addInitScript(() => {
      document.addEventListener('securitypolicyviolation', (event) => {
        window.selvedgeTestBreach(`content security policy: ${event.violatedDirective} ${event.blockedURI} at ${event.sourceFile}:${event.lineNumber}`)
      })
    })
  }

  note(text) {
    this.found.push(text)
  }

  async verdict(page) {
    if (!page.isClosed()) await page.evaluate(() => 0).catch(() => {}) // what is under way arrives before
    const bad = this.found.filter((text) => !this.allowed.some((pattern) => pattern.test(text)))
    assert.deepEqual(bad, [], 'the page or the browser complained')
  }
}

// shot takes a picture when pictures are wanted: those that the documentation has are taken again, and all of them go to the
// folder $SHOTS if it names one.
async function shot(page, name, { clip } = {}) {
  const { SHOTS } = process.env
  if (!SHOTS || (SHOTS === '1' && !existsSync(join(images, `${name}.jpg`)))) return
  await page.screenshot({ path: join(SHOTS === '1' ? images : SHOTS, `${name}.jpg`), type: 'jpeg', quality: 80, clip, animations: 'disabled' })
}

// until asks again until the answer is true, by default for as long as playwright does: for what is
// outside of the page (playwright waits for what is in it).
export async function until(ask, what, patience = long) {
  const end = Date.now() + patience
  for (;;) {
    const answer = await ask()
    if (answer) return answer
    if (Date.now() > end) throw new Error(`still not: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, patience / 1200))
  }
}
