import { count, key, refuse, text } from '../lib/input'
import { openFor } from '../lib/lots'
import type { Context, Database } from '../selvedge'

interface Offer { title: string; description: string; startPrice: number; minutes: number; photo: string }

export default function (offer: Offer, db: Database, { caller }: Context) {
  const seller = caller!.user
  const photo = db.get('photos', key(offer?.photo, 'photo'))
  const version = photo?._files?.photo?.id
  if (!photo || !version || photo.owner !== seller || photo.listed) refuse(400, 'no-photo', 'Upload a photo first.')
  db.update('photos', photo._key, { listed: true }) // the row rule now keeps the seller from replacing it

  const { _key } = db.insert('lots', {
    title: text(offer.title, 'title', 1, 80),
    description: text(offer.description, 'description', 0, 2000),
    startPrice: count(offer.startPrice, 'starting price', 1_000_000),
    seller,
    photo: { key: photo._key, version },
    ...openFor(count(offer.minutes, 'number of minutes', 7 * 24 * 60)),
  })
  return { lot: _key }
}
