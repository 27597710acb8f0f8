// The settings of a function: its name, its trigger, and the hosts to which it may send requests. A pipeline has only a name, and the form shows its
// inputs and outputs.

import { segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { short, visible } from '../../app/text.js'
import { hostsOf } from './deploying.js'
import { limitFields, optionFields, scheduleInField } from './options.js'
import { field, input, listOf } from './parts.js'

const triggers = [['call', 'HTTP call'], ['stream', 'Stream message'], ['changes', 'Collection change'], ['schedule', 'Schedule']]

const kinds = {
  stream: { label: 'Stream', hint: 'Each message is handled once on the planet. A missing stream is created.', pattern: '[A-Za-z][A-Za-z0-9_\\-:]*' },
  changes: { label: 'Collection', hint: 'Each document that is inserted, changed or removed, from now on.', pattern: '[A-Za-z_][A-Za-z0-9_\\-]*' },
  schedule: { label: 'Times', hint: '“every 10m”, “@daily”, or cron: “30 3 * * mon”. UTC, or begin with “CRON_TZ=Europe/Berlin”.', pattern: '.*\\S.*' },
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
    replace(of, field(kind.label, text, kind.hint), draft.trigger.on === 'schedule' ? scheduleInField(draft.options, onChange) : null)
  }
  ask()
  const hosts = input('compute-hosts', { value: hostsOf(draft).join(', '), placeholder: 'api.example.org', oninput: () => { draft.hosts = listOf(hosts.value) } })
  const requests = field('Allowed hosts', hosts, 'Servers that db.request and fetch may reach.')
  const more = () => { requests.hidden = hostsOf(draft).length === 0 && !/db\.request|\bfetch\b/.test(draft.code) }
  more()
  const language = h('select', { value: draft.language ?? 'js', data: { testid: 'compute-language' }, onchange: () => {
    draft.language = language.value
    onChange()
  } }, [['js', 'JavaScript'], ['ts', 'TypeScript']].map(([value, words]) => h('option', { value }, words)))
  const languageField = field('Language', language)
  languageField.hidden = draft.bundle?.sources.length > 0 // a bundle is JavaScript, also if its files are not
  const roles = input('compute-roles', { value: (draft.roles ?? []).join(', '), placeholder: 'everything in the fabric', oninput: () => { draft.roles = listOf(roles.value).length > 0 ? listOf(roles.value) : null } })
  const line = h('div', { class: 'compute-call', hidden: isNew || draft.trigger.on !== 'call' }, h('h3', {}, 'Call it'), h('code', { tabindex: 0, data: { testid: 'compute-curl' } }, callLine(context, draft)))
  const secrets = input('compute-secrets', { value: (draft.secrets ?? []).join(', '), placeholder: 'none', oninput: () => { draft.secrets = listOf(secrets.value) } })
  const limits = limitFields(draft.options)
  limits.hidden = !draft.public
  const open = h('input', { type: 'checkbox', checked: draft.public ?? false, data: { testid: 'compute-public' }, onchange: () => {
    draft.public = open.checked
    limits.hidden = !open.checked
  } })
  form.append(field('Trigger', on), of, requests, field('Secrets', secrets, 'Set one with selvedge fn secret set NAME.'), field('Roles', roles), languageField,
    ...optionFields(draft.options, onChange), h('label', { class: 'check' }, open, 'Public: callable without a key'), limits, line)
  return {
    node: form, valid, found() {},
    typed() {
      if (draft.hosts === null) hosts.value = hostsOf(draft).join(', ')
      more()
    },
  }
}

// callLine calls the function from a shell. The key is never in it: the shell puts it in.
function callLine({ fabric }, { name }) {
  return `curl "${location.origin}/_fabric/${segment(fabric)}/_api/functions/${segment(name)}/call" -H "Authorization: apikey $SELVEDGE_API_KEY" -d '{}'`
}

const code = (text) => h('code', {}, visible(short(text, 64)))

function flowOf({ reads, writes }) {
  const names = (list) => list.flatMap((one, i) => [i > 0 ? ', ' : '', code(one)])
  return [reads ? ['Reads ', names(reads.split(', ')), '. '] : null, writes.length > 0 ? ['Writes ', names(writes), '. '] : null, 'Missing ones are created.']
}
