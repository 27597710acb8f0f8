# yaml-language-server: $schema=selvedge.schema.json
# Every location explains this application at /docs/apps/react.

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
  alice: {name: Alice}
  bob: {name: Bob}

collections:
  tasks:
    schema:
      type: object
      required: [text, owner, done, at]
      properties:
        text: {type: string, minLength: 1, maxLength: 280}
        owner: {type: string}
        done: {type: boolean}
        at: {type: number}
    indexes:
      - fields: [owner, at]

roles:
  # What everybody who has signed in may do.
  user:
    collections: {tasks: [read, write]}
    rows:
      tasks: d.owner == @user
    workers: {addTask: [run]}

functions:
  addTask: {runAs: caller}

# For each user at each location.
subjectLimits: {requestsPerSecond: 50, queryMillisPerSecond: 500, streams: 10}

scripts:
  app.js: web/main.tsx
site:
  minify: true
  # A route such as /done has no file, and gets this page.
  fallback: index.html
