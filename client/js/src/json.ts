/** toJSON is JSON.stringify, but it refuses objects whose content that would drop, such as a Set. */
export function toJSON(value: unknown): string {
  const json = JSON.stringify(value) as string | undefined ?? ''
  const found = json.includes('{}') && findOpaque(value, '')
  if (found) throw new TypeError(`${found.path.replace(/^\./, '') || 'the value'} has the type ${found.type}, which JSON turns into {}`)
  return json
}

function findOpaque(given: unknown, key: string): { path: string, type: string } | undefined {
  const convert = (given as { toJSON?: unknown } | null)?.toJSON
  const value: unknown = typeof convert === 'function' ? convert.call(given, key) : given
  if (typeof value !== 'object' || !value) return undefined
  const members = Object.entries(value)
  for (const [name, member] of members) {
    const found = findOpaque(member, name)
    if (found) return { ...found, path: (Array.isArray(value) ? `[${name}]` : `.${name}`) + found.path }
  }
  const type = Object.prototype.toString.call(value).slice(8, -1)
  return members.length || /^(Object|Number|String|Boolean|\w*Array)$/.test(type) ? undefined : { path: '', type }
}
