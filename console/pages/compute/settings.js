// What there is to say about a function besides its code: its name, when it runs, and where it may send requests. Of a pipeline the program says all
// but the name; the form tells what it reads and writes.

import { segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { short, visible } from '../../app/text.js'
import { hostsOf } from './deploying.js'
import { field, input } from './parts.js'

const triggers = [['call', 'somebody calls it over HTTP'], ['stream', 'a message arrives in a stream'], ['changes', 'documents of a collection change'], ['schedule', 'it is time']]

const kinds = {
  stream: { label: 'Stream', hint: 'Each message once on the planet. The stream is made if it does not exist.', pattern: '[A-Za-z][A-Za-z0-9_\\-:]*' },
  changes: { label: 'Collection', hint: 'Each document that is inserted, changed or removed, from now on.', pattern: '[A-Za-z_][A-Za-z0-9_\\-]*' },
  schedule: { label: 'Times', hint: '“every 10m”, or five fields as in cron, in UTC: “30 3 * * mon”.', pattern: '.*\\S.*' },
}

/** {node, valid(), typed(), found(check)}: typed is called when the code has changed, found with what the location found in it. */
export function settingsForm(context, draft, isNew, onChange) {
  const name = input('compute-name', {
    value: draft.name, required: true, maxlength: 45, pattern: '[A-Za-z][A-Za-z0-9_\\-]*',
    oninput: () => {
      draft.name = name.value
      name.setCustomValidity('')
      if (name.validity.patternMismatch) name.setCustomValidity('Start with a letter; letters, digits, _ and - can follow.')
    },
  })
  const form = h('form', { class: 'compute-settings', onsubmit: (event) => event.preventDefault() }, isNew ? field('Name', name) : null)
  const valid = () => form.reportValidity()
  if (draft.kind === 'pipeline') {
    const reads = h('p', { class: 'muted', data: { testid: 'compute-reads' } })
    form.append(reads)
    return { node: form, valid, typed() {}, found: (program) => replace(reads, flowOf(program)) }
  }
  const of = h('div')
  const on = h('select', {
    value: draft.trigger.on, data: { testid: 'compute-trigger' },
    onchange: () => {
      draft.trigger = { on: on.value, of: '' }
      ask()
      onChange()
    },
  }, triggers.map(([value, words]) => h('option', { value }, words)))
  function ask() {
    const kind = kinds[draft.trigger.on]
    if (!kind) return replace(of)
    const text = input('compute-trigger-of', { value: draft.trigger.of ?? '', required: true, pattern: kind.pattern, oninput: () => {
      draft.trigger.of = text.value.trim()
      onChange()
    } })
    replace(of, field(kind.label, text, kind.hint))
  }
  ask()
  const hosts = input('compute-hosts', { value: hostsOf(draft).join(', '), placeholder: 'api.example.org', oninput: () => { draft.hosts = listOf(hosts.value) } })
  const requests = field('May send requests to', hosts, 'Servers that db.request may reach.')
  const more = () => { requests.hidden = hostsOf(draft).length === 0 && !draft.code.includes('db.request') }
  more()
  const language = h('select', { value: draft.language ?? 'js', data: { testid: 'compute-language' }, onchange: () => {
    draft.language = language.value
    onChange()
  } }, [['js', 'JavaScript'], ['ts', 'TypeScript']].map(([value, words]) => h('option', { value }, words)))
  const roles = input('compute-roles', { value: (draft.roles ?? []).join(', '), placeholder: 'everything in the fabric', oninput: () => { draft.roles = listOf(roles.value).length > 0 ? listOf(roles.value) : null } })
  const line = h('div', { class: 'compute-call', hidden: isNew || draft.trigger.on !== 'call' }, h('h3', {}, 'Call it'), h('code', { tabindex: 0, data: { testid: 'compute-curl' } }, callLine(context, draft)))
  const secrets = input('compute-secrets', { value: (draft.secrets ?? []).join(', '), placeholder: 'none', oninput: () => { draft.secrets = listOf(secrets.value) } })
  const open = h('input', { type: 'checkbox', checked: draft.public ?? false, data: { testid: 'compute-public' }, onchange: () => { draft.public = open.checked } })
  form.append(field('It runs when', on), of, requests, field('It may read these secrets', secrets, 'selvedge fn secret set NAME sets one.'), field('It may do what these roles allow', roles), field('Language', language), h('label', { class: 'check' }, open, 'Anybody may call it without a key'), line)
  return {
    node: form, valid, found() {},
    typed() {
      if (draft.hosts === null) hosts.value = hostsOf(draft).join(', ')
      more()
    },
  }
}

const listOf = (text) => text.split(',').map((one) => one.trim()).filter(Boolean)

// callLine calls the function from a shell. The key is never in it: the shell puts it in.
function callLine({ fabric }, { name }) {
  return `curl "${location.origin}/_fabric/${segment(fabric)}/_api/functions/${segment(name)}/call" -H "Authorization: apikey $SELVEDGE_API_KEY" -d '{}'`
}

const code = (text) => h('code', {}, visible(short(text, 64)))

function flowOf({ reads, writes }) {
  const names = (list) => list.flatMap((one, i) => [i > 0 ? ', ' : '', code(one)])
  return [reads ? ['Reads ', names(reads.split(', ')), '. '] : null, writes.length > 0 ? ['Writes ', names(writes), '. '] : null, 'What does not exist is made.']
}
