import { openFor } from '../lib/lots'
import type { Database } from '../selvedge'

// Their pictures are in public/samples.
const samples = [
  { _key: 'lamp', minutes: 3, startPrice: 40, title: 'Brass desk lamp', description: 'From the 1950s, with a green shade and a new cable.' },
  { _key: 'vase', minutes: 60, startPrice: 25, title: 'Stoneware vase', description: 'Thrown by hand, with a blue glaze. It holds water.' },
  { _key: 'radio', minutes: 1440, startPrice: 80, title: 'Valve radio', description: 'A walnut case, and a warm sound on all three bands.' },
  { _key: 'bicycle', minutes: 4320, startPrice: 150, title: 'Racing bicycle', description: 'A red steel frame of 56 cm, with a leather saddle.' },
]

// This fills an empty site, so that there is something to bid on.
export default function (_event: unknown, db: Database) {
  if (db.query('FOR l IN lots LIMIT 1 RETURN l._key').length > 0) return
  for (const { minutes, ...lot } of samples) db.insert('lots', { ...lot, seller: 'house', ...openFor(minutes) })
}
