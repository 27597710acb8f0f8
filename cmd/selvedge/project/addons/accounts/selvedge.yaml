collections:
  # Every location explains the accounts at /docs/apps/accounts. Let no role but accountKeeper use their collections.
  accounts:
    # One location at a time may write an account, so a reset or a deletion cannot be undone by a merge.
    strong: true
    invariants:
      unique: [[email]]
    indexes:
      - fields: [email]
    schema:
      type: object
      required: [email, passwordHash, version]
      properties:
        email: {type: string}
        passwordHash: {type: string}
        version: {type: string} # changes with the password, which ends older sessions and links
  accountSessions:
    indexes:
      - fields: [user]
      - {type: ttl, fields: [expiresAt], expireAfter: 0}
    schema:
      type: object
      required: [user, version, expiresAt]
      properties:
        user: {type: string}
        version: {type: string}
        expiresAt: {type: number}
  accountLinks:
    indexes:
      - fields: [email]
      - {type: ttl, fields: [expiresAt], expireAfter: 0}
    schema:
      type: object
      required: [email, version, expiresAt]
      properties:
        email: {type: string}
        version: {type: [string, "null"]} # null if the link creates the account
        expiresAt: {type: number}
  accountAttempts:
    indexes:
      - fields: [bucket]
      - {type: ttl, fields: [expiresAt], expireAfter: 0}
    schema:
      type: object
      required: [bucket, expiresAt]
      properties:
        bucket: {type: string}
        expiresAt: {type: number}

streams:
  accountMail: {retention: 1d}
  # It gets {type: created | deleted, user}, for your triggers.
  accountEvents: {retention: 7d}

roles:
  # What everybody with an account may do. Add your collections and functions.
  signedIn:
    workers: {accountsRefresh: [run]}
  accountKeeper:
    collections:
      accounts: [read, write]
      accountSessions: [read, write]
      accountLinks: [read, write]
      accountAttempts: [read, write]
      accountMail: [read, write]
      accountEvents: [write]

functions:
  accounts:
    public: true
    action: true
    roles: [accountKeeper, signedIn]
    tickets: [signedIn]
    secrets: [accounts-key]
    limits: {requestsPerSecond: 50}
  # It has its own limit, so that a flood of sign-ins does not lock out those who are signed in.
  accountsRefresh:
    public: true
    roles: [accountKeeper, signedIn]
    tickets: [signedIn]
    secrets: [accounts-key]
    limits: {requestsPerSecond: 500}
  accountsMail:
    action: true
    stream: accountMail
    roles: [accountKeeper]
    hosts: ["${MAIL_HOST}"]
    secrets: [accounts-key, account-link, mail-url, mail-key, mail-from]

secrets:
  accounts-key: {generate: true}
  account-link: {default: "${SELVEDGE_SITE}#{purpose}={token}"}
  mail-url: {default: "${MAIL_URL}"}
  mail-key: {default: "${MAIL_KEY}"}
  mail-from: {default: "${MAIL_FROM}"}

devEnv:
  # selvedge dev prints mail instead of sending it. Other locations need real values.
  MAIL_URL: "dev:log"
  MAIL_HOST: mail.invalid
  MAIL_KEY: no-mail-key
  MAIL_FROM: accounts@mail.invalid
