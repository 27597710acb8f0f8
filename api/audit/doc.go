// Package audit keeps the audit log: who changed rights, users, keys, roles and containers of data, who signed in, and who was
// refused.
//
// # Shapes
//
// An entry is a document of the collection _audit in the fabric _system of the tenant that it is about; when there is no such
// tenant here, in that of the operator's tenant. Its key begins with its time, so that entries from all locations sort
// chronologically:
//
//	_key        TIME-LOCATION-START-NUMBER; TIME is Unix milliseconds in 13 digits, START the start time of the process, NUMBER a counter
//	time        as in ISO 8601, in UTC
//	location    the location that received the request
//	operation   its id in package operation, or connectByMQTT
//	outcome     done, refused (401, 403) or failed; status is the HTTP status
//	tenant, user, key, ticket                  the caller; ticket is true if the credential was a ticket
//	subject     the device, if the credential names one
//	of, fabric, collection, name               the target; of is its tenant, unless that is the caller's
//	address     of the caller
//	count, last only when it happened several times within a minute: how often, and when last
//	expireAt    Unix seconds
//
// # Guarantees
//
//   - Record never waits for the disk. Entries are written soon, in the order of the calls, and by Close at the latest.
//   - No entry is lost silently. A failed commit is retried; entries that find no room in memory, or remain at Close, are counted and
//     reported.
//   - Identical refusals, sign-ins and failures to create a stream on first use become one entry per minute. The log takes Burst
//     distinct refusals at once and Refill more per minute; further ones are counted in one entry without a caller.
//   - A tenant whose fabric accepts no entries does not delay other tenants or use their room.
//   - Entries name definitions and accounts, never data: they reach locations that do not hold the fabric.
//   - An idle log runs no goroutine.
//   - In a location of several machines only the leader (the owner) writes. Each other machine (a follower) queues its entries in a Relay.
//
// # What is not guaranteed
//
// A process that is killed loses the entries of its last moments, and the counts of its last minute.
package audit
