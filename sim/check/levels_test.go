package check

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
)

// A write that b stored before its disk was rolled back still counts as having had two copies, since no location could have
// known otherwise. A later write, which b never had, does not.
func TestCopiesCountWritesFromBeforeDiskRollback(t *testing.T) {
	t.Parallel()
	l := book(t)                       // a ledger: the checker's record of all commits
	a, b := Book("a", 1), Book("b", 2) // the ledger's names for the two locations
	atBoth, onlyAtA := clock.Row{Origin: 1, Time: 5}, clock.Row{Origin: 1, Time: 6}
	l.Durable(a, clock.VectorOf(onlyAtA))
	l.Durable(b, clock.VectorOf(atBoth))
	l.Restarted(b, 2, clock.VectorOf(clock.Row{Origin: 1, Time: 2}), false)
	if l.CheckCopies(a, atBoth, 2); l.Count != 0 {
		t.Errorf("a write that was at both locations: %v", l.Violations)
	}
	if l.CheckCopies(a, onlyAtA, 2); l.Count != 1 {
		t.Errorf("a write that was never at b: %d violations", l.Count)
	}
}
