// The test kit for applications: @selvedge-db/client/testing. It runs in Node, and needs the program selvedge.

import { connect, type ConnectOptions, type Selvedge } from './index.js'
import { type Started, TestProcess } from './testprocess.js'
import { type Answer, Outgoing, type SentRequest } from './testrequests.js'

export type { Answer, SentRequest }

export interface StartOptions {
  /** How many locations, or their names. The default is 1; the first ones are fra, syd and tok. */
  locations?: number | string[]
  /** The project's folder; the working directory if left out. */
  project?: string
  /** Values for the variables of selvedge.yaml. They win over the environment and the env file. */
  env?: Record<string, string>
}

/** TestContext is the argument of a test in node:test or in vitest. */
export type TestContext = { after(cleanUp: () => Promise<void>): void } | { onTestFinished(cleanUp: () => Promise<void>): void }

export interface UserOptions {
  roles: string[]
  /** What row rules read as `@name`, and functions as `caller.attributes`. */
  attributes?: Record<string, unknown>
  /** The user's location; the first if left out. */
  at?: string
}

/** Duration is milliseconds, or a text such as `90s`, `5m`, `2h` or `3d`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

// The client's own connect ignores other names. In a test that would hide a mistake, such as `location` for `at`.
const connectOptions: Record<keyof ConnectOptions, true> = {
  apiKey: true, token: true, user: true, password: true, consistency: true, durability: true, deadline: true, fabric: true, tenant: true,
  session: true, retries: true, allowStale: true, sessionLost: true, webSocket: true, multiplex: true, regional: true, offline: true,
}

const unitMs: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/**
 * start gives a test its own locations, with the project applied. They end with the test.
 *
 *     test('a note is stored', async (t) => {
 *       const app = await start(t)
 */
export async function start(test: TestContext, options: StartOptions = {}): Promise<App> {
  const { locations = 1, project = '.', env, ...unknown } = options
  refuseUnknown('start', unknown)
  if (!(Object(test) === test && ('after' in test || 'onTestFinished' in test))) {
    throw new TypeError('start needs the context of its test: test(name, async (t) => { const app = await start(t) })')
  }
  const outgoing = new Outgoing()
  const process = await TestProcess.acquire(project)
  process.onRequest = (request) => outgoing.handle(request)
  const starting = process.start(String(locations), env)
  new Headers() // Node loads fetch on its first use, and has nothing else to do now
  const cleanUp = async (): Promise<void> => {
    await starting.catch(() => undefined) // a test can time out during the start
    await process.release()
    if (outgoing.errors.length > 0) throw outgoing.errors[0]
  }
  if ('after' in test) test.after(cleanUp)
  else test.onTestFinished(cleanUp)
  return new App(await starting, outgoing)
}

/** App is the application under test. */
export class App {
  /** The names of the locations. */
  readonly locations: string[]
  readonly fabric: string
  /** Root's client at the first location. */
  readonly db: Selvedge

  /** @internal */
  constructor(private readonly planet: Started, private readonly outgoing: Outgoing) {
    this.locations = planet.locations.map(({ name }) => name)
    this.fabric = planet.fabric
    this.db = this.at(this.locations[0]!)
  }

  /** at returns a new client of root at a location. */
  at(location: string): Selvedge {
    return this.connect({ at: location, apiKey: this.planet.apiKey })
  }

  /** as returns a new client of an end user. It renews its ticket when the clock has passed the expiry. */
  as(user: string, options: UserOptions): Selvedge {
    const { roles, attributes, at = this.locations[0]!, ...unknown } = { ...options }
    refuseUnknown('as', unknown)
    if (!Array.isArray(roles) || roles.length === 0) throw new TypeError(`as needs the roles of ${user}: a ticket without roles has root's rights`)
    if (attributes && 'user' in attributes) throw new TypeError('as takes no attribute user: its first argument is the user')
    const root = this.at(at)
    return this.connect({ at, token: () => root.ticket({ roles, attributes: { ...attributes, user } }) })
  }

  /** connect returns a new client with the credential that you give, or with none. */
  connect({ at, ...options }: ConnectOptions & { at?: string } = {}): Selvedge {
    refuseUnknown('connect', options, connectOptions)
    return connect(this.origin(at), { fabric: this.fabric, ...options })
  }

  /** url returns the address of a path below the fabric's `/_api`, such as `/web/hook`. */
  url(path: string, at?: string): string {
    return `${this.origin(at)}/_fabric/${this.fabric}/_api${path}`
  }

  /** now returns the time of the application in Unix milliseconds. It keeps running, and is ahead of `Date.now()`. */
  now(): Promise<number> {
    return this.control('now')
  }

  /** advance moves the clock ahead, and settles. Each timer and schedule on the way fires at its own time. */
  async advance(duration: Duration): Promise<void> {
    const [, amount, unit = 'ms'] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(typeof duration === 'number' ? `${duration}ms` : duration) ?? []
    if (amount === undefined) throw new TypeError(`advance(${duration}): give milliseconds that are not negative, or a text such as '90s', '5m', '2h' or '3d'`)
    await this.control('advance', { by: Math.ceil(Number(amount) * unitMs[unit]!) })
  }

  /** advanceTo is like advance, for a date or Unix milliseconds. */
  async advanceTo(time: Date | number): Promise<void> {
    const until = Math.ceil(Number(time))
    if (!Number.isFinite(until)) throw new TypeError(`advanceTo(${String(time)}): give a Date or Unix milliseconds`)
    await this.control('advance', { until })
  }

  /** settle waits for replication, triggers, due timers, pipelines, requests and seals. Work that waits for a heal or a retry stays undone. */
  async settle(): Promise<void> {
    await this.control('settle')
  }

  /** cut settles, and then cuts a location off from all others, or from one. Clients still reach it. */
  async cut(location: string, from?: string): Promise<void> {
    await this.control('cut', { from: location, to: from })
  }

  /** heal restores all links, those of a location, or one. It then settles, and waits for the work that the cut has blocked. */
  async heal(location?: string, to?: string): Promise<void> {
    await this.control('heal', { from: location, to })
  }

  /** answer handles the outgoing requests whose URL begins with a text, or matches. The latest handler wins. Without one the answer is an empty 200. */
  answer(urls: string | RegExp, handler: Answer = () => undefined): void {
    if (typeof handler !== 'function') throw new TypeError('answer takes a function that gives the reply, as in answer(url, () => ({ ok: true }))')
    this.outgoing.add(urls, handler)
  }

  /** requests lists the outgoing requests so far, answered or not. */
  get requests(): SentRequest[] {
    return [...this.outgoing.sent]
  }

  private origin(location = this.locations[0]): string {
    const found = this.planet.locations.find(({ name }) => name === location)
    if (!found) throw new TypeError(`the test has no location ${String(location)}, only ${this.locations.join(', ')}: name it in the option locations of start`)
    return found.url
  }

  private async control(name: string, parameters: object = {}): Promise<number> {
    const response = await fetch(`${this.origin()}/_dev/test/${name}`, {
      method: 'POST', headers: { Authorization: `apikey ${this.planet.apiKey}` }, body: JSON.stringify(parameters),
    })
    const { now, error } = await response.json() as { now: number, error?: string }
    if (this.outgoing.errors.length > 0) throw this.outgoing.errors.splice(0)[0]
    if (!response.ok) throw new Error(`${name}: ${error ?? response.statusText}`)
    return now
  }
}

function refuseUnknown(method: string, options: object, known: object = {}): void {
  const names = Object.keys(options).filter((name) => !Object.hasOwn(known, name))
  if (names.length > 0) throw new TypeError(`${method} has no option ${names.join(', ')}`)
}
