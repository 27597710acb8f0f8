// Package locationroute proxies requests for data that this location does not have. A location that is added to a fabric must first
// copy it. Meanwhile it sends each request to a holder, a location that has the whole fabric, and returns the holder's reply.
// When its own copy is complete, it switches to that.
//
// Some rows may be stored only at certain locations, such as those in the EU (a region). The type Regions forwards requests for
// such rows to those locations, its members. On the machine that leads this location, the region's Router chooses among them.
//
// # Guarantees
//
//   - A holder never forwards a forwarded request. It authenticates and authorises the caller itself.
//   - A request goes to a second holder only if the first has certainly not run it, or if it changes nothing.
//   - A caller reads its own writes without a session token, across changes of the holder and across the switch to the local copy: each
//     reply carries the holder's version vector, and every later request waits for all of those vectors, wherever it runs.
//   - A cursor, a transaction and an idempotency key stay with the holder that knows them, also after the switch.
//   - An idempotency key also stays with its member, even if this location becomes a member. It moves on only when its holder or member
//     has left, and to a location that has all that remains of its log. Until then a repeat that cannot be delivered is in doubt.
//   - Calls to a region stay with one member. Another runs them only once it has what earlier replies showed, so a producer keeps its order.
//     While no reachable member has the earlier messages, calls that publish are refused. Every commit of a transaction counts as such messages.
//   - A call that has a key or publishes leaves a location with a copy of the region only for a member that has all of that copy.
//   - A member that leaves holds new writes (Handover), and declines them once it has left. Calls wait while all members join or have left.
//
// # What is not guaranteed
//
// Only the keys of a Router outlast a restart (Journal). After one, cursors and transactions are not found,
// and a caller is sure to read its own writes only if it sends the session token from an earlier reply.
// A repeat that runs in a local copy is then like one at another location.
//
// If no reachable member of a region gets the writes of a failed one within maxCatchUp, calls that do not publish go on without them.
// So do functions, which fail only when they publish (MessageGuard).
package locationroute
