// Test events: what a draft would do with them. Nothing is written.

import { parse, stringify } from '../../app/json.js'
import { hostsOf, sourceMapOf } from './deploying.js'

const maxUnbundledBytes = 1 << 20

// tryFunction runs a function for an event, a JSON text.
export async function tryFunction(api, draft, event, signal) {
  const { strict = false, action, runAs, tickets } = draft.options ?? {}
  // Without the source map, errors name the lines of the bundle.
  const sourceMap = draft.showsSources || new Blob([draft.code]).size > maxUnbundledBytes ? sourceMapOf(draft) : undefined
  const settings = JSON.stringify({ name: draft.name || undefined, code: draft.code, hosts: hostsOf(draft), secrets: draft.secrets ?? [], roles: draft.roles ?? undefined, language: draft.language, strict, action, runAs, tickets, sourceMap })
  return parse(await api.call('POST', '/functions/try', { body: `${settings.slice(0, -1)},"event":${event}}`, signal, raw: true })).result
}

// tryPipeline gives messages to a program: an array of them, or an object that has the messages of its streams and the documents of collections by their names.
export async function tryPipeline(api, draft, given, signal) {
  const value = parse(given)
  let messages, documents = {}
  if (Array.isArray(value)) messages = value.map((one) => publication(one))
  else {
    const streams = streamsIn((await api.call('POST', '/pipelines/try', { body: { text: draft.code }, signal })).result)
    const all = Object.entries(value ?? {})
    const wrong = all.find(([, list]) => !Array.isArray(list))
    if (wrong || !streams.some((name) => value?.[name])) throw Object.assign(new Error(wrong ? `${wrong[0]} is not an array` : `there are no messages of ${streams.join(', ')}`), { next: `Write {"${streams[0]}": [...]}, with an object for each message.` })
    messages = all.filter(([name]) => streams.includes(name)).flatMap(([name, list]) => list.map((one) => publication(one, name)))
    documents = Object.fromEntries(all.filter(([name]) => !streams.includes(name)))
  }
  const body = `{"text":${JSON.stringify(draft.code)},"messages":${stringify(messages)},"documents":${stringify(documents)}}`
  return parse(await api.call('POST', '/pipelines/try', { body, signal, raw: true })).result
}

// publication makes a message from a value. An object with an eventTime has its value in a separate member.
function publication(one, stream = '') {
  const message = one !== null && typeof one === 'object' && 'value' in one && 'eventTime' in one ? one : { value: one }
  return stream ? { ...message, properties: { stream } } : message
}

// streamsIn names what a program reads.
export const streamsIn = ({ reads }) => reads.split(', ').filter(Boolean)
