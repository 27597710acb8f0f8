# yaml-language-server: $schema=selvedge.schema.json
# Every location explains this shop at /docs/apps/ticket-shop.

fabric: app
edition: 2
envFile: .env

collections:
  accounts:
    invariants:
      unique: [[name]]
  shows:
    # All locations together never sell more seats than there are.
    crdt:
      seats: {type: counter, min: 0}
    schema:
      type: object
      required: [title, cents, seats]
      properties:
        title: {type: string}
        cents: {type: integer}
        seats: {type: integer}
  orders:
    # A call that is repeated at a second location can reserve a second seat. The counter keeps both, and checkout returns one.
    crdt:
      seats: {type: counter, min: 0}
    schema:
      type: object
      required: [customer, show, title, cents, card, seats, state, at]
      properties:
        customer: {type: string}
        show: {type: string}
        title: {type: string}
        cents: {type: integer}
        card: {type: string}
        seats: {type: integer}
        state: {enum: [reserved, paid, declined]}
        at: {type: number}
    indexes:
      - fields: [customer, at]
  # pipelines/recordSales.sql fills it.
  sales:
    indexes:
      - fields: [paidAt]

streams:
  payments: {}

roles:
  # What a browser may do.
  customer:
    collections: {shows: [read], orders: [read], sales: [read]}
    rows:
      orders: d.customer == @user
    workers:
      checkout: [run]
  # What the functions may do.
  accounts:
    collections: {accounts: [read, write]}
  cashier:
    collections: {shows: [read, write], orders: [read, write], payments: [write]}

functions:
  signIn:
    public: true
    roles: [accounts, customer]
    tickets: [customer]
    # All visitors of a location share these. Limit single addresses in a proxy.
    limits: {requestsPerSecond: 10, streams: 4}
  checkout:
    action: true
    roles: [cashier]
    hosts: ["${SELVEDGE_HOST}"]
    secrets: [payment-url, payment-key]
  paymentWebhook:
    public: true
    roles: [cashier]
    secrets: [webhook-key]
    limits: {requestsPerSecond: 100}
  # It stands in for a payment service, and charges nobody.
  testPayments:
    public: true
    roles: []
    hosts: ["${SELVEDGE_HOST}"]
    secrets: [payment-key, webhook-url, webhook-key]
    limits: {requestsPerSecond: 100}

secrets:
  payment-url: {default: "${SELVEDGE_API}/web/testPayments"}
  payment-key: {generate: true}
  webhook-url: {default: "${SELVEDGE_API}/web/paymentWebhook"}
  webhook-key: {generate: true}

# For each customer at each location.
subjectLimits: {requestsPerSecond: 50, queryMillisPerSecond: 500, streams: 20}

scripts:
  app.js: web/app.ts
site: {minify: true}
