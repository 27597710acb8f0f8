// Package forwarding lets a location serve a fabric before its copy is complete: it sends each request to a holder, which is a member
// that has the whole fabric, and returns the holder's reply. A member is one of the fabric's locations.
// Regions sends the same requests to the members of a region: a child fabric for the rows that only some locations may store.
//
// # Guarantees
//
//   - A holder never forwards a forwarded request. It authenticates and authorises the caller itself.
//   - A request goes to a second holder only if the first has certainly not run it, or if it changes nothing.
//   - A caller reads its own writes without a session token, across changes of the holder and across the switch to the local copy: each
//     reply carries the holder's version vector, and every later request waits for all of those vectors, wherever it runs.
//   - A cursor, a transaction and an idempotency key stay with the holder that knows them, also after the switch.
//
// # What is not guaranteed
//
// All of this state is in memory. After a restart only session tokens keep the order, and cursors and transactions are not found.
package forwarding
