// Every instance runs this first: it gives the module its interface, and calls it. What it uses of the language is taken here,
// before the module can change it. The value of this script is a function of package binding's objects, and that gives one of the host's
// function `ask`.
(bindings => ask => {
  'use strict'
  const { parse, stringify } = JSON
  const text = String
  const { apply } = Reflect
  const { keys, values } = Object
  const { then } = Promise.prototype
  const { slice, startsWith } = String.prototype
  const isText = value => typeof value === 'string'

  class DatabaseError extends Error {
    constructor({ message, code, num }) {
      super(message)
      this.code = code
      this.errorNum = num
    }
  }
  Object.defineProperty(DatabaseError.prototype, 'name', { value: 'DatabaseError' })

  // request asks the host. Its answer is JSON, or the description of an error after an exclamation mark.
  const request = (what, ...list) => {
    const answer = ask(what, stringify(list))
    if (apply(startsWith, answer, ['!'])) throw new DatabaseError(parse(apply(slice, answer, [1])))
    return answer === '' ? undefined : parse(answer)
  }

  // What an object does not have is looked for in its prototype, which says what there is. Other code asks for some members of any object.
  const any = Object.prototype
  const bind = (name, methods) => {
    const missing = (_, member) => {
      if (!isText(member) || member in any || member === 'toJSON' || member === 'then') return any[member]
      throw new TypeError(`${name} has no ${member}: it has ${keys(methods).join(', ')}`)
    }
    return Object.freeze(Object.setPrototypeOf(methods, new Proxy({}, { get: missing })))
  }
  const { db, ...others } = Object.fromEntries(Object.entries(bindings(request)).map(([name, methods]) => [name, bind(name, methods)]))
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
  const logger = level => (...values) => { ask(level, stringify(values.map(shown).join(' '))) }
  globalThis.console = Object.freeze({
    debug: logger('log debug'), log: logger('log info'), info: logger('log info'), warn: logger('log warn'), error: logger('log error'),
  })

  // The engine does not report unhandled rejections. forEach discards the promises of an async callback, so their rejections are certain to be unhandled.
  let lost = [] // the reasons of those in this call
  const { getPrototypeOf } = Object
  const asyncPrototype = getPrototypeOf(async () => {})
  for (const { prototype } of [Array, Map, Set]) {
    const plain = prototype.forEach
    prototype.forEach = {
      forEach(callback, self = undefined) {
        if (typeof callback !== 'function' || getPrototypeOf(callback) !== asyncPrototype) return apply(plain, this, [callback, self])
        const reasons = lost
        return apply(plain, this, [(...list) => { apply(then, apply(callback, self, list), [undefined, reason => { reasons[reasons.length] = reason }]) }])
      },
    }.forEach
  }

  let exported
  let main
  let promised // what an asynchronous call came to
  const isFunction = value => typeof value === 'function'
  const result = value => stringify(value) ?? 'null'
  const answer = value => {
    if (!(value instanceof Promise)) return result(value)
    const mine = promised = {}
    apply(then, value, [value => { mine.value = value; mine.done = true }, error => { mine.error = error; mine.failed = true }])
    return ''
  }
  const run = (what, given) => {
    switch (what) {
      case 'load':
        exported = given
        main = given.default
        if (!values(given).some(isFunction)) throw new TypeError('the module exports no function: write export default function (event, db) { ... }')
        return ''
      case 'call':
        if (!isFunction(main)) throw new TypeError('the module has functions for queries only: for calls write export default function (event, db) { ... }')
        lost = []
        return answer(main(parse(given), db, others))
      case 'apply': {
        const [name, list] = parse(given)
        const called = exported[name]
        if (!isFunction(called)) throw new TypeError(`the module exports no function ${name}: it exports ${keys(exported).join(', ')}`)
        lost = []
        return answer(apply(called, undefined, list))
      }
      case 'stop':
        throw new Error('stopped')
      case 'check':
        if (lost.length > 0) throw lost[0]
        return ''
      case 'settle':
        if (promised.failed) throw promised.error
        if (lost.length > 0) throw lost[0]
        if (!promised.done) throw new Error('the promise that the function returned is never settled: there are no timers and no network to wait for')
        return result(promised.value)
      case 'describe':
        if (given instanceof Error) return stringify({ name: text(given.name), message: text(given.message), stack: text(given.stack ?? ''), code: isText(given.code) ? given.code : undefined })
        return stringify({ name: 'Error', message: shown(given), stack: '' })
    }
  }
  return run
})
