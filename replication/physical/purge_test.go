package physical

import (
	"errors"
	"testing"
)

func TestPurgeWaitsForCopiesAndEmptiesTheLog(t *testing.T) {
	t.Parallel()
	a, b := newSet(t, "a", ""), newSet(t, "b", "a")
	b.catchUp(a)
	must(t, a.put("k", "secret"))
	must(t, a.put("k", "-"))
	at := a.Status().Position
	if b.Status().HasOnlyStateFrom(at, true) {
		t.Error("a copy that lags counts as current")
	}
	b.catchUp(a)
	must(t, a.TrimBefore(at.Offset))
	if log := contents(t, a.disk, a.logSpace()); len(log) > 0 || !b.Status().HasOnlyStateFrom(at, false) {
		t.Errorf("log %q, copy %+v", log, b.Status())
	}
	must(t, a.put("k", "later"))
	if b.catchUp(a); b.Status().HasOnlyStateFrom(at, false) || !b.Status().HasOnlyStateFrom(at, true) {
		t.Error("only a verified copy may be past the position")
	}
	a.handOver(b)
	if err := a.TrimBefore(at.Offset); !errors.Is(err, ErrPassive) || a.Status().HasOnlyStateFrom(at, true) {
		t.Error("the log of a former source counts as purged:", err)
	}
}
