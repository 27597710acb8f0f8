import type { Bind, Statement } from './query.js'
import { compare, type Fields, member } from './values.js'

/** ListPlan is a query that the device can evaluate: the whole documents of one collection, filtered and sorted by their fields. */
export interface ListPlan {
  collection: string
  filters: Expression[]
  order: [field: Expression, direction: number][]
  limit: number
  /** The key of a query for one document. */
  key?: string
}

type Expression = (document: Fields) => unknown

const tokenPattern = /\/\/.*|\/\*[^]*?\*\/|"[^"\\]*"|'[^'\\]*'|`[^`\\]*`|-?\d+(?:\.\d+)?|@{0,2}\w+|[=!<>]=|&&|\|\||\S/g
const contains = (item: unknown, list: unknown): boolean => Array.isArray(list) && list.some((other) => compare(item, other) === 0)
const comparisons: [string, (a: unknown, b: unknown) => boolean][] = [
  ['==', (a, b) => compare(a, b) === 0], ['!=', (a, b) => compare(a, b) !== 0], ['<', (a, b) => compare(a, b) < 0], ['<=', (a, b) => compare(a, b) <= 0],
  ['>', (a, b) => compare(a, b) > 0], ['>=', (a, b) => compare(a, b) >= 0], ['IN', contains],
]

/** planOf returns undefined for every other query. */
export function planOf({ query, bindVars }: Statement): ListPlan | undefined {
  try {
    return new Parser((query.match(tokenPattern) ?? []).filter((token) => !/^\/[/*]/.test(token)), JSON.parse(JSON.stringify(bindVars ?? {})) as Bind).plan()
  } catch {
    return undefined
  }
}

export function evaluate({ filters, order, limit }: ListPlan, documents: Fields[]): Fields[] {
  return documents.filter((document) => filters.every((filter) => filter(document)))
    .sort((a, b) => order.reduce((result, [field, direction]) => result || direction * compare(field(a), field(b)), 0)).slice(0, limit)
}

class Parser {
  private at = 0
  private variable = ''

  constructor(private readonly tokens: string[], private readonly bind: Bind) {}

  plan(): ListPlan {
    this.require(this.accept('FOR'))
    this.variable = this.name()
    this.require(this.accept('IN'))
    const collection = this.tokens[this.at]!.startsWith('@@') ? this.bind[this.next().slice(1)] as string : this.name()
    const plan: ListPlan = { collection, filters: [], order: [], limit: Infinity }
    const keyName = /^FILTER \w+ \. _key == @(\w+) RETURN \w+$/.exec(this.tokens.slice(this.at).join(' '))?.[1]
    if (keyName) plan.key = this.bind[keyName] as string
    for (;;) {
      if (this.accept('FILTER')) plan.filters.push(this.or())
      else if (plan.order.length === 0 && this.accept('SORT')) plan.order = this.list(() => [this.operand(), this.accept('ASC', 'DESC') === 'DESC' ? -1 : 1])
      else break
    }
    if (this.accept('LIMIT')) plan.limit = Number(this.operand()({}))
    this.require(this.accept('RETURN') && this.name() === this.variable && this.at === this.tokens.length)
    return plan
  }

  private or(): Expression {
    const left = this.and()
    const right = this.accept('OR', '||') && this.or()
    return right ? (document) => left(document) || right(document) : left
  }

  private and(): Expression {
    const left = this.comparison()
    const right = this.accept('AND', '&&') && this.and()
    return right ? (document) => left(document) && right(document) : left
  }

  private comparison(): Expression {
    const left = this.operand()
    const negated = !!this.accept('NOT')
    const test = comparisons.find(([operator]) => this.accept(operator))?.[1]
    this.require(!negated || test === contains)
    if (!test) return left
    const right = this.operand()
    if (negated) return (document) => Array.isArray(right(document)) && !contains(left(document), right(document))
    return (document) => test(left(document), right(document))
  }

  private operand(): Expression {
    if (this.accept('!', 'NOT')) {
      const inner = this.operand()
      return (document) => !inner(document)
    }
    if (this.accept('(')) {
      const inner = this.or()
      this.require(this.accept(')'))
      return inner
    }
    if (this.accept('[')) {
      const items = this.list(() => this.operand())
      this.require(this.accept(']'))
      return (document) => items.map((item) => item(document))
    }
    const token = this.next()
    if (token === this.variable) {
      const names: string[] = []
      while (this.accept('.')) names.push(this.name())
      return (document) => names.reduce<unknown>(member, document)
    }
    const value: unknown = /^@\w/.test(token) ? member(this.bind, token.slice(1)) : /^["']./s.test(token) ? token.slice(1, -1) : JSON.parse(token.toLowerCase())
    return () => value
  }

  private list<T>(item: () => T): T[] {
    const items = [item()]
    while (this.accept(',')) items.push(item())
    return items
  }

  private name(): string {
    const token = this.next()
    this.require(/^([a-z_]|`.)/i.test(token))
    return token.replaceAll('`', '')
  }

  private next(): string {
    return this.tokens[this.at++] ?? ''
  }

  private accept(...words: string[]): string | undefined {
    const found = words.find((word) => word === this.tokens[this.at]?.toUpperCase())
    if (found) this.at++
    return found
  }

  private require(condition: unknown): void {
    if (!condition) throw new SyntaxError('not a list filtered by fields')
  }
}
