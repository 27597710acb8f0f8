package sequencer_test

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// The head record stores the version vector, which has one entry per replica id (origin). The test grows the vector to 200
// entries, shrinks it, and reads it back after each group commit.
func TestHeadStoresLongVectorsCompactly(t *testing.T) {
	t.Parallel()
	r, rng := newRig(t, clock.MaxTime), rand.New(rand.NewPCG(1, 2))
	const origins, groups = 200, 4000
	bytes := 0
	for n := range groups {
		r.begin()
		o := clock.Origin(2 + rng.IntN(origins))
		if n < groups*3/4 {
			r.remote(o, r.m.Head(o).End, clock.TimeOf(wall+int64(n)), nil)
		} else {
			r.m.Forget(o)
		}
		g := r.seal()
		if head, found, err := sequencer.ReadHead(r.db, r.keys); err != nil || !found || !head.Vector.Equal(g.Vector) {
			t.Fatalf("group %d: read %s, %v; want %s", n, head.Vector, err, g.Vector)
		}
		if n >= groups/2 && n < groups*3/4 {
			bytes += g.Batch.Len()
		}
	}
	if mean := bytes / (groups / 4); mean > 2*origins {
		t.Errorf("a group of one entry takes %d bytes", mean)
	}
}

// TestSampleHeads decodes a fixed sample of each format version of the head record. Version 1 has the whole vector. Version 2
// has only the entries that are later than in the base vector, a separate record.
func TestSampleHeads(t *testing.T) {
	t.Parallel()
	const (
		times = "\x07\x09\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x04\x00\x00"
		both  = "\x02\x00\x00\x00\x00\x00\x02\x00\x00\x01\x02\x01\x00" // origin 1 at 1 ms, origin 2 at 2 ms
		first = "\x01\x00\x00\x00\x00\x00\x03\x00\x00\x01\x00"         // origin 1 at 3 ms
	)
	for _, c := range []struct {
		head, base string
		want       clock.Vector
		err        error
	}{
		{"\x01" + times + both, first, clock.Vector{{Origin: 1, Time: clock.TimeOf(1)}, {Origin: 2, Time: clock.TimeOf(2)}}, nil},
		{"\x02" + times + first, both, clock.Vector{{Origin: 1, Time: clock.TimeOf(3)}, {Origin: 2, Time: clock.TimeOf(2)}}, nil},
		{"\x02" + times + first, "", nil, kv.ErrCorrupt},
	} {
		r := newRig(t, 0)
		b := r.db.NewBatch()
		if b.Set(r.keys.State(layout.StateHead), []byte(c.head)); c.base != "" {
			b.Set(r.keys.State(layout.StateBase), []byte(c.base))
		}
		if _, err := r.db.Apply(b); err != nil {
			t.Fatal(err)
		}
		head, _, err := sequencer.ReadHead(r.db, r.keys)
		if !errors.Is(err, c.err) || err == nil && (!head.Vector.Equal(c.want) || head.Order != 7 || head.Ceiling != clock.TimeOf(4)) {
			t.Errorf("%q: %+v, %v; want %s, %v", c.head, head, err, c.want, c.err)
		}
	}
}
