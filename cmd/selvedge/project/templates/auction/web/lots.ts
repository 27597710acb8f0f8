import type { Selvedge } from '@selvedge-db/client'
import { type Bid, leastBid, type Lot } from '../lib/lots'
import { clone, credits, fill, find, onSubmit, showError } from './page'

// A view shows itself in <main>, and returns the functions that stop its live queries. `me` is undefined for a visitor.
type Stop = () => void

// Users are known to each other only by the end of their random id.
const nameOf = (user: string, me?: string) => user === me ? 'you' : user === 'house' ? 'the house' : `user ${user.slice(-4)}`

const priceOf = (lot: Lot) => credits(lot.highest?.amount ?? lot.startPrice)

function photoOf(db: Selvedge, { _key, photo }: Lot, size: string): string {
  return photo ? db.collection('photos').file(photo.key, 'photo').publicUrl({ size, version: photo.version }) : `samples/${_key}.svg`
}

// Until the lot is closed, another location may have a higher bid, so nobody is told that they have won.
function stateOf({ closed, highest }: Lot, me?: string): string {
  if (!highest) return closed ? 'Not sold' : 'No bids yet'
  return `${closed ? 'Won by' : 'Highest bid by'} ${nameOf(highest.bidder, me)}`
}

function timeLeft(endsAt: number): string {
  const seconds = Math.ceil((endsAt - Date.now()) / 1000)
  if (seconds <= 0) return 'Closing…'
  if (seconds < 3600) return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')} left`
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h left` : `${Math.round(seconds / 86_400)} days left`
}

setInterval(() => {
  for (const clock of document.querySelectorAll<HTMLElement>('.open .clock')) clock.textContent = timeLeft(Number(clock.dataset.endsAt))
}, 1000)

function describe(element: HTMLElement, lot: Lot, photo: string, me?: string): HTMLElement {
  element.classList.toggle('open', !lot.closed)
  element.classList.toggle('leading', me !== undefined && lot.highest?.bidder === me)
  find('.clock', element).dataset.endsAt = String(lot.endsAt)
  find<HTMLImageElement>('img', element).src = photo
  return fill(element, { title: lot.title, price: priceOf(lot), state: stateOf(lot, me), clock: lot.closed ? 'Closed' : timeLeft(lot.endsAt) })
}

export function showLots(db: Selvedge, me: string | undefined, search: string, onlyMine: boolean): Stop[] {
  const [heading, empty, lots] =
    search ? [`Results for “${search}”`, 'Nothing matches.', db.live<Lot>`
      FOR l IN lots SEARCH MATCHES_TEXT(l, ${search}) SORT BM25(l) DESC LIMIT 48 RETURN l`] :
    onlyMine ? ['Your lots and bids', 'You have not listed or bid on anything yet.', db.live<Lot>`
      LET keys = UNION_DISTINCT((FOR b IN bids FILTER b.bidder == ${me} RETURN b.lot), (FOR l IN lots FILTER l.seller == ${me} RETURN l._key))
      FOR l IN lots FILTER l._key IN keys SORT l.endsAt DESC LIMIT 48 RETURN l`] :
    ['Ending soon', 'Nothing is for sale right now.', db.live<Lot>`
      FOR l IN lots FILTER l.closed == false SORT l.endsAt LIMIT 48 RETURN l`]
  const view = clone('lots', { heading, empty })
  find('main').replaceChildren(view)
  find('.samples', view).onclick = () => db.call('samples', {}).catch(showError)

  return [
    lots.subscribe((rows) => {
      find('.empty', view).hidden = rows.length > 0
      find('.cards', view).replaceChildren(...rows.map((lot) => {
        const card = describe(clone('card'), lot, photoOf(db, lot, 'card'), me)
        card.setAttribute('href', `#lot=${lot._key}`)
        return card
      }))
    }, showError),
    db.live`FOR l IN lots LIMIT 1 RETURN true`.subscribe((any) => { find('.samples', view).hidden = any.length > 0 }, showError),
  ]
}

export function showLot(db: Selvedge, me: string | undefined, key: string): Stop[] {
  const view = clone('lot')
  const amount = find<HTMLInputElement>('input', view)
  onSubmit(find('form', view), async (fields) => { await db.call('bid', { lot: key, amount: Number(fields.amount) }) })
  find('main').replaceChildren(view)

  return [
    db.live<Lot>`FOR l IN lots FILTER l._key == ${key} RETURN l`.subscribe(([lot]) => {
      view.hidden = !lot
      showError(lot ? '' : 'There is no such lot.')
      if (!lot) return
      describe(view, lot, photoOf(db, lot, 'large'), me)
      fill(view, { description: lot.description, seller: `Sold by ${nameOf(lot.seller, me)}` })
      find('form', view).hidden = !me || lot.seller === me
      amount.placeholder = `${leastBid(lot)} or more`
    }, showError),
    db.live<Bid>`FOR b IN bids FILTER b.lot == ${key} SORT b.amount DESC LIMIT 8 RETURN b`.subscribe((bids) => {
      find('ol', view).replaceChildren(...bids.map((bid) => clone('bid', { bidder: nameOf(bid.bidder, me), amount: credits(bid.amount) })))
    }, showError),
  ]
}

export function showSell(db: Selvedge, me: string): Stop[] {
  const form = clone('sell') as HTMLFormElement
  onSubmit(form, async ({ title, description, startPrice, minutes }) => {
    const photos = db.collection('photos')
    const { _key: photo } = await photos.insert({ owner: me, listed: false })
    await photos.file(photo, 'photo').put(find<HTMLInputElement>('[type=file]', form).files![0])
    const { lot } = await db.call('sell', { title, description, startPrice: Number(startPrice), minutes: Number(minutes), photo })
    location.hash = `lot=${lot}`
  })
  find('main').replaceChildren(form)
  return []
}
