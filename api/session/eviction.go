package session

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// EvictionRows returns the version vector entries (rows) that a session token must always keep.
//
// The token gives a client read-your-writes across locations: it lists log positions that a location must have applied before it
// answers. To stay short, it omits the writes that every member of the fabric has. But a location that was evicted (removed by force)
// may lack those writes, and may still serve clients because it does not know of its eviction.
//
// The location that coordinates membership completes an eviction with an entry in its own log, which the evicted location never
// receives. The token keeps the last such entry of each coordinator, so an evicted location cannot satisfy it.
func EvictionRows(members member.Table) (rows clock.Vector) {
	closed := members.Closed() // the former members, whose logs have ended
	for i := range closed {
		// end is the log entry that completed the eviction.
		// The entries of an evicted coordinator are implied by the entry that completed its own eviction.
		if end := closed[i].Closed; members.StateOf(end.Origin) != member.Closed {
			rows.Raise(end.Origin, end.Time)
		}
	}
	return rows
}
