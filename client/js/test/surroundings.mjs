// Test fixtures of the client, in addition to the console tests' planets and browser: locations in separate processes, a proxy that can
// break connections, and pages.

import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../apptest/console/harness.mjs'

export const client = fileURLToPath(new URL('..', import.meta.url))
export const binary = process.env.SELVEDGE_BINARY || join(client, '../../bin/selvedge')
export const apiKey = 'demo.root.secret'

// guide returns the code blocks of a guide that name a language.
export function guide(name = 'clients/javascript.md') {
  const page = readFileSync(join(client, '../../docs', name), 'utf8')
  return [...page.matchAll(/^```(\w+)[^\n]*\n(.*?)^```$|^```\n.*?^```$/gms)].filter(([, kind]) => kind)
    .map((match) => ({ kind: match[1], text: match[2], line: page.slice(0, match.index).split('\n').length }))
}

// install packs the package, and installs it in a folder outside of the repository, where `fill` may put a program before.
export function install(fill = (into) => writeFileSync(join(into, 'package.json'), '{}')) {
  const folder = mkdtempSync(join(tmpdir(), 'selvedge-package-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const npm = (args, cwd) => execFileSync('npm', args, { cwd, encoding: 'utf8' })
  fill(folder)
  const [{ filename, files }] = JSON.parse(npm(['pack', '--json', '--ignore-scripts', '--pack-destination', folder], client))
  npm(['install', '--offline', '--no-audit', '--no-fund', '--omit', 'peer', join(folder, filename)], folder)
  return { folder, files: files.map(({ path }) => path) }
}

// Location is a process with one location.
class Location {
  constructor(name, config) {
    this.file = `${config.data}.json` // JSON is YAML
    this.url = `http://${config.http.listen}`
    writeFileSync(this.file, JSON.stringify({ location: { name, latitude: 50, longitude: name === 'fra' ? 8 : 151 }, ...config }))
  }

  async start() {
    this.process = spawn(binary, ['serve', '--config', this.file], { stdio: ['ignore', 'pipe', 'pipe'] })
    const said = []
    this.process.stderr.on('data', (part) => said.push(part))
    await new Promise((resolve, reject) => {
      this.process.once('exit', () => reject(new Error(`${this.file}: ${Buffer.concat(said)}`)))
      this.process.stdout.on('data', (part) => { if (String(part).includes('ready')) resolve() })
    })
    this.process.removeAllListeners('exit')
  }

  async kill() {
    if (this.process.exitCode !== null || this.process.signalCode !== null) return
    const gone = new Promise((resolve) => { this.process.once('exit', resolve) })
    this.process.kill('SIGKILL')
    await gone
  }
}

// mesh starts two locations, which can be killed one by one.
export async function mesh() {
  const folder = mkdtempSync(join(tmpdir(), 'selvedge-mesh-'))
  const port = await freePorts(4)
  const places = ['fra', 'syd'].map((name, i) => new Location(name, {
    data: join(folder, name), http: { listen: `127.0.0.1:${port + i}` },
    mesh: { listen: `127.0.0.1:${port + 2 + i}`, key: 'a-key-of-the-tests', ...(i === 0 ? { create: true } : { join: [`127.0.0.1:${port + 2}`] }) },
    ...(i === 0 && { 'root-key': apiKey }),
  }))
  const close = async () => {
    await Promise.all(places.map((place) => place.process && place.kill()))
    rmSync(folder, { recursive: true, force: true })
  }
  process.on('exit', () => places.forEach((place) => place.process?.kill('SIGKILL')))
  try {
    for (const place of places) await place.start()
  } catch (error) {
    await close()
    throw error
  }
  return { places, close }
}

// line is a proxy to a location. Breaking it closes all current connections, and new ones pass. After `refuse`, new ones
// pass only once the function that it returns is called.
export async function line(to) {
  const open = new Set()
  let refusing = false
  const server = net.createServer((near) => {
    if (refusing) return near.destroy()
    const far = net.connect(Number(new URL(to).port), '127.0.0.1')
    for (const [one, other] of [[near, far], [far, near]]) {
      open.add(one)
      one.on('error', () => other.destroy()).on('close', () => { open.delete(one); other.destroy() }).pipe(other)
    }
  })
  await new Promise((resolve) => { server.listen(0, '127.0.0.1', resolve) })
  const cut = () => { for (const one of open) one.destroy() }
  const refuse = () => {
    refusing = true
    cut()
    return () => { refusing = false }
  }
  return { url: `http://127.0.0.1:${server.address().port}`, cut, refuse, get connections() { return open.size / 2 }, close: () => { server.close(); cut() } }
}

const types = { '.js': 'text/javascript', '.html': 'text/html' }

// site serves the package, and an empty page, as a site of its own.
export async function site(files = {}) {
  const server = http.createServer((request, response) => {
    const name = new URL(request.url, 'http://site').pathname.slice(1)
    try {
      const text = files[name] ?? (name ? readFileSync(join(client, 'dist', name)) : '<!doctype html><title>test</title><div id="root"></div>')
      response.setHeader('Content-Type', types[extname(name)] ?? 'text/html').end(text)
    } catch {
      response.writeHead(404).end()
    }
  })
  await new Promise((resolve) => { server.listen(0, '127.0.0.1', resolve) })
  return { url: `http://127.0.0.1:${server.address().port}/`, close: () => server.close() }
}
