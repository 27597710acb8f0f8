import { count, key, refuse } from '../lib/input'
import { leastBid, timeToAnswer } from '../lib/lots'
import type { Context, Database } from '../selvedge'

// One transaction moves the credits from the wallet to the bid, raises the price, and extends the auction.
export default function (event: { lot: string; amount: number }, db: Database, { caller }: Context) {
  const bidder = caller!.user
  const amount = count(event?.amount, 'bid', 1_000_000_000)
  const lot = db.get('lots', key(event.lot, 'lot')) ?? refuse(404, 'no-lot', 'There is no such lot.')
  const now = Date.now()
  if (lot.seller === bidder) refuse(403, 'own-lot', 'You cannot bid on your own lot.')
  if (lot.closed || now >= lot.endsAt) refuse(409, 'ended', 'This auction has ended.')
  if (amount < leastBid(lot)) refuse(409, 'too-low', `Bid at least ${leastBid(lot)} credits.`)

  try {
    db.increment('wallets', { _key: bidder, credits: -amount })
    const bid = db.insert('bids', { lot: lot._key, bidder, amount, held: amount })._key
    db.update('lots', lot._key, { highest: { amount, bid, bidder }, endsAt: Math.max(lot.endsAt, now + timeToAnswer) })
    return { bid }
  } catch (error) {
    const { code } = error as { code?: string }
    if (code === 'out-of-bounds') refuse(409, 'no-credits', 'You do not have enough credits.')
    if (code === 'sealed') refuse(409, 'ended', 'This auction has ended.')
    throw error
  }
}
