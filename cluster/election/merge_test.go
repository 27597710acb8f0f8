package election

import (
	"errors"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestEntriesWaitForTheirDependencies(t *testing.T) {
	t.Parallel()
	entry := func(origin clock.Origin, at clock.Time) codec.Entry { // it has seen the other origin's entry before it
		return codec.Entry{Stamp: clock.Stamp{Origin: origin, Time: at}, Deps: clock.Vector{{Origin: 3 - origin, Time: at - 1}}}
	}
	queues := [][]codec.Entry{{entry(1, 3), entry(1, 5), entry(1, 7)}, {entry(2, 2), entry(2, 4)}}
	ready := takeReady(queues, &clock.Vector{{Origin: 1, Time: 1}})
	for i, e := range ready {
		if e.Stamp.Time != clock.Time(i+2) {
			t.Errorf("entry %d is %s", i, e.Stamp)
		}
	}
	if len(ready) != 4 || len(queues[0]) != 1 {
		t.Errorf("%d entries are ready, and %d wait for the next batch", len(ready), len(queues[0]))
	}
}

func TestMergeResumesAfterEachBatch(t *testing.T) {
	t.Parallel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const wallMs, entries = 1 << 40, 100
	backup := func(length int) *fabric.Core {
		core, err := fabric.OpenCore(memory.New(memory.Options{}), fabric.Options{Number: 1, Random: func() uint64 { return 1 }})
		must(nil, err)
		seal := func() {
			group, err := core.Seal(wallMs)
			must(nil, err)
			core.Durable(group)
		}
		core.Begin()
		core.Renew() // stamps need a durable ceiling
		seal()
		core.Begin()
		must(core.Create(member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}, wallMs))
		for i := range length {
			must(core.AppendMember(member.Change{Kind: member.Join, Origin: clock.Origin(i + 2), Name: fmt.Sprint("l", i)}, wallMs))
		}
		seal()
		return core
	}
	from, reads, errCut := backup(entries), 0, errors.New("cut")
	m := Merge{Into: backup(0), From: CopyOf(from.VisibleVector(), from.Members()), WallMs: func() int64 { return wallMs }}
	m.Read = func(clock.Origin, clock.Time) ([]byte, error) { return nil, nil }
	if err := m.Run(); !errors.Is(err, ErrDiverged) {
		t.Errorf("a trimmed log: %v", err)
	}
	m.Read = func(origin clock.Origin, after clock.Time) ([]byte, error) {
		if reads++; reads == entries/2 {
			return nil, errCut
		}
		batch, _, err := from.ReadLog(origin, after, 1)
		return batch, err
	}
	if err := m.Run(); !errors.Is(err, errCut) {
		t.Errorf("a cut: %v", err)
	}
	if must(nil, m.Run()); reads != entries+1 || len(m.Into.Members().Members()) != entries+1 {
		t.Errorf("%d reads have brought %d members", reads, len(m.Into.Members().Members()))
	}
}
