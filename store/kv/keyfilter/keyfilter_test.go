package keyfilter

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/store/kv"
)

// fakeStore holds key(0) to key(keys-1). They are all in one space: a key prefix for which a Set builds one filter.
type fakeStore struct {
	keys       int
	size       int64
	duringScan func() error
}

func key(i int) []byte { return fmt.Append(nil, "one space:", i) }

func (s *fakeStore) Size(_, _ []byte) (int64, error) { return s.size, nil }

func (s *fakeStore) Scan(_, _ []byte) (kv.Iterator, error) {
	it := &iterator{left: s.keys}
	if s.duringScan != nil {
		it.err = s.duringScan()
	}
	return it, nil
}

type iterator struct {
	kv.Iterator
	left int
	err  error
}

func (i *iterator) Next() bool   { i.left--; return i.left >= 0 && i.err == nil }
func (i *iterator) Key() []byte  { return key(i.left) }
func (i *iterator) Close() error { return i.err }

func (s *fakeStore) insert(set *Set) {
	set.BeginWrite(slices.Values([]kv.Operation{{Key: key(s.keys)}}))
	s.keys++
	set.EndWrite()
}

// checkFilter checks that set reports no existing key as absent, and that it detects nearly all missing keys if and only if filtered is set.
func (s *fakeStore) checkFilter(t *testing.T, set *Set, filtered bool) {
	t.Helper()
	for i := range s.keys {
		if set.Absent(key(i)) {
			t.Fatalf("key %d of %d is reported as absent", i, s.keys)
		}
	}
	reportedAbsent := 0
	for i := range 1000 {
		if set.Absent(key(s.keys + i)) {
			reportedAbsent++
		}
	}
	if filtered != (reportedAbsent > 950) || set.Absent([]byte("another space")) || set.Absent([]byte("one")) {
		t.Fatalf("%d of 1000 missing keys are reported as absent, or a key of another space is", reportedAbsent)
	}
}

func TestFilterHasKeysFromBeforeDuringAndAfterItsScan(t *testing.T) {
	t.Parallel()
	s := &fakeStore{keys: 100}
	set := New(s, 1<<20)
	s.duringScan = func() error {
		s.insert(set)
		s.checkFilter(t, set, false)
		return nil
	}
	set.build(Space(key(0)))
	for range 2 * firstLayerWords * keysPerWord {
		s.insert(set)
	}
	s.checkFilter(t, set, true)
}

func TestScanWaitsForRunningWrites(t *testing.T) {
	t.Parallel()
	s, built := new(fakeStore), make(chan struct{})
	set := New(s, 1<<20)
	set.BeginWrite(slices.Values([]kv.Operation{{Key: key(0)}}))
	go func() {
		defer close(built)
		set.build(Space(key(0)))
	}()
	for !set.Absent(key(0)) && set.writes.TryRLock() {
		set.writes.RUnlock()
		runtime.Gosched()
	}
	s.keys++
	set.EndWrite()
	<-built
	s.checkFilter(t, set, true)
}

func TestIncompleteFilterIsDropped(t *testing.T) {
	t.Parallel()
	const fit, budget = firstLayerWords * keysPerWord, 16 * firstLayerWords
	for name, s := range map[string]*fakeStore{
		"the scan fails":        {keys: 10, duringScan: func() error { return io.ErrUnexpectedEOF }},
		"the scan has no room":  {keys: fit + 1000},
		"a write finds no room": {keys: fit},
	} {
		t.Run(name, func(t *testing.T) {
			set := New(s, budget)
			set.build(Space(key(0)))
			for range 1000 {
				s.insert(set)
			}
			s.checkFilter(t, set, false)
		})
	}
}

// A filter is built only after enough lookups have missed to justify a scan of that size.
func TestFilterIsBuiltOnlyAfterEnoughMisses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &fakeStore{keys: 10, size: 2 * minMisses * bytesPerMiss}
		set := New(s, 1<<20)
		for _, filtered := range []bool{false, true} {
			for range minMisses {
				set.Missed(key(-1))
			}
			synctest.Wait()
			s.checkFilter(t, set, filtered)
		}
	})
}

func TestSpaceThatOverflowsIsNotScannedUntilItShrinks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		scans := 0
		s := &fakeStore{keys: 2 * firstLayerWords * keysPerWord, size: 1000, duringScan: func() error { scans++; return nil }}
		set := New(s, 16*firstLayerWords)
		miss := func() {
			for range 3 * minMisses {
				set.Missed(key(-1))
				synctest.Wait()
			}
		}
		if miss(); scans != 1 {
			t.Errorf("%d scans, want 1", scans)
		}
		s.keys, s.size = 10, 10
		miss()
		s.checkFilter(t, set, true)
	})
}

func TestSpaceThatOverflowsBeforeItHasASizeIsScannedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := new(fakeStore)
		set := New(s, 16*firstLayerWords)
		for _, s.keys = range []int{2 * firstLayerWords * keysPerWord, 10} {
			for range minMisses {
				set.Missed(key(-1))
			}
			synctest.Wait()
		}
		s.checkFilter(t, set, true)
	})
}

// Inserts into a sharded collection miss in all its shards equally often, beside rare misses in many other spaces.
func TestEveryShardGetsItsFilter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const shards = 64
		keyIn := func(space int) []byte { return fmt.Appendf(nil, "%010d key", space) }
		set := New(&fakeStore{}, 1<<20)
		for round := range 4 * minMisses {
			set.Missed(keyIn(shards + round))
			for shard := range shards {
				set.Missed(keyIn(shard))
				synctest.Wait() // for a scan, of which only one runs at a time
			}
		}
		for shard := range shards {
			if !set.Absent(keyIn(shard)) {
				t.Errorf("shard %d has no filter", shard)
			}
		}
		if len(set.misses) > maxCountedSpaces {
			t.Errorf("%d spaces are counted", len(set.misses))
		}
	})
}

func TestEarlierSnapshotsDoNotUseAFilter(t *testing.T) {
	t.Parallel()
	s := &fakeStore{keys: 100}
	set := New(s, 1<<20)
	var during Epoch
	s.duringScan = func() error {
		during = set.Epoch()
		return nil
	}
	set.build(Space(key(0)))
	if deleted := key(100); set.AbsentAt(deleted, during) || !set.AbsentAt(deleted, set.Epoch()) {
		t.Error("a snapshot from before the end of the scan must search the store, and a later one must not")
	}
}
