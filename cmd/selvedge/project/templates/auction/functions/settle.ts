import type { Bid } from '../lib/lots'
import type { Context, Database, Message } from '../selvedge'

const batch = 500

// After each change of a lot, this pays out the bids whose fate is certain: the winning one to the seller, the others to their bidders.
// Two locations may try that for the same bid. `held` cannot go below 0, so only one of them succeeds.
export default function ({ value: { key } }: Message<{ key: string }>, db: Database, { timers }: Context) {
  const lot = db.get('lots', key) // if an administrator has removed it, all bids go back
  const highest = lot?.highest?.bid ?? null
  if (lot && !lot.closed && Date.now() > lot.lateFrom) {
    // The highest bid may have come after a seal that is still on its way here, and then a lower one wins. So all stay held.
    // The location that closes the lot may not have that bid yet, so this one looks again.
    timers.after(60_000, { key })
    return
  }

  const bids = db.query<Bid>(
    'FOR b IN bids FILTER b.lot == @key AND b.held > 0 AND b._key != @leading LIMIT @batch RETURN b',
    { key, leading: lot?.closed ? null : highest, batch })
  for (const bid of bids) {
    db.update('bids', bid._key, { held: 0 })
    db.increment('wallets', { _key: bid._key === highest ? lot!.seller : bid.bidder, credits: bid.held })
  }
  if (bids.length === batch) timers.after(0, { key })
}
