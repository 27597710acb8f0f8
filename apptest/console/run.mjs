// Runs the tests of the console, each file with a planet of its own, in several workers (worker.mjs):
//
//	node run.mjs [NAME...]     planet data query graph system frame faults speed; all when absent
//
// The browser is $CHROMIUM, or Debian's chromium-headless-shell or chromium. Ends with 1 when anything failed.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, statSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { browserPath } from './browser.mjs'

const here = dirname(fileURLToPath(import.meta.url))
const chromium = browserPath()
const binary = process.env.SELVEDGE_BINARY || join(here, '..', '..', 'bin', 'selvedge')

function stop(text) {
  console.error(text)
  process.exit(1)
}

if (!chromium) stop('no Chromium found: apt-get install chromium-headless-shell, or name one in $CHROMIUM')
if (!existsSync(binary)) stop(`${binary} is not there: make builds it`)

const there = readdirSync(here).filter((name) => name.endsWith('.test.mjs')).sort()
const wanted = process.argv.slice(2).map((name) => `${name.replace(/\.test\.mjs$/, '')}.test.mjs`)
const missing = wanted.filter((name) => !there.includes(name))
if (missing.length > 0) stop(`there is no ${missing.join(', ')}; there are ${there.join(', ')}`)

// These files keep a processor busy and have deadlines, so only one of them runs at a time.
const heavy = ['concert', 'large', 'speed'].map((name) => `${name}.test.mjs`)
// The longest files start first, so that the workers finish together. A file's size tells its duration well enough, but for these.
const first = [...heavy, 'faults.test.mjs', 'pages.test.mjs']
const weight = (name) => (first.includes(name) ? Number.MAX_SAFE_INTEGER - first.indexOf(name) : statSync(join(here, name)).size)
const queue = [...new Set(wanted.length > 0 ? wanted : there)].sort((a, b) => weight(b) - weight(a))
const running = new Map() // the file of each worker

// take gives a worker its next file. Heavy files that have to wait are left to the worker that runs one.
function take(worker) {
  running.delete(worker)
  const busy = [...running.values()].some((name) => heavy.includes(name))
  const at = queue.findIndex((name) => !(busy && heavy.includes(name)))
  if (at >= 0) running.set(worker, queue.splice(at, 1)[0])
  return running.get(worker)
}

// work runs one worker to its end, and tells whether all its tests passed.
async function work(number) {
  const worker = fork(join(here, 'worker.mjs'), {
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'], env: { ...process.env, CHROMIUM: chromium, SELVEDGE_BINARY: binary },
  })
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => worker.kill(signal))
  createInterface({ input: worker.stdout }).on('line', (line) => console.log(`[${number}] ${line}`))
  worker.on('message', () => worker.send({ file: take(worker) }))
  const [[code]] = await Promise.all([once(worker, 'exit'), once(worker.stdout, 'end')])
  const unfinished = running.get(worker)
  running.delete(worker)
  if (unfinished) console.error(`[${number}] the worker ended in the middle of ${unfinished}`)
  return code === 0 && !unfinished
}

// Tests wait for part of their time, so two processors get three workers, unless $JOBS says otherwise. Figures are taken alone.
const jobs = process.env.FIGURES ? 1 : Number(process.env.JOBS || Math.min(8, Math.ceil(1.5 * availableParallelism())))
if (!Number.isInteger(jobs) || jobs < 1) stop(`JOBS=${process.env.JOBS}: want a number above 0`)
const passed = await Promise.all(Array.from({ length: Math.min(jobs, queue.length) }, (_, i) => work(i + 1)))
const failed = passed.flatMap((ok, i) => (ok ? [] : [`[${i + 1}]`]))
if (queue.length > 0) console.error(`not run: ${queue.join(', ')}`)
if (failed.length > 0) console.error(`the tests of the console failed: see the last lines of ${failed.join(' and ')}`)
process.exitCode = failed.length > 0 || queue.length > 0 ? 1 : 0
