export default function (event, db, { timers, trigger }) {
  const left = trigger.type === 'timer' ? event.value : event.times
  db.insert('calls', { kind: 'chain', at: Date.now() })
  if (left > 0) timers.after(600_000, left - 1)
}
