import type { Collections, Document } from '../selvedge'

export type Lot = Document<Collections['lots']>
export type Bid = Document<Collections['bids']>

// Every bid leaves the others at least this long to answer, in milliseconds.
export const timeToAnswer = 30_000

export const leastBid = (lot: Lot) => lot.highest ? lot.highest.amount + 1 : lot.startPrice

// openFor gives the fields of a lot that opens now.
export function openFor(minutes: number) {
  const endsAt = Date.now() + minutes * 60_000
  return { endsAt, lateFrom: endsAt - timeToAnswer, closed: false }
}
