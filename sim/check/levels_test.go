package check

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
)

// TestCopiesOnADiskThatWasSetBack has b hold a write when its disk is set back: it was at two locations, and nobody can know
// better. What is written later was never at b.
func TestCopiesOnADiskThatWasSetBack(t *testing.T) {
	t.Parallel()
	l := book(t)
	a, b := Book("a", 1), Book("b", 2)
	both, one := clock.Row{Origin: 1, Time: 5}, clock.Row{Origin: 1, Time: 6}
	l.Durable(a, clock.VectorOf(one))
	l.Durable(b, clock.VectorOf(both))
	l.Restarted(b, 2, clock.VectorOf(clock.Row{Origin: 1, Time: 2}), false)
	if l.CheckCopies(a, both, 2); l.Count != 0 {
		t.Errorf("a write that was at both locations: %v", l.Violations)
	}
	if l.CheckCopies(a, one, 2); l.Count != 1 {
		t.Errorf("a write that was never at b: %d violations", l.Count)
	}
}
