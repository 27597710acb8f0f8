// From what people write to requests, and back. A draft is a function or pipeline that is being written:
// {kind, name, code, trigger, needs, attempts, hosts, secrets, roles, public, language, options, bundle, showsSources}. trigger says when a function runs: {on: 'call'}, or on 'stream', 'changes' or
// 'schedule', with the name of the stream or collection, or the times, in `of`.
//
// api is what the pages get, with call(method, path, {body, query, signal}).

const segment = encodeURIComponent
const changesEnd = ':events' // behind the names of collections, for the streams of their changes

// draftOf makes one of a function as the location describes it.
export function draftOf(f) {
  const trigger = f.schedule ? { on: 'schedule', of: f.schedule }
    : f.stream?.endsWith(changesEnd) ? { on: 'changes', of: f.stream.slice(0, -changesEnd.length) }
      : f.stream ? { on: 'stream', of: f.stream } : { on: 'call' }
  return { kind: 'function', name: f.name, code: f.code, trigger, needs: [], attempts: f.attempts ?? null, hosts: f.hosts ?? [], secrets: f.secrets ?? [], roles: f.roles ?? null, public: f.public ?? false, language: f.language,
    options: { strict: f.strict, action: f.action, runAs: f.runAs, tickets: f.tickets, limits: f.limits, scheduleIn: f.schedule && (f.scheduleIn ?? 'auto') }, bundle: f.sourceMap && { code: f.code, sourceMap: f.sourceMap, sources: f.sources ?? [] } }
}

// sourceMapOf returns the source map of a bundle, which fits only the unchanged code. A location takes large code only with its map.
export const sourceMapOf = ({ bundle, code, language }) => (bundle && bundle.code === code && language !== 'ts' ? bundle.sourceMap : undefined)

// optionsOf returns the deployment options of a draft.
function optionsOf(draft) {
  const { options } = draft
  return { ...options, strict: options?.strict ?? false, limits: draft.public ? options?.limits : undefined,
    scheduleIn: draft.trigger.on === 'schedule' ? options?.scheduleIn : undefined, sourceMap: sourceMapOf(draft) }
}

// hostsIn finds the servers that a code names in addresses.
export function hostsIn(code) {
  return [...new Set([...code.matchAll(/https?:\/\/([a-zA-Z0-9.-]+(?::\d+)?)/g)].map(([, host]) => host.toLowerCase()))]
}

// hostsOf are the servers to which a draft may send requests: as somebody wrote them, or those of its code.
export const hostsOf = (draft) => draft.hosts ?? (/\bdb\s*\.\s*request\b/.test(draft.code) ? hostsIn(draft.code) : [])

// streamOf names the stream whose messages a function handles; '' when it handles none.
export function streamOf({ trigger: { on, of } }) {
  return on === 'stream' ? of : on === 'changes' ? of + changesEnd : ''
}

// missing lists what a function needs and what is not there: {streams, collections, events}, the last those that do not publish their changes.
export async function missing(api, draft, signal) {
  const none = { streams: [], collections: [], events: [] }
  if (draft.kind !== 'function') return none // a pipeline makes what it needs
  const { on, of } = draft.trigger
  if (on !== 'stream' && on !== 'changes' && draft.needs.length === 0) return none
  const there = new Map((await api.call('GET', '/collection', { signal })).result.map((one) => [one.name, one]))
  const collections = [...new Set([...draft.needs, ...(on === 'changes' ? [of] : [])])]
  return {
    streams: on === 'stream' && !there.has(of) ? [of] : [],
    collections: collections.filter((name) => !there.has(name)),
    events: on === 'changes' && !there.has(of + changesEnd) ? [of] : [],
  }
}

// provide makes what is missing.
export async function provide(api, lacks, signal) {
  for (const name of lacks.streams) await api.call('POST', `/streams/${segment(name)}`, { signal })
  for (const name of lacks.collections) await api.call('POST', '/collection', { body: { name, events: lacks.events.includes(name) }, signal })
  for (const name of lacks.events) {
    if (!lacks.collections.includes(name)) await api.call('PUT', `/collection/${segment(name)}/properties`, { body: { events: true }, signal })
  }
}

/**
 * Makes a version of a function, or gives a pipeline its program, with all that it needs. agreed is asked before a pipeline drops windows or totals, and
 * before a function drops unhandled messages. If it refuses, the result is null.
 * @param {any} api @param {any} draft @param {AbortSignal} [signal] @param {(why: string) => Promise<any>} [agreed]
 */
export async function deploy(api, draft, signal, agreed = async () => true) {
  if (draft.kind === 'pipeline') return deployPipeline(api, draft, signal, agreed)
  const loss = await backlogLoss(api, draft, signal)
  if (loss && !await agreed(loss)) return null
  await provide(api, await missing(api, draft, signal), signal)
  const { result, warnings = [] } = await api.call('PUT', `/functions/${segment(draft.name)}`, { body: { ...settingsOf(draft), ...(loss && { dropBacklog: true }) }, signal })
  return { ...result, warnings }
}

/**
 * Describes the unhandled messages that a draft would drop because it has another trigger than the version in use; '' if there are none.
 * @param {any} api @param {any} draft @param {AbortSignal} [signal] @returns {Promise<string>}
 */
export async function backlogLoss(api, draft, signal) {
  const { result } = await api.call('GET', '/functions?figures=true', { signal })
  const used = result.find((/** @type {{name: string}} */ one) => one.name === draft.name)
  if (!used?.figures.backlog || (used.schedule ? draft.trigger.on === 'schedule' : used.stream === streamOf(draft))) return ''
  return `${used.name} gets another trigger, and will never handle the messages of ${used.stream} that are waiting (${used.figures.backlog}).`
}

const beginsAgain = 30082 // the error of a program that would drop something

async function deployPipeline(api, draft, signal, agreed) {
  const put = async (restart) => (await api.call('PUT', `/pipelines/${segment(draft.name)}`, { body: { text: draft.code, restart }, signal })).result
  try {
    return await put(false)
  } catch (error) {
    if (error.num !== beginsAgain) throw error
    return await agreed(error.message) ? put(true) : null
  }
}

function settingsOf(draft) {
  const { on, of } = draft.trigger
  const body = { code: draft.code, hosts: hostsOf(draft), secrets: draft.secrets ?? [], public: draft.public ?? false, language: draft.language, ...optionsOf(draft) }
  if (draft.roles) body.roles = draft.roles
  if (on === 'schedule') body.schedule = of
  if (streamOf(draft)) body.stream = streamOf(draft)
  if (on !== 'call' && draft.attempts) body.attempts = draft.attempts
  return body
}

// check lets the location read a draft. It throws what is wrong with it; of a pipeline it gives what that reads and writes.
export async function check(api, draft, signal) {
  if (draft.kind === 'pipeline') return (await api.call('POST', '/pipelines/try', { body: { text: draft.code }, signal })).result
  return (await api.call('POST', '/functions/try', { body: { code: draft.code, language: draft.language, strict: draft.options?.strict ?? false, action: draft.options?.action, sourceMap: sourceMapOf(draft) }, signal })).result
}
