# yaml-language-server: $schema=selvedge.schema.json
# Every location explains this site at /docs/apps/auction.

fabric: app
edition: 2
# With three locations or more, one that is cut off takes no bids, and is evicted so that lots can close.
failover: 1m
envFile: .env

collections:
  lots:
    events: true
    search: [title^3, description]
    # Every location takes bids. The highest bid and the latest end win the merge.
    invariants:
      increasing: [highest.amount]
    crdt:
      endsAt: {type: max}
    schema:
      type: object
      required: [title, description, seller, startPrice, lateFrom, endsAt, closed]
      properties:
        title: {type: string}
        description: {type: string}
        seller: {type: string}
        photo:
          type: object
          required: [key, version]
          properties: {key: {type: string}, version: {type: string}}
        startPrice: {type: integer}
        highest:
          type: object
          required: [amount, bid, bidder]
          properties: {amount: {type: integer}, bid: {type: string}, bidder: {type: string}}
        lateFrom: {type: number, description: A bid after this time extends the auction.}
        endsAt: {type: number}
        closed: {type: boolean, description: The highest bid is final.}
    indexes:
      - fields: [endsAt]
      - fields: [seller]
  # Credits only move between these two counters. Neither can go below 0, so no two locations spend the same credit.
  wallets:
    crdt:
      credits: {type: counter, min: 0}
    schema:
      type: object
      required: [credits]
      properties:
        credits: {type: integer}
  bids:
    crdt:
      held: {type: counter, min: 0}
    schema:
      type: object
      required: [lot, bidder, amount, held]
      properties:
        lot: {type: string}
        bidder: {type: string}
        amount: {type: integer}
        held: {type: integer}
    indexes:
      - fields: [lot, amount]
      - fields: [bidder]
  photos:
    # Only the two sizes are public. The original may say where it was taken.
    files:
      maxSize: 20000000
      types: [image/jpeg, image/png, image/webp]
      public:
        names: [photo]
        sizes:
          card: {width: 560, height: 420, fit: cover}
          large: {width: 1400, height: 1400}
    schema:
      type: object
      required: [owner, listed]
      additionalProperties: false
      properties:
        owner: {type: string}
        listed: {type: boolean}

roles:
  # What a browser may do, before and after signing in. It writes nothing but its own photos, until their lot is listed.
  visitor:
    collections: {lots: [read], bids: [read]}
    workers: {samples: [run]}
  signedIn:
    collections: {lots: [read], bids: [read], wallets: [read], photos: [read, write]}
    rows:
      wallets: d._key == @user
      photos: d.owner == @user AND d.listed == false
    workers: {bid: [run], sell: [run], samples: [run]}
  # What the functions may do.
  auctioneer:
    collections: {lots: [read, write], bids: [read, write], wallets: [read, write], photos: [read, write]}

functions:
  visit:
    public: true
    roles: [visitor]
    tickets: [visitor]
    limits: {requestsPerSecond: 50}
  welcome: {stream: accountEvents, roles: [auctioneer]}
  samples: {roles: [auctioneer]}
  sell: {roles: [auctioneer]}
  bid: {roles: [auctioneer]}
  close: {stream: "lots:events", roles: [auctioneer]}
  settle: {stream: "lots:events", roles: [auctioneer]}

# For each user at each location.
subjectLimits: {requestsPerSecond: 50, queryMillisPerSecond: 500, streams: 20}

scripts:
  app.js: web/app.ts
site: {minify: true}
