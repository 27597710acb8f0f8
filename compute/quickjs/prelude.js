// Every instance runs this first: it gives the module its interface, and calls the module. The built-ins that it uses are captured here, before the
// module can replace them. This script evaluates to a function of package binding's objects and properties, which returns a function of the host's
// `ask` and, for an action, the value of action.js.
((bindings, properties) => (ask, makeAction) => {
  'use strict'
  const { parse, stringify } = JSON
  const text = String
  const { apply } = Reflect
  const { keys, values } = Object
  const { then } = Promise.prototype
  const { includes, slice, startsWith, replaceAll } = String.prototype
  const { isArray } = Array
  const { toString } = Object.prototype
  const isText = value => typeof value === 'string'

  class DatabaseError extends Error {
    constructor(message, { code, num, movedTo } = {}) {
      super(message)
      this.code = code
      this.errorNum = num
      if (movedTo) this.movedTo = movedTo
    }
  }
  Object.defineProperty(DatabaseError.prototype, 'name', { value: 'DatabaseError', writable: true })
  globalThis.DatabaseError = DatabaseError

  class FunctionError extends Error {
    constructor(message, { status = 400, code, data, cause, ...unknown } = {}) {
      super(message, cause === undefined ? {} : { cause })
      if (!Number.isInteger(status) || status < 400 || status > 599 || code !== undefined && !isText(code) || keys(unknown).length > 0) {
        throw new TypeError('the options of a FunctionError are status (400 to 599), code (a string), data and cause')
      }
      this.status = status
      this.code = code
      this.data = data
    }
  }
  Object.defineProperty(FunctionError.prototype, 'name', { value: 'FunctionError', writable: true })
  globalThis.FunctionError = FunctionError

  // An integer beyond 2^53 is a rounded number for the function, and gets its digits back when the function passes it on (see integers.go).
  // The object or array that holds it has the digits under a symbol, which spreading copies. A number on its own is looked up by its value.
  const exact = Symbol('digits of large integers')
  const mark = `digits${Math.random()}` // surrounds digits while they are a string
  const integers = new Map() // digits by the rounded numbers of this call; null where several integers round to one number
  let hasIntegers = false // cheaper to read than the size of the map

  /** @param {Record<string, any>} holder @param {Record<string, any>} digits has the same shape */
  const remember = (holder, digits) => {
    for (const key of keys(digits)) {
      const own = digits[key]
      const value = holder[key]
      if (typeof value === 'number') {
        const known = integers.get(value)
        integers.set(value, known === undefined || known === own ? own : null)
        hasIntegers = true
        holder[exact] = digits
      } else {
        remember(value, own)
      }
    }
  }

  /** @param {string} json what the host gives */
  const decode = json => {
    if (json[0] !== '#') return parse(json)
    const pair = parse(apply(slice, json, [1]))
    remember(pair, { 0: pair[1] })
    return pair[0]
  }

  /** @param {any[]} list @returns {boolean} whether its large integers are still at their positions */
  const inPlace = list => keys(list[exact]).every(key => !isText(list[exact][key]) || list[key] === +list[exact][key])

  /** @param {unknown} value @returns {string | undefined} JSON with the digits of large integers */
  const stringifyExactly = value => {
    const lists = new Map() // results of inPlace
    const json = stringify(value, function (key, member) {
      let digits = typeof member === 'number' ? integers.get(member) : undefined
      if (digits === null && isText(this[exact]?.[key]) && +this[exact][key] === member) {
        if (isArray(this) && !lists.has(this)) lists.set(this, inPlace(this))
        if (lists.get(this) !== false) digits = this[exact][key]
      }
      if (digits === null) {
        throw new RangeError(`${member} stands for several integers that the function has read, as JavaScript rounds beyond 2^53: `
          + 'leave it in its object or array, or read it with TO_STRING in a query')
      }
      return digits ? mark + digits + mark : member
    })
    return json && apply(replaceAll, apply(replaceAll, json, [`"${mark}`, '']), [`${mark}"`, ''])
  }

  /**
   * Finds an object whose content JSON drops, such as a Set.
   * @param {any} given @param {string} key @returns {{path: (string | number)[], type: string} | undefined}
   */
  const findOpaque = (given, key) => {
    const value = typeof given?.toJSON === 'function' ? given.toJSON(key) : given
    if (typeof value !== 'object' || value === null) return undefined
    const names = isArray(value) ? undefined : keys(value)
    const { length } = names ?? value
    for (let i = 0; i < length; i++) {
      const name = names ? names[i] : i
      const member = value[name]
      const found = typeof member === 'object' && findOpaque(member, `${name}`)
      if (found) return { path: [name, ...found.path], type: found.type }
    }
    if (!names || length > 0) return undefined
    const type = apply(slice, apply(toString, value, []), [8, -1])
    return type === 'Object' || /^(Number|String|Boolean|Arguments|\w+Array)$/.test(type) ? undefined : { path: [], type }
  }

  /**
   * @param {unknown} value the result of the call, or the arguments of a method @param {string} [method]
   * @param {(message: string) => void} [tolerate] gets the message about an opaque object, which is otherwise thrown
   */
  const encode = (value, method, tolerate) => {
    const json = hasIntegers ? stringifyExactly(value) : stringify(value)
    // Searching the text is much cheaper than visiting every value, and most texts have no empty object.
    const found = json !== undefined && apply(includes, json, ['{}']) && findOpaque(value, '')
    if (!found) return json
    const whole = method ? `argument ${+found.path.shift() + 1} of ${method}` : 'the result'
    const field = found.path.map((name, i) => !isText(name) ? `[${name}]` : i > 0 ? `.${name}` : name).join('')
    const message = `${field && `the field ${field} of `}${whole} has the type ${found.type}, which JSON turns into {}: `
      + (found.type === 'Promise' ? 'await it' : 'convert it to an array, a plain object or a string')
    if (!tolerate) throw new TypeError(message)
    tolerate(message)
    return json
  }

  // request asks the host. Its answer is JSON, or the description of an error after an exclamation mark.
  const request = (what, ...list) => {
    const answer = ask(what, encode(list, what))
    if (apply(startsWith, answer, ['!'])) {
      const failure = parse(apply(slice, answer, [1]))
      throw new DatabaseError(failure.message, failure)
    }
    return answer === '' ? undefined : decode(answer)
  }

  // A missing member is looked up in the prototype, whose error lists the valid members. Members that generic code reads from any object
  // are exempt.
  const any = Object.prototype
  const bind = (name, methods) => {
    const missing = (_, member) => {
      if (!isText(member) || member in any || member === 'toJSON' || member === 'then') return any[member]
      throw new TypeError(`${name} has no ${member}: it has ${keys(methods).join(', ')}`)
    }
    return Object.freeze(Object.setPrototypeOf(methods, new Proxy({}, { get: missing })))
  }
  const action = makeAction?.(request)
  const invoke = action?.request ?? request
  const objects = bindings(invoke)
  if (action) objects.db.transaction = action.transaction
  // The host takes and gives the bytes of files as base64. The engine would stop a call with far too many before the host could say why.
  const maxFileBytes = 2 << 20
  const { get: getFile, put: putFile } = objects.files
  const bytes = () => globalThis[Symbol.for('selvedge.bytes')]
  objects.files.get = (...list) => {
    const encoded = getFile(...list)
    return encoded === null ? null : bytes().fromBase64(encoded)
  }
  objects.files.put = (collection, key, name, data, options) => {
    const content = isText(data) ? new TextEncoder().encode(data) : data
    if (content?.byteLength > maxFileBytes) throw new RangeError(`files.put writes at most ${maxFileBytes} bytes, not ${content.byteLength}: let a client upload the file`)
    const type = options?.type
    const lacksCharset = isText(data) && isText(type) && /^\s*text\//i.test(type) && !/;\s*charset=/i.test(type) // a browser would guess one
    return putFile(collection, key, name, bytes().toBase64(content), lacksCharset ? { ...options, type: `${type.replace(/;\s*$/, '')}; charset=utf-8` } : options)
  }
  const { db, ...others } = Object.fromEntries(Object.entries(objects).map(([name, methods]) => [name, bind(name, methods)]))
  const context = new Map() // the properties that this call has read
  let hasContext = false
  for (const name of properties) {
    const get = () => {
      hasContext = true
      if (!context.has(name) || name === 'region') context.set(name, invoke(name)) // each transaction of an action has its own region
      return context.get(name)
    }
    Object.defineProperty(others, name, { enumerable: true, get })
  }
  bind('the third argument', others)

  const shown = value => {
    if (isText(value)) return value
    if (value instanceof Error) return `${value}\n${value.stack}`
    try {
      return stringify(value) ?? text(value)
    } catch {
      return text(value)
    }
  }
  const writeLine = (level, line) => { ask(`log ${level}`, stringify(line)) }
  let callConsole // holds the groups, counters and timers of this call; plain lines do not load its script
  const fullConsole = () => callConsole ??= new globalThis[Symbol.for('selvedge.Console')](writeLine, shown)
  const logger = level => (...values) => {
    if (callConsole || values.length > 1 && isText(values[0]) && apply(includes, values[0], ['%'])) fullConsole().print(level, ...values)
    else writeLine(level, values.map(shown).join(' '))
  }
  globalThis.console = { debug: logger('debug'), log: logger('info'), info: logger('info'), warn: logger('warn'), error: logger('error') }
  for (const name of ['assert', 'clear', 'count', 'countReset', 'dir', 'dirxml', 'group', 'groupCollapsed', 'groupEnd', 'table', 'time', 'timeEnd', 'timeLog', 'trace']) {
    console[name] = (...values) => fullConsole()[name](...values)
  }

  // forEach discards the promises of an async callback, so their rejections fail the call. The host logs other unhandled rejections.
  let lost // the reasons of those in this call; undefined until it uses such a callback
  const { getPrototypeOf } = Object
  const asyncPrototype = getPrototypeOf(async () => {})
  for (const { prototype } of [Array, Map, Set]) {
    const plain = prototype.forEach
    prototype.forEach = {
      forEach(callback, self = undefined) {
        if (typeof callback !== 'function' || getPrototypeOf(callback) !== asyncPrototype) return apply(plain, this, [callback, self])
        const reasons = lost ??= []
        return apply(plain, this, [(...list) => { apply(then, apply(callback, self, list), [undefined, reason => { reasons[reasons.length] = reason }]) }])
      },
    }.forEach
  }

  let exported
  let main
  let promised // the outcome of an asynchronous call
  let isApplied = false // the result goes to a query or pipeline, which may store it
  const isFunction = value => typeof value === 'function'
  const isResultUnread = () => {
    try {
      return ['stream', 'schedule', 'timer', 'final'].includes(others.trigger.type)
    } catch {
      return false // not every host has a trigger
    }
  }
  // A correct function can return `{error}`, or `fetch(url)` for its effect, so an opaque object in a reply does not fail the call.
  const warnIfRead = message => { if (!isResultUnread()) logger('warn')(message) }
  const result = value => {
    try {
      return encode(value, undefined, isApplied ? undefined : warnIfRead) ?? 'null'
    } catch (error) {
      if (!isApplied && isResultUnread()) return stringify(value)
      throw error
    }
  }
  const answer = value => {
    if (!(value instanceof Promise)) return result(value)
    const mine = promised = {}
    apply(then, value, [value => { mine.value = value; mine.done = true }, error => { mine.error = error; mine.failed = true }])
    return ''
  }
  /** @param {string} given the event or the arguments of a call */
  const begin = given => {
    // Most calls use none of this, and a reset would only pull its memory into the processor's cache.
    if (hasIntegers) integers.clear()
    if (hasContext) context.clear()
    hasIntegers = hasContext = isApplied = false
    lost = promised = callConsole = undefined
    return decode(given)
  }
  const describe = thrown => {
    if (!(thrown instanceof Error)) return { name: 'Error', message: shown(thrown), stack: '' }
    const common = { name: text(thrown.name), message: text(thrown.message), stack: text(thrown.stack ?? '') }
    const code = isText(thrown.code) ? thrown.code : undefined
    if (!(thrown instanceof FunctionError)) return { ...common, code, movedTo: isText(thrown.movedTo) ? thrown.movedTo : undefined }
    try {
      return { ...common, reply: { status: thrown.status | 0, code, data: encode(thrown.data, undefined, logger('warn')) ?? 'null' } }
    } catch (error) {
      return { ...common, message: `${common.message}; its data is not JSON: ${error}` }
    }
  }
  const run = (what, given) => {
    switch (what) {
      case 'call': // first, because the cases are compared in turn
        if (!isFunction(main)) throw new TypeError('the module has functions for queries only: for calls write export default function (event, db) { ... }')
        action?.begin()
        return answer(main(begin(given), db, others))
      case 'load':
        exported = given
        main = given.default
        if (!isFunction(main) && isFunction(main?.fetch)) return 'handler'
        if (!values(given).some(isFunction)) throw new TypeError('the module exports no function: write export default function (event, db) { ... }')
        return ''
      case 'adapt':
        main = given(main, action?.reply)
        return ''
      case 'apply': {
        const [name, list] = begin(given)
        const called = exported[name]
        isApplied = true
        if (!isFunction(called)) throw new TypeError(`the module exports no function ${name}: it exports ${keys(exported).join(', ')}`)
        return answer(apply(called, undefined, list))
      }
      case 'wait':
        return promised && !promised.done && !promised.failed && action.wait() ? 'waited' : ''
      case 'end':
        return action.end() ? 'unfinished' : ''
      case 'stop':
        throw new Error('stopped')
      case 'check':
        if (lost?.length > 0) throw lost[0]
        return ''
      case 'settle':
        if (promised.failed) throw promised.error
        if (lost?.length > 0) throw lost[0]
        if (!promised.done) throw new Error('the promise that the function returned is never settled: there are no timers and no network to wait for')
        return result(promised.value)
      case 'describe':
        return stringify(describe(given))
    }
  }
  return run
})
