edition: 2

collections:
  lots:
    events: true
    schema:
      required: [title]
      properties:
        title: {type: string}
        cents: {type: integer}
        seller: {required: [name, city], properties: {name: {type: string}, city: {type: string}}}
        tags: {items: {properties: {label: {type: string}}}}
        details: {properties: {colour: {type: string}}, additionalProperties: true}
        anything: {type: object}
    crdt:
      views: {type: counter}
  payments:
    schema:
      oneOf:
        - {required: [kind, iban], properties: {kind: {const: transfer}, iban: {type: string}}}
        - {required: [kind, card], properties: {kind: {const: card}, card: {type: string}}}
  parcels:
    schema:
      properties: {abroad: {type: boolean}}
      if: {properties: {abroad: {const: true}}}
      then: {properties: {customs: {type: string}}}
  notes: {}
  settings: {type: keyvalue}

streams:
  bids:
    subscriptions:
      mailer: {attempts: 3, deadLetter: unsent}

functions:
  signIn: {public: true, code: export default () => null}
