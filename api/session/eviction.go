package session

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// EvictionRows returns the version vector entries that a session token must always keep. A token normally omits the writes that
// every member has, but an evicted location is no longer a member and may lack them. So the token keeps the last log entry with
// which each anchor (membership coordinator) completed an eviction. An evicted location never receives that entry, so it cannot
// satisfy the token, even if it does not know that it was evicted.
func EvictionRows(members member.Table) (rows clock.Vector) {
	closed := members.Closed() // the former members, whose logs have ended
	for i := range closed {
		// end is the log entry that completed the eviction.
		// The entries of an evicted anchor are implied by the entry that completed its own eviction.
		if end := closed[i].Closed; members.StateOf(end.Origin) != member.Closed {
			rows.Raise(end.Origin, end.Time)
		}
	}
	return rows
}
