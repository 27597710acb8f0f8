// A function gets an event and the database. What it does is one transaction, and what it returns is the answer.
// A third argument has { trigger, caller }: why it runs, and for whom. The server sets both, while the event is whatever the caller sends.
export default function (event, db) {
  const name = event.name ?? 'world'
  console.log('greeting', name)
  return { greeting: `Hello, ${name}!` }
}
