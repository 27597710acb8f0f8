package check

import (
	"strings"

	"github.com/selvedge-db/selvedge/clock"
)

// CheckStaleness checks a read with bounded staleness against the simulator's record of all commits, which has one log for each
// writing replica. The location named site must have every write that was acknowledged at least age microseconds ago.
func (l *Ledger) CheckStaleness(site string, age int64) {
	v := l.site(site).vector
	for _, o := range l.origins() {
		log := l.logs[o]
		for i := len(log) - 1; i >= 0; i-- {
			e := log[i]
			if !e.Acked || e.ackedAt > l.Now-age || l.Beyond(e) { // Beyond: an eviction discarded the entry
				continue
			}
			if !v.Covers(e.Stamp) {
				l.Fail(Staleness, site, "answers as of %d us ago and lacks %s, acknowledged %d us ago", age, e.Stamp, l.Now-e.ackedAt)
				return
			}
			break // it then has all earlier entries of this log
		}
	}
}

// CheckOnAllMembers checks a location's assertion that every current replica has all commits of the version vector v on disk.
func (l *Ledger) CheckOnAllMembers(site string, v clock.Vector) { l.everywhere(Staleness, site, v) }

// CheckCopies checks a location's assertion that a write is on the disks of at least that many locations. A disk that was rolled
// back counts with its earlier content, because the others cannot know of the loss before its location restarts.
func (l *Ledger) CheckCopies(site string, written clock.Row, copies int) {
	holders := map[string]bool{}
	for nameAndOrigin, h := range l.sites {
		if max(h.durable.At(written.Origin), h.before.At(written.Origin)) >= written.Time {
			name, _, _ := strings.Cut(nameAndOrigin, "/")
			holders[name] = true
		}
	}
	if len(holders) < copies {
		l.Fail(Durability, site, "reports %s-%s as durable at %d locations, but only %d have it", written.Time, written.Origin, copies, len(holders))
	}
}
