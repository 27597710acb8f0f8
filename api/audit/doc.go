// Package audit keeps the audit log: who changed rights, users, keys, roles and what holds data, who signed in, and who was
// refused.
//
// # Shapes
//
// An entry is a document of the collection _audit in the fabric _system of the tenant that it is about; when there is no such
// tenant here, in that of the planet's own tenant. Its key begins with its time, so that entries lie in the order in which
// things happened, whatever the location:
//
//	_key        TIME-LOCATION-START-NUMBER; TIME is Unix milliseconds in 13 digits
//	time        as in ISO 8601, in UTC
//	location    where it was asked for
//	operation   its id in the OpenAPI document
//	outcome     done, refused (401, 403) or failed; status is the HTTP status
//	tenant, user, key, ticket                  who; ticket is true when it was one
//	of, fabric, collection, name               what it was about; of is the tenant when that is another than the caller's
//	address     of the caller
//	count, last only when it happened several times within a minute: how often, and when last
//	expireAt    Unix seconds
//
// # Guarantees
//
//   - Note never waits for the disk. What it took is written soon, in the order of its calls, and by Close at the latest.
//   - Nothing is lost in silence: what cannot be written is tried again, and what no longer finds room in memory, or is left at
//     the end, is counted and reported.
//   - Refusals and sign-ins that are the same but for their time are one entry for each minute. There are at most Burst entries
//     of different refusals at once and Refill more for each minute; beyond that they are counted in one entry without a caller.
//   - A tenant whose fabric takes no entries holds up none of the others, and takes no room from them.
//   - Entries name definitions and accounts, never data: they reach locations that do not hold the fabric.
//   - As long as nothing is noted nothing runs.
//
// # What is not guaranteed
//
// A process that is killed loses what was noted in its last moments, and the count of the last minute.
package audit
