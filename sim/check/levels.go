package check

import (
	"strings"

	"github.com/selvedge-db/selvedge/clock"
)

// A client can ask for more than eventual consistency: a read that is at most a second stale, say, or a write that is on disk at two
// locations. When a simulated location claims to have met such a level, the checks here compare the claim with the Ledger, the
// simulator's record of every commit and of what each location really has. site names the location that makes the claim.

// CheckStaleness checks a read with bounded staleness: site must have every write that was acknowledged at least age microseconds ago.
// The exception is writes that were discarded when their replica was evicted from the fabric.
func (l *Ledger) CheckStaleness(site string, age int64) {
	applied := l.site(site).vector
	for _, writer := range l.origins() {
		log := l.logs[writer]
		for i := len(log) - 1; i >= 0; i-- {
			e := log[i]
			if !e.Acked || e.ackedAt > l.Now-age || l.Beyond(e) { // unacknowledged, too recent, or discarded
				continue
			}
			if !applied.Covers(e.Stamp) {
				l.Fail(Staleness, site, "answers as of %d us ago and lacks %s, acknowledged %d us ago", age, e.Stamp, l.Now-e.ackedAt)
				return
			}
			break // a writer's log is applied in order, so site has the earlier entries too
		}
	}
}

// CheckOnAllMembers checks a location's assertion that every current replica has all commits of the version vector v on disk.
func (l *Ledger) CheckOnAllMembers(site string, v clock.Vector) { l.everywhere(Staleness, site, v) }

// CheckCopies checks a location's assertion that at least copies locations have a write on disk. written has the write's replica ID
// and timestamp. If the simulator has rolled a disk back, its content before the rollback counts too, because the other locations
// cannot know of the loss until that location restarts.
func (l *Ledger) CheckCopies(site string, written clock.Row, copies int) {
	holders := map[string]bool{}
	for nameAndID, replica := range l.sites {
		onDisk, beforeRollback := replica.durable.At(written.Origin), replica.before.At(written.Origin)
		if max(onDisk, beforeRollback) >= written.Time {
			name, _, _ := strings.Cut(nameAndID, "/")
			holders[name] = true
		}
	}
	if len(holders) < copies {
		l.Fail(Durability, site, "reports %s-%s as durable at %d locations, but only %d have it", written.Time, written.Origin, copies, len(holders))
	}
}
