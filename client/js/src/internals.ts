import { checkPath, encode, newKey } from './core.js'
import { refusal } from './errors.js'
import { Follower } from './follower.js'
import { backoff, pause } from './locations.js'

/** internals are for the entry point `/offline`, which must use the same classes as the client. They are no public API. */
export const internals = { backoff, checkPath, encode, Follower, newKey, pause, refusal }
