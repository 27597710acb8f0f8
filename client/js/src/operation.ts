import type { PublishOptions } from './message.js'

/** Operation is one step of a batch. */
export type Operation =
  | { op: 'insert' | 'upsert' | 'update' | 'replace', collection: string, key?: string, document: object, rev?: string, options?: object }
  | { op: 'remove', collection: string, key: string, rev?: string }
  | { op: 'kvset', collection: string, key: string, document: object }
  | { op: 'kvdelete', collection: string, key: string }
  | { op: 'publish', stream: string, value: unknown } & PublishOptions
  /** Acknowledges messages of a pull. `consumeOnce` adds it by itself. */
  | { op: 'ack', stream: string, subscription: string, lease: string, ids: string[] }
