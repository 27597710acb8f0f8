package crdt

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

func TestEachRaiseIsExcludedOnce(t *testing.T) {
	t.Parallel()
	d, path := New(), value.Path{"bid"}
	for i, step := range []struct {
		kind OpKind
		at   clock.Time // also the bid
		want string
	}{
		{OpRaise, 10, "[]"},
		{OpRaise, 30, "[]"},
		{OpRaise, 50, "[]"},
		{OpSeal, 40, "[50]"},
		{OpSeal, 45, "[]"},
		{OpRaise, 60, "[60]"},
		{OpSeal, 20, "[30]"},
		{OpRaise, 15, "[]"},
	} {
		stamp, op := clock.Stamp{Time: step.at, Origin: clock.Origin(i + 1)}, Op{Kind: step.kind, Path: path}
		if step.kind == OpRaise {
			op.Value = value.Int(int64(step.at))
		}
		if _, err := d.Merge(stamp, nil, op, nil); err != nil {
			t.Fatal(err)
		}
		raises, _ := d.ExcludedBy(stamp, path)
		var bids []string
		for _, raise := range raises {
			bids = append(bids, raise.Value.String())
		}
		if got := fmt.Sprint(bids); got != step.want {
			t.Errorf("%v at %d excludes %s, want %s", step.kind, step.at, got, step.want)
		}
	}
}
