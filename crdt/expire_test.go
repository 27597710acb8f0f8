package crdt

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// An expiry removes only the writes that causally precede it. A concurrent insert survives, in either merge order.
func TestExpiryClearsOnlyCausallyEarlierWrites(t *testing.T) {
	t.Parallel()
	type step struct {
		stamp clock.Stamp
		deps  clock.Vector
		op    Op
	}
	first := clock.Stamp{Time: 5, Origin: 1}
	seen := clock.VectorOf(clock.Row{Origin: 1, Time: 5})
	object := func(n int64) value.Value { return value.Object(value.Member{Name: "a", Value: value.Int(n)}) }
	expire := step{clock.Stamp{Time: 9, Origin: 1}, nil, Op{Kind: OpExpire}}
	insert := step{clock.Stamp{Time: 7, Origin: 2}, seen, Op{Kind: OpInsert, Value: object(2)}}
	for name, c := range map[string]struct {
		steps   []step
		visible bool
		touched clock.Stamp // the stamp of the last write
	}{
		"alone":         {[]step{expire}, false, first},
		"expiry first":  {[]step{expire, insert}, true, insert.stamp},
		"expiry later":  {[]step{insert, expire}, true, insert.stamp},
		"seen by it":    {[]step{insert, {expire.stamp, clock.VectorOf(clock.Row{Origin: 2, Time: 7}), expire.op}}, false, insert.stamp},
		"expired twice": {[]step{expire, insert, {clock.Stamp{Time: 10, Origin: 3}, seen, expire.op}}, true, insert.stamp},
	} {
		d := Uniform(object(1), first)
		for _, s := range c.steps {
			if losses, err := d.Merge(s.stamp, s.deps, s.op, nil); err != nil || len(losses) > 0 {
				t.Fatalf("%s: %v %v", name, losses, err)
			}
		}
		v, visible := d.View(Declarations{})
		if visible != c.visible || visible && !value.Identical(v, object(2)) || d.Touched() != c.touched {
			t.Errorf("%s: shows %v %s, touched by %s", name, visible, value.AppendJSON(nil, v), d.Touched())
		}
	}
	if _, err := New().Merge(first, nil, Op{Kind: OpExpire, Path: value.Path{"a"}}, nil); err == nil {
		t.Error("a field expired")
	}
}
