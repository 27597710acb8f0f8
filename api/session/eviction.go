package session

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// EvictionRows returns the rows that a token keeps even when they are stable: the last log entry with which each anchor
// (the location that decides on membership) completed an eviction.
// The stable vector does not count an evicted location, so that location may lack what a token leaves out. It never receives the entry
// that completed its eviction, so it cannot satisfy these rows, even if it does not know of its eviction.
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
