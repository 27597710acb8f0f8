import type { Lot } from '../lib/lots'
import type { Context, Database, Message } from '../selvedge'

// A new lot sets a timer, the timer seals the bids, and the result is final once no location can have a higher one.
export default function ({ value }: Message<{ key: string; type?: string; after?: Lot }>, db: Database, { trigger, timers }: Context) {
  const { key } = value
  if (trigger.type === 'stream' && value.type === 'insert') {
    timers.at(value.after!.endsAt, { key })
  } else if (trigger.type === 'timer') {
    db.consistency('bounded=1ms') // a late bid at another location may have moved the end, so this waits during a cut
    const lot = db.get('lots', key)
    if (lot && lot.endsAt > trigger.due) timers.at(lot.endsAt, { key })
    else if (lot) db.seal('lots', key)
  } else if (trigger.type === 'final') {
    db.update('lots', key, { closed: true })
  }
}
