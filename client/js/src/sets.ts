import { serves } from './locations.js'

/**
 * SetRoute is the address of one replica set of a location. Every set passes calls on to the right one, so it only saves a hop.
 * Sessions, idempotency keys and failover go by the location's address.
 */
export class SetRoute {
  /** It has answered a probe, and no call has failed since. */
  up = false

  constructor(readonly location: string, readonly url: string) {
    void serves(url).then((up) => { this.up = up })
  }
}

/** shardOf hashes a text as the server does. It is undefined for other values, and on a page without WebCrypto. */
export async function shardOf(value: unknown, shards: number): Promise<string | undefined> {
  if (typeof value !== 'string' || !globalThis.crypto?.subtle) return undefined
  const hash = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(`@${value}\0\x01`))
  return `s${1 + new Uint8Array(hash, 0, 8).reduce((rest, byte) => (rest * 256 + byte) % shards, 0)}of${shards}`
}
