export default function (event, db, { trigger }) {
  if (trigger.type === 'final') db.insert('calls', { kind: 'final', bid: event.value.value })
  else db.seal('lots', event)
}
