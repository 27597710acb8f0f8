import { connect, siteOf } from '@selvedge-db/client'
import { Accounts } from './accounts'
import { showLot, showLots, showSell } from './lots'
import { credits, fill, find, showError } from './page'
import { showAccountForm } from './signIn'

const site = siteOf(location.href)
const anonymous = connect(site.url, site)
const accounts = new Accounts(anonymous)
const visit = async () => (await anonymous.callPublic<{ ticket: string }>('visit', {})).ticket

const header = find('header')
const search = find<HTMLInputElement>('#search')
let db = anonymous
let viewQueries: (() => void)[] = []
let stopWallet = () => {}

// route shows the view that the address names: #lot=KEY, #search=TEXT, #mine, #sell, or a form of the account.
function route() {
  const me = accounts.session?.user
  const [name = '', value = ''] = [...new URLSearchParams(location.hash.slice(1))][0] ?? []
  viewQueries.splice(0).forEach((stop) => stop())
  showError('')
  search.value = name === 'search' ? value : ''
  if (showAccountForm(accounts, !me && ['sell', 'mine', 'delete'].includes(name) ? 'sign-in' : name)) return
  viewQueries = name === 'lot' ? showLot(db, me, value) : name === 'sell' ? showSell(db, me!) : showLots(db, me, search.value.trim(), name === 'mine')
}

// The row rule of the role signedIn hides all wallets but the user's own.
function followWallet(me: string | undefined) {
  const wallet = me
    ? db.live<number[]>`RETURN [SUM(FOR w IN wallets RETURN w.credits), SUM(FOR b IN bids FILTER b.bidder == ${me} RETURN b.held)]`
    : db.live<number[]>`RETURN [0, 0]`
  return wallet.subscribe(
    ([[free, held]]) => fill(header, { free: credits(free), held: held > 0 ? `${held.toLocaleString('en')} in bids` : '' }),
    showError,
    (connected) => { find('#connection').textContent = connected ? `Live at ${location.host}` : 'Reconnecting…' },
  )
}

accounts.subscribe((session) => {
  db = connect(site.url, { ...site, token: session?.token ?? visit })
  document.body.classList.toggle('signed-in', session !== null)
  find('#email').textContent = session?.email ?? ''
  stopWallet()
  stopWallet = followWallet(session?.user)
  route()
})

addEventListener('hashchange', route)
search.oninput = () => {
  history.replaceState(null, '', `#${new URLSearchParams({ search: search.value })}`)
  route()
}
find('#sign-out').onclick = () => accounts.signOut().catch(showError)
