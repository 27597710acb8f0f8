import { connect, siteOf, type Stored } from '@selvedge-db/client'
import type { Collections, Functions } from '../selvedge-client'

type Note = Stored<Collections['notes']>

const { tenant, fabric } = siteOf(location.href)

// The client calls this for its first request, and again when the ticket has expired. Each call makes a new guest.
async function signIn(): Promise<string> {
  const { ticket } = await connect(location.origin, { tenant, fabric }).callPublic<{ ticket: string }>('signIn', {})
  return ticket
}

const db = connect(location.origin, { tenant, fabric, token: signIn })
const functions = db.functions<Functions>()

const text = document.querySelector<HTMLInputElement>('#text')!
const shared = document.querySelector<HTMLInputElement>('#shared')!

function showStatus(message: string) {
  document.querySelector('#status')!.textContent = message
}

function showError(error: unknown) {
  showStatus(error instanceof Error ? error.message : String(error))
}

function render(note: Note) {
  const item = document.createElement('li')
  item.textContent = note.shared ? note.text : `${note.text} (private)`
  return item
}

// The query needs no filter: the row rule of the role guest hides the private notes of others.
db.live<Note>`FOR n IN notes SORT n.at DESC LIMIT 50 RETURN n`.subscribe(
  (notes) => document.querySelector('#notes')!.replaceChildren(...notes.map(render)),
  showError,
  (connected) => showStatus(connected ? `Live at ${location.host}` : 'Reconnecting…'),
)

document.querySelector('form')!.addEventListener('submit', (event) => {
  event.preventDefault()
  functions.call('addNote', { text: text.value, shared: shared.checked }).then(() => (text.value = ''), showError)
})
