// Functions and pipelines to begin with. Each works as it is; a test deploys all of them.
//
// needs are collections that a function writes or reads. try is what the test panel begins with: the event of a function, or the
// messages and documents of a pipeline by the names of their streams and collections.

// script takes the indent of this file away: no line of a module may begin with the word export unless it exports something.
const script = (text) => text.replace(/^ {6}/gm, '').slice(1).trimEnd() + '\n'

export const samples = [
  {
    id: 'webhook', kind: 'function', name: 'notify', title: 'Call a URL for each order',
    about: 'A webhook: each message of a stream is sent to another server, again and again until that answers.',
    trigger: { on: 'stream', of: 'orders' }, needs: [],
    code: script(`
      // Put your address in place of this one.
      const url = 'https://example.org/orders'

      export default function (event, db) {
        db.request(url, { body: event.value })
      }
    `),
    try: { value: { order: 17, total: 89.5 } },
  },
  {
    id: 'route', kind: 'function', name: 'reserve', title: 'Answer HTTP requests',
    about: 'An address of your own at every location. The first one who asks for a seat gets it, and the others get an error.',
    trigger: { on: 'call' }, needs: ['seats'],
    code: script(`
      export default function (event, db) {
        const taken = db.get('seats', event.seat)
        if (taken) throw new Error(\`seat \${event.seat} is taken by \${taken.by}\`)
        db.insert('seats', { _key: event.seat, by: event.by })
        return { reserved: event.seat }
      }
    `),
    try: { seat: '12a', by: 'ada' },
  },
  {
    id: 'schedule', kind: 'function', name: 'tidy', title: 'Run every hour',
    about: 'A schedule: removes sessions that have ended, once on the planet each time.',
    trigger: { on: 'schedule', of: 'every 1h' }, needs: ['sessions'],
    code: script(`
      export default function (event, db) {
        const removed = db.query('FOR s IN sessions FILTER s.until < @now REMOVE s IN sessions RETURN OLD._key', { now: Date.now() })
        console.log(removed.length, 'sessions have ended')
      }
    `),
    try: { value: { scheduledAt: 1767225600000 } },
  },
  {
    id: 'changes', kind: 'function', name: 'receipt', title: 'React to changed documents',
    about: 'Writes a receipt for each payment, in the transaction that handles the change.',
    trigger: { on: 'changes', of: 'payments' }, needs: ['payments', 'receipts'],
    code: script(`
      // Each location handles its own changes. To add up in one document, declare the field a counter:
      // in a plain field, locations overwrite each other's sums.
      export default function (event, db) {
        const { type, key, after } = event.value
        if (type !== 'insert') return
        db.upsert('receipts', { _key: key, customer: after.customer, sum: after.sum })
      }
    `),
    try: { value: { type: 'insert', key: 'p1', after: { _key: 'p1', customer: 'ada', sum: 30 } } },
  },
  {
    id: 'filter', kind: 'pipeline', name: 'alarms', title: 'Filter a stream',
    about: 'Readings that are too high go to a stream of their own.',
    code: script(`
      @App:language('2')
      CREATE STREAM readings (machine STRING, temperature DOUBLE);

      INSERT INTO alarms
      SELECT machine, temperature
      FROM readings[temperature > 90];
    `),
    try: { readings: [{ machine: 'press', temperature: 95.5 }, { machine: 'saw', temperature: 40 }] },
  },
  {
    id: 'window', kind: 'pipeline', name: 'averages', title: 'Add up over time',
    about: 'A window: the average temperature of each machine, every ten seconds.',
    code: script(`
      @App:language('2')
      @App:idle('5 sec')
      CREATE STREAM readings (machine STRING, temperature DOUBLE);

      INSERT INTO averages
      SELECT machine, avg(temperature) AS average, count() AS readings
      FROM readings WINDOW TUMBLING_TIME(10 sec)
      GROUP BY machine;
    `),
    try: { readings: [{ machine: 'press', temperature: 80 }, { machine: 'press', temperature: 90 }, { machine: 'saw', temperature: 40 }] },
  },
  {
    id: 'pattern', kind: 'pipeline', name: 'jumps', title: 'Find a pattern',
    about: 'A machine that gets more than 20 degrees hotter within a minute.',
    code: script(`
      @App:language('2')
      @App:idle('5 sec')
      CREATE STREAM readings (machine STRING, temperature DOUBLE);

      INSERT INTO jumps
      SELECT a.machine AS machine, a.temperature AS before, b.temperature AS after
      FROM EVERY a=readings -> b=readings[machine == a.machine AND temperature > a.temperature + 20] WITHIN 1 min;
    `),
    try: { readings: [{ machine: 'press', temperature: 60 }, { machine: 'saw', temperature: 40 }, { machine: 'press', temperature: 85 }] },
  },
  {
    id: 'join', kind: 'pipeline', name: 'limits', title: 'Join documents',
    about: 'Compares each reading with the limit that the document of its machine has.',
    code: script(`
      @App:language('2')
      CREATE STREAM readings (machine STRING, temperature DOUBLE);
      CREATE TABLE machines (_key STRING, most DOUBLE);

      INSERT INTO above
      SELECT r.machine AS machine, temperature - most AS excess
      FROM readings AS r JOIN machines AS m ON r.machine == m._key AND temperature > most;
    `),
    try: { readings: [{ machine: 'press', temperature: 75 }, { machine: 'saw', temperature: 75 }], machines: [{ _key: 'press', most: 70 }] },
  },
]

export const sampleOf = (id) => samples.find((one) => one.id === id) ?? null

// What a new function or pipeline begins as, when it is not made of a sample.
export const blank = {
  function: {
    kind: 'function', name: '', trigger: { on: 'call' }, needs: [],
    code: script(`
      // What the function does is one transaction, and what it returns is the answer.
      export default function (event, db) {
        return { greeting: \`Hello, \${event.name}!\` }
      }
    `),
    try: { name: 'Ada' },
  },
  pipeline: {
    kind: 'pipeline', name: '',
    code: script(`
      @App:language('2')
      CREATE STREAM readings (machine STRING, temperature DOUBLE);

      INSERT INTO names
      SELECT machine
      FROM readings;
    `),
    try: { readings: [{ machine: 'press', temperature: 80 }] },
  },
}
