# The application on which test/controls.test.js tests the test kit.
fabric: kit
edition: 2

collections:
  calls: {}
  totals: {}
  lots:
    invariants: {increasing: [bid]}
  codes:
    indexes:
      - {type: ttl, fields: [at], expireAfter: 600}

streams:
  jobs: {}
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
  lookUp: {action: true, hosts: [api.example]}
