import { connect, type Selvedge, siteOf, type Stored } from '@selvedge-db/client'
import type { Collections, Functions } from '../selvedge-client'

type Show = Stored<Collections['shows']>
type Order = Collections['orders']

const { tenant, fabric } = siteOf(location.href)

const form = document.querySelector('form')!
const element = (id: string) => document.getElementById(id)!
const price = (cents: number) => (cents / 100).toLocaleString('en', { style: 'currency', currency: 'EUR' })

function showMessage(message: unknown) {
  element('message').textContent = message instanceof Error ? message.message : String(message)
}

// renderList returns a subscriber that shows a line for each row.
function renderList<T>(id: string, cells: (row: T) => (string | Node)[]) {
  return (rows: T[]) => element(id).replaceChildren(...rows.map((row) => {
    const item = document.createElement('li')
    for (const cell of cells(row)) item.appendChild(document.createElement('span')).append(cell)
    return item
  }))
}

function buyButton(db: Selvedge, show: Show) {
  const button = document.createElement('button')
  button.textContent = 'Buy'
  button.ariaLabel = `Buy ${show.title}`
  button.disabled = show.seats === 0
  button.onclick = () => {
    button.disabled = true
    showMessage('Paying…')
    db.functions<Functions>().call('checkout', { show: show._key, card: (element('card') as HTMLSelectElement).value })
      .then(() => showMessage('The seat is yours.'), showMessage)
      .finally(() => { button.disabled = false })
  }
  return button
}

function openShop(db: Selvedge) {
  form.hidden = true
  element('shop').hidden = false
  showMessage('')
  db.live<Show>`FOR s IN shows SORT s.title RETURN s`.subscribe(
    renderList('shows', (show) => [show.title, show.seats > 0 ? `${show.seats} left` : 'sold out', price(show.cents), buyButton(db, show)]),
    showMessage,
    (connected) => { element('connection').textContent = connected ? `Live at ${location.host}` : 'Offline' },
  )
  // The query needs no filter: the row rule of the role customer hides the orders of others.
  db.live<Order>`FOR o IN orders SORT o.at DESC LIMIT 20 RETURN o`.subscribe(
    renderList('orders', (order) => [order.title, price(order.cents), order.state]), showMessage)
  db.live<{ title: string; paidAt: number }>`FOR s IN sales SORT s.paidAt DESC LIMIT 5 RETURN s`.subscribe(
    renderList('sales', (sale) => [sale.title, new Date(sale.paidAt).toLocaleTimeString()]), showMessage)
}

form.addEventListener('submit', (event) => {
  event.preventDefault()
  const { register, ...credentials } = Object.fromEntries(new FormData(form, event.submitter))
  const signIn = async (body: object) => (await connect(location.origin, { tenant, fabric }).callPublic<{ ticket: string }>('signIn', body)).ticket
  signIn({ ...credentials, register }).then((ticket) => {
    // The client asks for a token before its first request, and whenever the last one has expired.
    const unused = [ticket]
    openShop(connect(location.origin, { tenant, fabric, token: () => unused.pop() ?? signIn(credentials) }))
  }, showMessage)
})
