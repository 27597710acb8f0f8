export default (event, db) => db.request('https://hooks.example/job', { body: event.value })
