// Package api holds the verbs of Selvedge: one typed request and reply for
// every operation, the same through every protocol. Gateways translate to
// them and back and decide nothing. The verbs of functions, pipelines, roles,
// tenants and rooms build on these, and have packages of their own.
//
// # The way of a request
//
// Package dispatch calls Service.Try, which is Service.Do for a request that
// can travel: it returns an Elsewhere if the request belongs to another machine
// or location. A connection calls Service.Open. Do
// authenticates the caller, finds the fabric, waits until this location has
// seen what the caller's session has, checks the right that package operation
// lists, and admits the request under the tenant's limits. A verb then does its
// work; what it answers is durable (unless the caller asked otherwise and the
// collection allows it). Do writes the audit log last. The session token
// carries what was seen to the next request, at this location or another.
//
// # Guarantees
//
//   - A verb either does all of what it was asked or fails without effect. The
//     bulk verbs are the exception that their names say: each item
//     succeeds or fails alone, though many share a commit.
//   - Every failure is an *Error of the catalogue, with a code that never
//     changes its meaning, an HTTP status and the number that clients of the
//     reference know.
//   - A query sees one state and writes all or nothing. What is kept between
//     requests (cursors, interactive transactions, requests in the background)
//     belongs to one user, is in one hand at a time, is bounded by tenant, and
//     ends by time: package lease.
//   - Collections that hold users, keys, the schema and the directory of
//     fabrics and locations are neither shown nor changed by any verb, in any
//     fabric.
//   - With the consistency "session", which is the default, nothing read is
//     older than what the session token has seen. A read that cannot get there
//     within its deadline fails; it is never served with less.
//
// # What is not guaranteed
//
//   - A request that ended at its deadline may still be committed. A repeat
//     with the same idempotency key within ten minutes answers as the first,
//     but without the contents before and after; another write under that key
//     is refused. operation.Spec.Retry says which operations heed the key.
//   - Cursors, transactions and background requests live at the location that
//     made them, and end with its process.
//
// # Shapes and units
//
// Deadlines are durations, times of the wall clock Unix milliseconds,
// expireAt Unix seconds. A session token is opaque text: package session.
package api
