// This code is appended to `const action = (...)`, a transaction as clients of the AQL family send it. It implements require('@arangodb') over the
// database of a function.
let database

class Cursor {
  constructor(rows) {
    this.rows = rows
    this.at = 0
  }
  hasNext() { return this.at < this.rows.length }
  next() { return this.rows[this.at++] }
  count() { return this.rows.length }
  toArray() {
    const rest = this.rows.slice(this.at)
    this.at = this.rows.length
    return rest
  }
  forEach(f) { this.toArray().forEach(f) }
  [Symbol.iterator]() { return this.toArray()[Symbol.iterator]() }
}

const isText = value => typeof value === 'string'

const writeOptions = ['keepNull', 'mergeObjects', 'overwrite', 'overwriteMode', 'returnNew', 'returnOld', 'versionAttribute']

class Collection {
  #name
  constructor(name) { this.#name = name }
  #key(of) {
    const text = isText(of) ? of : of._key ?? of._id
    return text.startsWith(`${this.#name}/`) ? text.slice(this.#name.length + 1) : text
  }
  #rows(query, parameters) { return new Cursor(database.query(query, { '@c': this.#name, ...parameters })) }
  name() { return this.#name }
  // The methods of the database take no options, so a write that has some runs as a query. Without any this returns undefined.
  #writeWith(options, statement, parameters, versions = 'OLD, NEW') {
    if (!writeOptions.some(name => options?.[name] !== undefined)) return undefined
    const { returnOld, returnNew, ...rest } = options
    const [before, after] = this.#rows(`${statement} IN @@c OPTIONS ${JSON.stringify(rest)} RETURN [${versions}]`, parameters).next() ?? []
    const { _id, _key, _rev } = after ?? before ?? this.document(parameters.document)
    return { _id, _key, _rev, ...(before && after && { _oldRev: before._rev }), ...(returnOld && before && { old: before }), ...(returnNew && after && { new: after }) }
  }
  insert(document, options) {
    if (Array.isArray(document)) return document.map(one => this.insert(one, options))
    const versions = options?.overwrite || ['update', 'replace'].includes(options?.overwriteMode) ? 'OLD, NEW' : 'null, NEW'
    return this.#writeWith(options, 'INSERT @document', { document }, versions) ?? database.insert(this.#name, document)
  }
  save(documents, options) { return this.insert(documents, options) }
  update(of, changes, options) {
    const key = this.#key(of)
    return this.#writeWith(options, 'UPDATE @key WITH @changes', { key, changes }) ?? database.update(this.#name, key, changes)
  }
  replace(of, document, options) {
    const key = this.#key(of)
    return this.#writeWith(options, 'REPLACE @key WITH @document', { key, document }) ?? database.replace(this.#name, key, document)
  }
  remove(of, options) {
    const key = this.#key(of)
    return this.#writeWith(options, 'REMOVE @key', { key }, 'OLD') ?? database.remove(this.#name, key)
  }
  exists(of) {
    const found = database.get(this.#name, this.#key(of))
    return found ? { _id: found._id, _key: found._key, _rev: found._rev } : false
  }
  document(of) {
    const key = this.#key(of)
    const found = database.get(this.#name, key)
    if (!found) throw Object.assign(new Error(`document not found: ${this.#name}/${key}`), { code: 'document-not-found', errorNum: 1202 })
    return found
  }
  count() { return database.query('RETURN LENGTH(@@c)', { '@c': this.#name })[0] }
  all() { return this.#rows('FOR d IN @@c RETURN d') }
  toArray() { return this.all().toArray() }
  byExample(example) { return this.#rows('FOR d IN @@c FILTER MATCHES(d, @example) RETURN d', { example }) }
  firstExample(example) { return this.#rows('FOR d IN @@c FILTER MATCHES(d, @example) LIMIT 1 RETURN d', { example }).next() ?? null }
  truncate() { database.query('FOR d IN @@c REMOVE d IN @@c', { '@c': this.#name }) }
}

const aql = (texts, ...values) => {
  const bindVars = {}
  const query = texts.reduce((text, next, i) => {
    const value = values[i - 1]
    const name = `value${i - 1}`
    bindVars[value instanceof Collection ? `@${name}` : name] = value instanceof Collection ? value.name() : value
    return `${text}${value instanceof Collection ? '@@' : '@'}${name}${next}`
  })
  return { query, bindVars }
}

const db = new Proxy({
  _query: (query, bindVars = {}) => new Cursor(isText(query) ? database.query(query, bindVars) : database.query(query.query, query.bindVars)),
  _collection: name => new Collection(name),
  _document: id => new Collection(id.split('/')[0]).document(id),
  _exists: id => new Collection(id.split('/')[0]).exists(id),
}, { get: (own, name) => own[name] ?? (isText(name) ? new Collection(name) : undefined) })

globalThis.require = name => {
  if (!['@arangodb', 'org/arangodb', 'internal'].includes(name)) throw new Error(`there is no module ${name}: a transaction has @arangodb, with db and aql`)
  return { db, aql, query: (...parts) => db._query(aql(...parts)) }
}

export default (parameters, given) => {
  database = given
  return action(parameters)
}
