package session

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// EvictionRows returns the version vector entries that a session token must always keep. A token normally omits writes that
// every location has (stable writes), but evicted locations do not count toward that and may lack them. So the token keeps, for
// each anchor (the location that decides on membership), the last log entry with which it completed an eviction. An evicted
// location never receives the entry that completed its eviction, so it cannot satisfy the token, even if it does not know that
// it was evicted.
func EvictionRows(members member.Table) (rows clock.Vector) {
	closed := members.Closed()
	for i := range closed {
		// The entries of an evicted anchor are implied by the entry that completed its own eviction.
		if end := closed[i].Closed; members.StateOf(end.Origin) != member.Closed {
			rows.Raise(end.Origin, end.Time)
		}
	}
	return rows
}
