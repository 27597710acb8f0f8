// An action runs this before its module. It adds fetch, setTimeout and db.transaction; package action answers their host calls.
// The script evaluates to a function of the prelude's `send`.
(send => {
  'use strict'
  const { now } = Date
  const { keys, getPrototypeOf, defineProperties } = Object
  const asyncPrototype = getPrototypeOf(async () => {})

  let running = false // a call of the default export is in progress
  let inTransaction = false
  let lastId = 0
  let skipped = 0 // milliseconds that the host has not waited, as in a trial
  const fetches = new Map() // what settles each pending fetch, by id
  const timers = new Map() // by id
  const bodies = new Set() // the ids of fetched bodies that have not ended
  const fetchedHeaders = new Set() // as "name: value"
  /** @type {{beforeWait?: () => void, disconnect?: () => void, idle?: () => void}} handler.js sets them, and each runs once */
  const hooks = {}
  /** @param {keyof typeof hooks} name @returns {boolean} whether the hook was set */
  const runHook = name => {
    const hook = hooks[name]
    delete hooks[name]
    hook?.()
    return Boolean(hook)
  }

  /** Replaces the placeholder in the revisions of documents that a transaction has written. */
  const revise = (value, revision, seen = new Set()) => {
    if (typeof value === 'string') return value.replaceAll(revision.placeholder, revision.stamp)
    if (typeof value !== 'object' || value === null || seen.has(value)) return value
    seen.add(value)
    for (const key of keys(value)) {
      const revised = revise(value[key], revision, seen)
      if (revised !== value[key]) Reflect.set(value, key, revised)
    }
    return value
  }

  const atomically = callback => {
    for (;;) {
      let result
      try {
        inTransaction = true
        result = callback()
      } catch (error) {
        if (send('action.rollback').again) continue
        throw error
      } finally {
        inTransaction = false
      }
      const outcome = send('action.commit')
      if (!outcome.again) return outcome.stamp ? revise(result, outcome) : result
    }
  }

  const checkUsable = name => {
    if (!running) throw new TypeError(`${name} can be used in a call of the action only, not while the module is loaded or in a query`)
    if (inTransaction) throw new TypeError(`${name} cannot be used inside db.transaction, which may run several times: call it before or after`)
  }

  const transaction = callback => {
    const notSynchronous = () => new TypeError('db.transaction takes a synchronous function: remove async, and await before or after the transaction')
    checkUsable('db.transaction')
    if (typeof callback !== 'function' || getPrototypeOf(callback) === asyncPrototype) throw notSynchronous()
    return atomically(() => {
      const result = callback()
      if (result instanceof Promise) throw notSynchronous()
      return result
    })
  }

  /** @param {string} method @param {unknown[]} list its arguments */
  const callMethod = (method, ...list) => {
    if (method === 'erase') checkUsable('db.erase')
    if (method === 'consistency' && !inTransaction) throw new TypeError('db.consistency applies to one transaction: call it inside db.transaction, with the reads')
    return inTransaction || !running ? send(method, ...list) : atomically(() => send(method, ...list))
  }

  const bytes = () => globalThis[Symbol.for('selvedge.bytes')]

  /** @param {number} id of a fetch whose body arrives in parts @param {AbortSignal} signal */
  const bodyOf = (id, signal) => {
    /** @type {ReadableStreamDefaultController<Uint8Array>} */
    let controller
    const finish = () => {
      signal.removeEventListener('abort', abort)
      fetches.delete(id)
      return bodies.delete(id)
    }
    const cancel = () => { if (finish()) send('action.abort', { id }) }
    const abort = () => {
      controller.error(signal.reason)
      cancel()
    }
    const pull = async () => {
      send('action.read', { id })
      const { part, more, error } = await new Promise(resolve => { fetches.set(id, resolve) })
      if (more) return controller.enqueue(bytes().fromBase64(part))
      finish()
      if (error) throw new TypeError(`fetch failed: ${error}`)
      return controller.close()
    }
    bodies.add(id)
    signal.addEventListener('abort', abort)
    return new ReadableStream({ start(given) { controller = given }, pull, cancel }, { highWaterMark: 0 })
  }

  const responseOf = ({ status, statusText, headers, body, url, redirected }, stream) => {
    const response = new Response([204, 205, 304].includes(status) ? null : stream ?? bytes().fromBase64(body ?? ''), { status, statusText, headers: headers ?? [] })
    for (const pair of response.headers) fetchedHeaders.add(pair.join(': '))
    return defineProperties(response, { url: { value: url }, redirected: { value: redirected }, type: { value: 'basic' } })
  }

  const exchange = async (input, init) => {
    const failure = new TypeError() // made here, so that its stack has the line of the caller
    const request = new Request(input, init)
    const { url, method, redirect, signal } = request
    const body = bytes().toBase64(await request.arrayBuffer())
    signal.throwIfAborted()
    const id = ++lastId
    const abort = () => {
      fetches.get(id)?.({})
      if (fetches.delete(id)) send('action.abort', { id })
    }
    let outcome
    try {
      outcome = send('action.fetch', { id, url, method, redirect, headers: [...request.headers], body })
    } catch (error) {
      outcome = { error: error.message }
    }
    if (!outcome) {
      signal.addEventListener('abort', abort)
      outcome = await new Promise(resolve => { fetches.set(id, resolve) })
      signal.removeEventListener('abort', abort)
      signal.throwIfAborted()
    }
    if (outcome.response) return responseOf(outcome.response, outcome.more ? bodyOf(id, signal) : undefined)
    failure.message = `fetch failed: ${outcome.error}`
    throw failure
  }

  const fetch = (input, init = undefined) => {
    checkUsable('fetch')
    return exchange(input, init)
  }
  const setTimeout = (callback, delay = 0, ...list) => {
    checkUsable('setTimeout')
    if (typeof callback !== 'function') throw new TypeError('setTimeout takes a function')
    timers.set(++lastId, { id: lastId, callback, list, due: now() + skipped + Math.max(delay | 0, 0) })
    return lastId
  }
  const clearTimeout = id => { timers.delete(id) }
  // Libraries start intervals while they load, if setInterval exists. Those belong to the instance, and fire while any of its calls waits.
  const setInterval = (callback, delay = 0, ...list) => {
    if (typeof callback !== 'function') throw new TypeError('setInterval takes a function')
    const period = Math.max(delay | 0, 1)
    timers.set(++lastId, { id: lastId, callback, list, due: now() + skipped + period, period, outlivesCall: !running })
    return lastId
  }
  Object.assign(globalThis, { fetch, setTimeout, clearTimeout, setInterval, clearInterval: clearTimeout })

  const hasOwnTimers = () => [...timers.values()].some(timer => !timer.outlivesCall)

  /** Waits for one answer or timer. It returns false if there is nothing to wait for. */
  const wait = () => {
    if (runHook('beforeWait')) return true
    if (hooks.idle && fetches.size === 0 && !hasOwnTimers()) return runHook('idle')
    let first
    for (const timer of timers.values()) if (!first || timer.due < first.due) first = timer
    if (!running || !first && fetches.size === 0 && !hooks.disconnect) return false
    const outcome = send('action.wait', { milliseconds: first && Math.max(first.due - now() - skipped, 0) })
    if (outcome) {
      if (outcome.disconnected) runHook('disconnect')
      fetches.get(outcome.id)?.(outcome)
      fetches.delete(outcome.id)
      return true
    }
    const { id, due, callback, list } = first
    skipped = Math.max(skipped, due - now())
    timers.delete(id)
    if (first.period) timers.set(id, { ...first, due: now() + skipped + first.period })
    try {
      callback(...list)
    } catch (error) {
      if (!globalThis[Symbol.for('selvedge.dispatchError')](error)) throw error
    }
    return true
  }

  return {
    transaction,
    wait,
    reply: { send, hooks, runHook, fetchedHeaders },
    request: callMethod,
    begin() { running = true },
    /** Returns whether the call has left promises that will never settle. */
    end() {
      running = false
      fetchedHeaders.clear()
      for (const name of keys(hooks)) delete hooks[name]
      if (fetches.size > 0) console.warn(`the action has ended, which cancels ${fetches.size} of its calls of fetch: await those that must be sent`)
      return fetches.size + bodies.size > 0 || hasOwnTimers()
    },
  }
})
