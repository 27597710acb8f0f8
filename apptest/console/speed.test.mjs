// How fast the console is. With $FIGURES the figures go to that file, as lines
// of JSON, and are taken as long as they claim; without, the run is short
// and only shows that they can be taken: a machine that does other things as
// well says nothing about speed.

import assert from 'node:assert/strict'
import { appendFileSync } from 'node:fs'
import { start, test, until } from './harness.mjs'
import { play, recording } from './recording.mjs'

const { FIGURES } = process.env
const seconds = FIGURES ? 30 : 4

await start({ locations: 1, browserArgs: [] }) // a browser with the optimizing compiler, as users have it

function figure(what, values) {
  const line = JSON.stringify({ what, ...values })
  console.log(line)
  if (FIGURES) appendFileSync(FIGURES, line + '\n')
}

function percentile(values, p) {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted.length === 0 ? NaN : sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * p))]
}

const round = (n) => Math.round(n * 100) / 100

test('the load event of the first view', async ({ page, url, browser }) => {
  await page.goto(`${url}/console/planet`) // warms the server
  await page.getByTestId('page-planet').waitFor()
  await page.goto('about:blank')
  const loads = []
  const painted = []
  for (let i = 0; i < (FIGURES ? 15 : 3); i++) {
    const context = await browser.newContext() // with an empty cache
    const fresh = await context.newPage()
    await fresh.goto(`${url}/console/planet`, { waitUntil: 'load' })
    await fresh.getByTestId('page-planet').waitFor()
    const times = await fresh.evaluate(() => ({
      load: performance.getEntriesByType('navigation')[0].loadEventEnd,
      paint: performance.getEntriesByName('first-contentful-paint')[0]?.startTime ?? null,
    }))
    loads.push(times.load)
    if (times.paint !== null) painted.push(times.paint)
    await context.close()
  }
  figure('first view, load event', { runs: loads.length, medianMs: round(percentile(loads, 0.5)), mostMs: round(Math.max(...loads)), firstPaintMs: round(percentile(painted, 0.5)) })
  assert.ok(loads.every((ms) => ms > 0), String(loads))
})

test('the first view is few requests, and makes no formatters', { cold: true }, async ({ page, url }) => {
  await page.addInitScript(() => {
    window.formatters = []
    for (const name of ['NumberFormat', 'DateTimeFormat']) {
      Intl[name] = new Proxy(Intl[name], {
        construct(target, wanted) {
          window.formatters.push(new Error(name).stack)
          return Reflect.construct(target, wanted)
        },
      })
    }
  })
  await page.goto(`${url}/console/planet`, { waitUntil: 'load' })
  await page.locator('.uplot').first().waitFor()
  await page.locator('.planet-place').first().waitFor()
  const got = await page.evaluate(() => {
    const loaded = performance.getEntriesByType('navigation')[0].loadEventStart
    const files = performance.getEntriesByType('resource').filter((one) => one.name.includes('/console/'))
    return { before: files.filter((one) => one.startTime < loaded).map((one) => one.name), all: files.map((one) => one.name), formatters: window.formatters }
  })
  assert.ok(got.before.length <= 4, `files before the load event: ${got.before.join(' ')}`)
  assert.ok(got.all.length <= 16, `files in all: ${got.all.join(' ')}`)
  assert.deepEqual(got.formatters, [], 'the first formatter of Intl takes longer than the rest of the first view')
})

for (const locations of [10, 200]) {
  test(`the planet page at 500 moves a second, ${locations} locations`, { timeout: 180_000, cold: true }, async ({ page, url, browser }) => {
    const show = await play(recording({ locations, rate: 500, seconds: seconds + 20, url }), url)
    try {
      await page.goto(`${show.url}/console/planet`)
      await page.getByTestId('page-planet').waitFor()
      await page.waitForTimeout(2000) // the first drawing is not what is measured
      const before = show.sent()
      await browser.startTracing(page, { categories: ['toplevel', 'blink'] })
      await page.waitForTimeout(seconds * 1000)
      await until(() => show.sent() - before >= seconds * 9, 'the events are sent') // a busy machine delays the sender
      const trace = JSON.parse((await browser.stopTracing()).toString())
      const events = show.sent() - before
      const got = work(trace.traceEvents)
      figure(`planet page, 500 moves/s, ${locations} locations`, { seconds, events, ...got })
      assert.ok(got.frames >= seconds * 5, `${got.frames} frames were seen`)
      assert.ok(got.tasksOver50Ms < seconds * 20, `${got.tasksOver50Ms} tasks over 50 ms`)
      if (process.env.SPEED_SHOT) await page.screenshot({ path: `${process.env.SPEED_SHOT}-${locations}.png` })
    } finally {
      await page.goto('about:blank')
      await show.close()
    }
  })
}

test('the planet page draws nothing again that has not changed', async ({ page, url }) => {
  const show = await play(recording({ locations: 200, rate: 500, seconds: 60, url }), url)
  try {
    await page.addInitScript(() => {
      window.strokes = 0
      const { stroke } = CanvasRenderingContext2D.prototype
      CanvasRenderingContext2D.prototype.stroke = function (...args) {
        if (this.canvas.matches('.planet-traffic')) window.strokes += 1
        return stroke.apply(this, args)
      }
    })
    await page.goto(`${show.url}/console/planet`)
    await page.locator('.planet-label').first().waitFor({ state: 'attached' })
    await page.getByTestId('planet-writes').getByText('/s').waitFor()
    const begin = show.sent()
    await page.evaluate(() => {
      window.moved = 0
      new MutationObserver((all) => { window.moved += all.length }).observe(document.querySelector('.planet-labels'), { attributes: true, subtree: true })
    })
    await until(() => show.sent() > begin + 33, 'three more states')
    const got = await page.evaluate(() => ({
      moved: window.moved, strokes: window.strokes,
      blurred: [...document.querySelectorAll('.planet-world *')].filter((one) => getComputedStyle(one).backdropFilter !== 'none').length,
    }))
    assert.deepEqual(got, { moved: 0, strokes: 0, blurred: 0 }, 'names that were moved, strokes on the canvas, parts that blur the map')
  } finally {
    await page.goto('about:blank')
    await show.close()
  }
})

// work sums what the main thread of the page does between two frames, out of a
// trace. `Ms` is time on the clock, `CpuMs` of the processor, which a busy machine
// does not stretch.
function work(events) {
  const names = events.filter((one) => one.name === 'thread_name' && one.args.name === 'CrRendererMain')
  const mine = names.map((one) => ({ pid: one.pid, tid: one.tid, tasks: events.filter((e) => e.pid === one.pid && e.tid === one.tid && e.ph === 'X' && e.name === 'ThreadControllerImpl::RunTask') }))
  const main = mine.sort((a, b) => sum(b.tasks, (e) => e.dur) - sum(a.tasks, (e) => e.dur))[0]
  assert.ok(main?.tasks.length > 0, 'the trace has no tasks')
  const begins = events.filter((e) => e.pid === main.pid && e.tid === main.tid && e.name === 'WebFrameWidgetImpl::BeginMainFrame').map((e) => e.ts).sort((a, b) => a - b)
  const outer = outermost(main.tasks)
  const frames = begins.slice(1).map(() => ({ wall: 0, cpu: 0 }))
  let at = 0
  for (const task of outer) {
    while (at < frames.length && task.ts >= begins[at + 1]) at += 1
    if (at === frames.length) break
    if (task.ts < begins[at]) continue
    frames[at].wall += task.dur / 1000
    frames[at].cpu += (task.tdur ?? task.dur) / 1000
  }
  const wall = frames.map((one) => one.wall)
  const cpu = frames.map((one) => one.cpu)
  const long = outer.filter((one) => one.dur > 50_000)
  return {
    frames: frames.length,
    workP50Ms: round(percentile(wall, 0.5)), workP95Ms: round(percentile(wall, 0.95)), workP95CpuMs: round(percentile(cpu, 0.95)),
    tasksOver50Ms: long.length, tasksOver50CpuMs: outer.filter((one) => (one.tdur ?? 0) > 50_000).length, longestTaskMs: round(Math.max(...outer.map((one) => one.dur)) / 1000),
  }
}

const sum = (list, of) => list.reduce((all, one) => all + (of(one) ?? 0), 0)

// outermost leaves out tasks that ran inside another.
function outermost(tasks) {
  const out = []
  let end = 0
  for (const task of tasks.sort((a, b) => a.ts - b.ts || b.dur - a.dur)) {
    if (task.ts < end) continue
    out.push(task)
    end = task.ts + task.dur
  }
  return out
}
