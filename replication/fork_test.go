package replication_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/replication"
)

// A peer pulls b's log from after an entry that b does not have, as happens when b's disk was rolled back. b must conclude that its log has forked.
func TestPullRevealsAFork(t *testing.T) {
	t.Parallel()
	w := calmWorld(t, "a", "b")
	b := w.site("b")
	w.commits(2, "b")
	w.quiesce()
	end := b.fake.durable.head(2).Stamp.Time
	b.machine.Receive(w.instant(b), "a", replication.Follow{Version: 1})
	b.machine.Receive(w.instant(b), "a", replication.Pull{Origin: 2, After: end - 1, UpTo: end, Credit: 1 << 20})
	w.effects(b)
	if b.rejected != replication.Forked {
		t.Errorf("rejected for %s, log %q", b.rejected, w.log)
	}
}
