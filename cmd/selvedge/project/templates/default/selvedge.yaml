# yaml-language-server: $schema=selvedge.schema.json
# Every location describes this file at /docs/reference/project.

fabric: app
edition: 2
envFile: .env

collections:
  notes:
    schema:
      type: object
      required: [text, owner, shared, at]
      properties:
        text: {type: string, maxLength: 280}
        owner: {type: string}
        shared: {type: boolean}
        at: {type: number}
    indexes:
      - fields: [at]

roles:
  # What a browser may do.
  guest:
    collections:
      notes: [read]
    rows:
      notes: d.shared == true OR d.owner == @user
    workers:
      addNote: [run]
  # What the functions may do on a guest's behalf.
  backend:
    collections:
      notes: [read, write]

# The code of a function is in functions/NAME.ts.
functions:
  signIn:
    public: true
    roles: [guest]
    tickets: [guest]
    limits: {requestsPerSecond: 20}
  addNote:
    roles: [backend]

# For each guest at each location.
subjectLimits: {requestsPerSecond: 50, queryMillisPerSecond: 500, streams: 10}

# Bundled, and served beside the files of public/.
scripts:
  app.js: web/app.ts
site: {minify: true}
