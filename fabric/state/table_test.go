package state

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// modelTest applies random operations to a table and to a map, its model. A cell is one key-value entry, and a step is the work between two commits.
type modelTest struct {
	*rand.Rand
	table            *Table
	store            Memory
	model, committed map[string]string
	ranges           int    // the number of committed range deletions
	mutant           string // a deliberately injected bug, or empty
}

func (r *modelTest) randomKey() []byte { return fmt.Appendf(nil, "%03d", r.IntN(500)) }

func (r *modelTest) randomBounds() (from, to []byte) {
	if r.IntN(5) > 0 {
		from = r.randomKey()
	}
	if r.IntN(5) > 0 {
		to = r.randomKey()
	}
	return from, to
}

func (r *modelTest) keysIn(from, to []byte) []string {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(r.model)), func(k string) bool { return k < string(from) || !below([]byte(k), to) })
	slices.Sort(keys)
	return keys
}

func (r *modelTest) write() {
	key, value := r.randomKey(), strings.Repeat(string(r.randomKey()), r.IntN(4))
	_, stored := r.committed[string(key)]
	r.model[string(key)] = value
	switch n := r.IntN(5); {
	case n == 0:
		r.table.Delete(key)
		delete(r.model, string(key))
	case n == 1 && !stored:
		r.table.Insert(key, []byte(value))
	default:
		r.table.Put(key, []byte(value))
	}
}

// scan deletes random cells while it scans.
func (r *modelTest) scan() (err error) {
	from, to := r.randomBounds()
	want, scan := r.keysIn(from, to), r.table.Scan
	if r.IntN(2) == 0 {
		slices.Reverse(want)
		scan = r.table.ScanReverse
	}
	scan(from, to, func(key, value []byte) bool {
		if len(want) == 0 || want[0] != string(key) || r.model[want[0]] != string(value) {
			err = fmt.Errorf("scanned %s=%s before %v", key, value, want)
			return false
		}
		if want = want[1:]; r.IntN(20) == 0 {
			deleted := r.randomKey()
			r.table.DeleteRange(deleted, PrefixEnd(deleted))
			delete(r.model, string(deleted))
			want = slices.DeleteFunc(want, func(k string) bool { return k == string(deleted) })
		}
		return true
	})
	if err == nil && len(want) > 0 {
		return fmt.Errorf("the scan missed %v", want)
	}
	return err
}

func (r *modelTest) endStep() {
	switch r.IntN(6) {
	case 0:
		if r.mutant == "cache kept after a failed commit" {
			size := r.table.storedBytes
			r.table.Committed()
			r.table.storedBytes = size
		} else {
			r.table.Discard()
		}
		r.model = maps.Clone(r.committed)
	case 1: // the next step continues with the dirty cells
		if dirty := r.table.dirtyEntries(); r.mutant == "a dirty cell evicted" && len(dirty) > 0 {
			delete(r.table.entries, dirty[0].key)
		}
	default:
		changes := r.table.Changes()
		r.ranges += len(changes.Ranges)
		r.store.Apply(changes)
		r.table.Committed()
		r.committed = maps.Clone(r.model)
	}
	r.table.Begin(&r.store)
}

func (r *modelTest) operate() error {
	switch r.IntN(10) {
	case 0:
		from, to := r.randomBounds()
		r.table.DeleteRange(from, to)
		for _, key := range r.keysIn(from, to) {
			delete(r.model, key)
		}
	case 1, 2:
		r.endStep()
	case 3, 4:
		return r.scan()
	case 5, 6:
		r.table.Prefetch([][]byte{r.randomKey(), r.randomKey(), []byte("000"), []byte("000")})
		for range 100 {
			key := r.randomKey()
			want, exists := r.model[string(key)]
			if got, found := r.table.Get(key); found != exists || string(got) != want {
				return fmt.Errorf("%s is %q, want %q", key, got, want)
			}
		}
	default:
		for range r.IntN(300) {
			r.write()
		}
	}
	return nil
}

func compareWithMap(cache *Cache, mutant string) error {
	r := &modelTest{Rand: rand.New(rand.NewPCG(1, uint64(cache.limit))), table: NewTable(cache, 0), model: map[string]string{}, committed: map[string]string{}, mutant: mutant}
	r.table.Begin(&r.store)
	for range 1500 {
		if err := r.operate(); err != nil {
			return err
		}
		size := 0
		for key, value := range r.model {
			size += len(key) + len(value)
		}
		if r.table.Bytes() != int64(size) {
			return fmt.Errorf("the size is %d, want %d", r.table.Bytes(), size)
		}
	}
	if r.ranges == 0 {
		return errors.New("no range was committed")
	}
	return nil
}

func TestTableAgreesWithAMap(t *testing.T) {
	t.Parallel()
	for _, limit := range []int64{1, 8 << 10, DefaultCacheBytes} {
		cache, results := NewCache(limit), make(chan error)
		for range 2 { // the tables have the same keys
			go func() { results <- compareWithMap(cache, "") }()
		}
		if err := errors.Join(<-results, <-results); err != nil {
			t.Errorf("cache of %d bytes: %v", limit, err)
		}
		if cache.used > limit+limit/4+100 || limit == 1 && len(cache.index) > 1 {
			t.Errorf("a cache of %d bytes holds %d cells in %d bytes", limit, len(cache.index), cache.used)
		}
	}
}

func TestMutantsOfTheTableFail(t *testing.T) {
	t.Parallel()
	for _, mutant := range []string{"a dirty cell evicted", "cache kept after a failed commit"} {
		if compareWithMap(NewCache(DefaultCacheBytes), mutant) == nil {
			t.Errorf("undetected bug: %s", mutant)
		}
	}
}

// spyStore records the point reads of a store, and can make them fail.
type spyStore struct {
	Memory
	reads []string
	err   error
}

func (s *spyStore) Get(key []byte) ([]byte, bool, error) {
	s.reads = append(s.reads, string(key))
	value, found, _ := s.Memory.Get(key)
	return value, found, s.err
}

func TestMissesAreReadOnceAndInOrder(t *testing.T) {
	t.Parallel()
	store, table := &spyStore{}, NewTable(NewCache(DefaultCacheBytes), 0)
	for range 2 {
		table.Begin(store)
		table.Prefetch([][]byte{[]byte("c"), []byte("a"), []byte("b"), []byte("a")})
		table.Put([]byte("a"), nil)
		store.Apply(table.Changes())
		table.Committed()
	}
	if got := strings.Join(store.reads, ""); got != "abc" {
		t.Errorf("read %q", got)
	}
}

func TestFailedReadIsReportedUntilDiscard(t *testing.T) {
	t.Parallel()
	store, table := &spyStore{err: errors.New("disk")}, NewTable(NewCache(DefaultCacheBytes), 2)
	store.Apply(Changes{Cells: []Cell{{[]byte("a"), []byte("1")}}})
	table.Begin(store)
	table.Get([]byte("a"))
	store.err = nil
	if table.Begin(store); table.Err() == nil {
		t.Fatal("the error is forgotten")
	}
	table.Discard()
	if got, _ := table.Get([]byte("a")); string(got) != "1" || table.Err() != nil {
		t.Errorf("got %q, %v", got, table.Err())
	}
}

func TestCellThatOutgrowsTheCacheIsNotReadStale(t *testing.T) {
	t.Parallel()
	store, table := &Memory{}, NewTable(NewCache(DefaultCacheBytes), 0)
	table.Begin(store)
	for _, size := range []int{1, StepBytes, 2} {
		if table.Put([]byte("a"), make([]byte, size)); table.Full() != (size == StepBytes) {
			t.Errorf("%d bytes: full is %t", size, table.Full())
		}
		store.Apply(table.Changes())
		table.Committed()
		if got, _ := table.Get([]byte("a")); len(got) != size {
			t.Errorf("got %d bytes, want %d", len(got), size)
		}
	}
}
