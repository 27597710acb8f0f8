export default (event, db) => db.insert('calls', { kind: 'hourly', late: Date.now() - event.value.scheduledAt })
