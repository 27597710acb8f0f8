# The application on which test/controls.test.js tests the test kit.
fabric: kit
edition: 2

collections:
  calls: {}
  totals: {}
  lots:
    invariants: {increasing: [bid]}
  stock:
    crdt:
      left: {type: counter, min: 0}
  codes:
    indexes:
      - {type: ttl, fields: [at], expireAfter: 600}

streams:
  jobs: {}
  orders: {}
  sales: {}

roles:
  reader:
    collections: {calls: [read]}
    rows: {calls: d.kind == @kind}

publicConfig:
  greeting: ${GREETING:-hello}

functions:
  chain: {}
  close: {}
  hourly: {schedule: '@hourly'}
  forward: {stream: jobs, hosts: [hooks.example]}
  take: {stream: orders}
  lookUp: {action: true, hosts: [api.example]}
