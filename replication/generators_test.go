package replication

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// countingStore is a Store that counts the lookups of an entry's causal dependencies. Every lookup succeeds.
type countingStore struct {
	Store
	lookups int
}

func (*countingStore) Progress() Progress { return Progress{} }

func (l *countingStore) Past(clock.Origin, clock.Time) (codec.Past, error) {
	l.lookups++
	return codec.Past{}, nil
}

func TestLookupsInTheLogsAreBounded(t *testing.T) {
	t.Parallel()
	logs := &countingStore{}
	m := New(Config{Self: 1}, logs, Instant{})
	for second := range int64(3) {
		m.enter(Instant{Mono: 1000 * second})
		known := 0
		for range 2 * maxLookupsPerSecond {
			if _, ok := lookupDeps(m, clock.Row{Origin: 2, Time: 5}); ok {
				known++
			}
		}
		if known != maxLookupsPerSecond || logs.lookups != int(second+1)*maxLookupsPerSecond {
			t.Errorf("second %d: %d known, %d lookups so far", second, known, logs.lookups)
		}
	}
}

// The cache of recent entries' dependency vectors stays within its memory budget, and drops the entries before the stable one
// (the newest that every location has).
func TestRememberedDependenciesAreBounded(t *testing.T) {
	t.Parallel()
	const rows, budgetBytes = 100, 64_000
	m := New(Config{Self: 1, InboxBytes: 2 * budgetBytes}, &countingStore{}, Instant{})
	o := m.origin(2)
	for at := clock.Time(1); at <= 1000; at++ {
		deps := make(clock.Vector, rows)
		deps[0].Time = at
		remember(m, o, &codec.Entry{Stamp: clock.Stamp{Time: at, Origin: 2}, Prev: at - 1, Deps: deps})
		if got, ok := cachedDeps(m, clock.Row{Origin: 2, Time: at}); !ok || got[0].Time != at || len(o.recent.runs) > 1+budgetBytes/rows/rowBytes {
			t.Fatalf("entry %d: known %v, with %d runs", at, ok, len(o.recent.runs))
		}
	}
	m.assess.stable = clock.Vector{{Origin: 2, Time: 990}}
	forgetDeps(m)
	for at, want := range map[clock.Time]bool{989: false, 990: true, 1000: true, 1001: false} {
		if _, ok := cachedDeps(m, clock.Row{Origin: 2, Time: at}); ok != want {
			t.Errorf("entry %d is known: %v, with 990 stable", at, ok)
		}
	}
	if m.remembered != 10*rows*rowBytes {
		t.Errorf("%d bytes are counted for 10 runs before the newest", m.remembered)
	}
}
