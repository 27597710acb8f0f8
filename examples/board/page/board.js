// The page shows one board per location. A change at one appears on both, and both keep working while the link is cut.

import { connect } from './client.js'

const places = { Frankfurt: 1, Sydney: 2 }
const get = async (path, options) => (await fetch(path, options)).text()
const element = (id) => document.getElementById(id)
const shown = {} // the tasks of each place, as text
let cut = false

function board(name, port) {
  const db = connect(`http://${location.hostname}:${Number(location.port) + port}`, { token: () => get('token') })
  const tasks = db.collection('tasks')
  const section = document.querySelector('template').content.firstElementChild.cloneNode(true)
  const [heading, form, list] = section.children
  heading.textContent = name
  form.text.setAttribute('aria-label', `New task in ${name}`)
  form.onsubmit = (event) => {
    event.preventDefault()
    act(tasks.insert({ text: form.text.value, votes: 0 }))
    form.reset()
  }
  document.querySelector('main').append(section)

  const rows = new Map()
  db.live`FOR t IN tasks SORT t.done, t.votes DESC, t._key RETURN t`.subscribe((now) => {
    const keys = new Set(now.map((task) => task._key))
    for (const [key, row] of rows) if (!keys.has(key)) { row.remove(); rows.delete(key) }
    now.forEach((task, i) => {
      const row = rows.get(task._key) ?? newRow(tasks, task)
      rows.set(task._key, row)
      row.show(task)
      if (list.children[i] !== row) list.insertBefore(row, list.children[i] ?? null)
    })
    shown[name] = JSON.stringify(now)
    showState()
  }, report)
}

function newRow(tasks, { _key }) {
  const row = document.createElement('li')
  const [label, done, text, vote, remove] = ['label', 'input', 'span', 'button', 'button'].map((tag) => document.createElement(tag))
  let task
  done.type = 'checkbox'
  done.onchange = () => act(tasks.update(_key, { done: done.checked }))
  vote.onclick = () => act(tasks.update(_key, { votes: task.votes + 1 }))
  remove.textContent = '×'
  remove.onclick = () => act(tasks.remove(_key))
  label.append(done, text)
  row.append(label, vote, remove)
  row.show = (now) => {
    if (task?._rev === now._rev) return
    if (task) row.animate([{ background: 'var(--lit)' }, {}], 900)
    task = now
    done.checked = Boolean(task.done)
    text.textContent = task.text
    vote.textContent = `▲ ${task.votes}`
    vote.setAttribute('aria-label', `Vote for ${task.text}, ${task.votes} so far`)
    remove.setAttribute('aria-label', `Remove ${task.text}`)
  }
  return row
}

function showState() {
  const same = shown.Frankfurt === shown.Sydney
  element('state').textContent = `${same ? 'Both locations show the same.' : 'The locations differ.'}${cut ? ' The link is cut.' : ''}`
}

function setLink(state) {
  cut = state === 'cut'
  document.body.classList.toggle('cut', cut)
  element('link').textContent = cut ? 'Heal the link' : 'Cut the link'
  showState()
}

const report = (error) => { element('state').textContent = error.message }
const act = (promise) => promise.catch(report)

element('link').onclick = () => act(get('link', { method: 'POST' }).then(setLink))
act(get('link').then(setLink))
for (const [name, port] of Object.entries(places)) board(name, port)
