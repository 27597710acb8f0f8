# yaml-language-server: $schema=selvedge.schema.json
# Every location explains this application at /docs/apps/delivery.

fabric: app
edition: 2
envFile: .env

# selvedge dev is the issuer unless SELVEDGE_ISSUER names a real one; see .env.example.
issuers:
  login:
    # provider: auth0
    issuer: ${SELVEDGE_ISSUER}
    audience: &audience app
    roles: [user]

# The settings of oidc-client-ts, which anybody can read.
publicConfig:
  authority: ${SELVEDGE_ISSUER}
  client_id: app
  scope: openid profile offline_access
  extraQueryParams:
    audience: *audience

testUsers:
  kim: {name: Kim}
  lee: {name: Lee}
  max: {name: Max}

regions:
  eu: {locations: [fra]}
  us: {locations: [nyc], outside: forward}

collections:
  # These three have no placement, so every location stores them.
  products:
    schema:
      type: object
      required: [title, cents]
      properties:
        title: {type: string}
        cents: {type: integer}
  teams:
    indexes:
      - fields: [invitation]
  members:
    indexes:
      - fields: [user]
  # The same code runs without `placement`, or with {shardBy: team, shards: 4}.
  orders:
    placement: {by: region}
    schema:
      type: object
      required: [region, team, product, cents, state, at]
      properties:
        region: {type: string}
        team: {type: string}
        product: {type: string}
        quantity: {type: integer, minimum: 1}
        cents: {type: integer}
        address: {type: [string, "null"], maxLength: 200}
        state: {enum: [unpaid, paid, delivered]}
        photo: {type: [string, "null"]} # the name of a file of the order
        at: {type: number}
    search: [address]
    files: {maxSize: 20000000, types: [image/jpeg, image/png, image/webp]}
    indexes:
      - fields: [team, at]
  couriers:
    placement: {by: region}
    indexes:
      - fields: [team, user]

roles:
  # What everybody who has signed in may do.
  user:
    workers: {joinTeam: [run], teamTicket: [run]}
  # What the ticket of a team allows. It has the attributes region and team.
  member:
    collections: {products: [read], orders: [read, write], couriers: [read]}
    # Only functions change the other fields.
    fields:
      orders: {change: [address, _files]}
    rows:
      orders: d.region == @region AND d.team == @team
      couriers: d.region == @region AND d.team == @team
    workers: {placeOrder: [run], deliver: [run], withdrawOrder: [run], reportPosition: [run]}
  # What the functions may do.
  registrar:
    collections: {teams: [read, write], members: [read, write]}
  reporter:
    collections: {orders: [read]}
  dispatcher:
    collections: {products: [read], orders: [read, write], couriers: [read, write]}

functions:
  api:
    public: true
    action: true
    roles: [reporter]
    limits: {requestsPerSecond: 20}
  joinTeam: {roles: [registrar]}
  teamTicket:
    roles: [registrar, member]
    tickets: [member]
  placeOrder:
    roles: [dispatcher]
    hosts: ["${SELVEDGE_HOST}"]
    secrets: [payment-url, payment-key]
  deliver: {roles: [dispatcher]}
  withdrawOrder: {roles: [dispatcher]}
  reportPosition: {roles: [dispatcher]}
  paymentWebhook:
    public: true
    roles: [dispatcher]
    secrets: [webhook-key]
    limits: {requestsPerSecond: 100}
  forgetAddresses:
    roles: [dispatcher]
    schedule: "0 3 * * *"
    scheduleIn: regions
  # It stands in for a payment service, and charges nobody.
  testPayments:
    public: true
    roles: []
    hosts: ["${SELVEDGE_HOST}"]
    secrets: [payment-key, webhook-url, webhook-key]
    limits: {requestsPerSecond: 100}

# A migration that loops over a placed collection says where it runs.
migrations:
  - {name: 001-quantity, runIn: regions}

secrets:
  payment-url: {default: "${SELVEDGE_API}/web/testPayments"}
  payment-key: {generate: true}
  webhook-url: {default: "${SELVEDGE_API}/web/paymentWebhook"}
  webhook-key: {generate: true}

subjectLimits: {requestsPerSecond: 50, queryMillisPerSecond: 500, streams: 20}

scripts:
  app.js: web/main.tsx
site:
  minify: true
  handlers: {/api: api}
