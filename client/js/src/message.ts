export interface PublishOptions {
  /** Messages with the same key go to the same consumer of a key-shared subscription. */
  key?: string
  properties?: Record<string, string>
  /** Unix milliseconds. */
  eventTime?: number
  /** Unix milliseconds; no subscription delivers the message before. */
  due?: number
}

export interface Message<T> extends PublishOptions {
  id: string
  publishedAt: string
  value: T
  /** The content in base64, if it is not JSON. */
  payload?: string
  /** Earlier deliveries of the subscription that failed. */
  failed?: number
}
