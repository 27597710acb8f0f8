// Package audit keeps the audit log: who changed rights, users, keys, roles and containers of data, who signed in, and who was
// refused.
//
// # Entry format
//
// Each tenant has its own log, the collection _audit in its fabric _system, with one document per entry. An entry about a tenant
// that this location does not have goes to the log of the tenant that operates the cluster. A key begins with the entry's time,
// so that entries from all locations sort chronologically:
//
//	_key        TIME-LOCATION-START-NUMBER; TIME is Unix milliseconds in 13 digits, START the start time of the process, NUMBER a counter
//	time        as in ISO 8601, in UTC
//	location    the location that received the request
//	operation   its id in package operation, or connectByMQTT
//	outcome     done, refused (401, 403) or failed; status is the HTTP status
//	tenant, user, key, ticket                  the caller; ticket is true if the credential was a short-lived, scoped access token
//	subject     the device, if the credential names one
//	of, fabric, collection, name               the target; "of" is its tenant, unless that is the caller's
//	address     of the caller
//	count, last only when it happened several times within a minute: how often, and when last
//	expireAt    Unix seconds
//
// # Guarantees
//
//   - Record never waits for the disk. Entries are written soon, in the order of the calls, and by Close at the latest.
//   - No entry is lost silently. A failed commit is retried; entries that find no room in memory, or remain at Close, are counted and
//     reported.
//   - Identical refusals, sign-ins and failures to create a stream on first use become one entry per minute and machine. A token bucket
//     limits each machine's distinct refusals to Burst at once and Refill more per minute; further ones are counted in one entry without a caller.
//   - A tenant whose fabric accepts no entries does not delay other tenants or use their room.
//   - Entries name definitions and accounts, never data, because the log also reaches locations that do not store the fabric concerned.
//   - An idle log runs no goroutine.
//   - In a location of several machines only the leader writes. Each follower queues its entries in a Relay. A further replica
//     set stores them in a Spool while the first set is down. An entry gets its key where it happens, so a repeat after a lost
//     reply changes nothing, whichever leader gets it.
//
// # What is not guaranteed
//
// A process that is killed loses the entries of its last moments, and the counts of its last minute.
package audit
