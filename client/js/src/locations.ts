import { SelvedgeError } from './errors.js'

const checkIntervalMs = 10_000 // while the client is away from the first location
const checkTime = 3_000
const checksToReturn = 3
const keyLifetimeMs = 600_000 // as long as the server remembers an idempotency key

export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const stop = (): void => { clearTimeout(timer); reject(signal?.reason as Error) }
    const timer = setTimeout(() => { signal?.removeEventListener('abort', stop); resolve() }, ms)
    if (signal?.aborted) stop()
    else signal?.addEventListener('abort', stop, { once: true })
  })
}

/** backoff doubles with each try, and adds jitter so that clients that failed together do not retry together. */
export function backoff(attempt: number): number {
  const limit = Math.min(50 * 2 ** attempt, 5_000)
  return limit * (0.25 + 0.75 * Math.random())
}

/** Locations are the addresses that a client may call, the preferred one first. All clients that come from one `connect` share them. */
export class Locations {
  readonly list: string[]
  private index = 0
  private passed = 0 // checks in a row that the first location has passed
  private checked = 0
  private asking = false
  private holders = new Map<string, { at: string, since: number }>()

  constructor(urls: string | string[]) {
    this.list = (Array.isArray(urls) ? urls : urls.split(',')).map((url) => url.trim().replace(/\/$/, ''))
    const wrong = this.list.find((url) => !/^https?:\/\/[^/?#@\s]+$/.test(url))
    if (wrong !== undefined || !this.list[0]) throw new SelvedgeError(`url "${wrong ?? ''}": want http://HOST:PORT or https://HOST:PORT, without a path`)
  }

  /** current is the location that calls go to. */
  get current(): string {
    if (this.index > 0 && Date.now() - this.checked >= checkIntervalMs) {
      this.checked = Date.now()
      this.ask(this.list[0]!, (good) => {
        this.passed = good ? this.passed + 1 : 0
        if (this.passed >= checksToReturn) this.index = this.passed = 0
      })
    }
    return this.list[this.index]!
  }

  /** leave fails over to the next location, unless the client has left this one already. */
  leave(at: string): void {
    if (this.list[this.index] !== at) return
    this.index = (this.index + 1) % this.list.length
    this.passed = 0
    this.checked = Date.now()
  }

  /** doubt probes a location in the background, and leaves it if it does not answer. */
  doubt(at: string): void {
    if (this.list.length > 1) this.ask(at, (good) => { if (!good) this.leave(at) })
  }

  /** hold records the location at which a write with the caller's idempotency key may have happened. */
  hold(key: string, at: string): void {
    for (const [old, { since }] of this.holders) {
      if (Date.now() - since < keyLifetimeMs) break // the map is in the order of time
      this.holders.delete(old)
    }
    this.holders.delete(key)
    this.holders.set(key, { at, since: Date.now() })
  }

  holder(key: string): string | undefined {
    return this.holders.get(key)?.at
  }

  private ask(at: string, then: (good: boolean) => void): void {
    if (this.asking) return
    this.asking = true
    void serves(at).then((good) => { this.asking = false; then(good) })
  }
}

/** byAnswer sorts locations by response time. Those that do not serve come last. */
export async function byAnswer(urls: string[]): Promise<string[]> {
  const good: string[] = []
  await Promise.all(urls.map(async (url) => { if (await serves(url)) good.push(url) }))
  return [...good, ...urls.filter((url) => !good.includes(url))]
}

/** serves reports whether a location answers and takes writes. One that takes none may lack recent writes of the others. */
export async function serves(at: string): Promise<boolean> {
  try {
    const answer = await fetch(`${at}/health/ready`, { signal: AbortSignal.timeout(checkTime) })
    const health = await answer.json() as { readOnly?: string }
    return answer.ok && !health.readOnly
  } catch {
    return false
  }
}

/**
 * usable reports whether a client that has reached one address may use another: a loopback address only if the first is one, and an unencrypted
 * one only if the first is unencrypted.
 */
export function usable(reached: string, other: string): boolean {
  if (!/^https?:\/\/[^/?#@\s]+$/.test(other)) return false
  const from = new URL(reached)
  const to = new URL(other)
  return (from.protocol === 'http:' || to.protocol === 'https:') && (ownMachine(from.hostname) || !ownMachine(to.hostname))
}

const ownMachine = (host: string): boolean => /^((.*\.)?localhost|127\..*|0\.0\.0\.0|\[::1?\])$/.test(host)
