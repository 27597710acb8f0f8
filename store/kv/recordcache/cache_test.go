package recordcache

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
)

// model pairs a cached Store with a map of the true contents. Its readers and writers are lists of steps, which the test interleaves at random.
type model struct {
	Store
	t     *testing.T
	rng   *rand.Rand
	state map[string][]byte
}

func (m *model) randomKey() []byte { return []byte{byte(m.rng.IntN(12))} }

func (m *model) writerSteps() []func() {
	batch := make([]kv.Operation, 1+m.rng.IntN(3))
	for i := range batch {
		switch m.rng.IntN(12) {
		case 0:
			batch[i] = kv.Operation{Kind: kv.OpDeleteRange, Key: m.randomKey(), Value: m.randomKey()}
		case 1:
			batch[i] = kv.Operation{Kind: kv.OpDelete, Key: m.randomKey()}
		default:
			batch[i] = kv.Operation{Key: m.randomKey(), Value: bytes.Repeat(m.randomKey(), m.rng.IntN(110))}
		}
	}
	var write Version
	return []func(){func() { write = m.BeginWrite(slices.Values(batch)) }, func() { m.apply(batch) }, func() { m.EndWrite(write) }}
}

func (m *model) apply(batch []kv.Operation) {
	m.state = maps.Clone(m.state)
	for _, op := range batch {
		switch op.Kind {
		case kv.OpSet:
			m.state[string(op.Key)] = op.Value
		case kv.OpDelete:
			delete(m.state, string(op.Key))
		case kv.OpDeleteRange:
			maps.DeleteFunc(m.state, func(key string, _ []byte) bool { return key >= string(op.Key) && key < string(op.Value) })
		}
	}
}

func (m *model) readerSteps() []func() {
	var version Version
	var snapshot map[string][]byte
	read := func() {
		key := m.randomKey()
		want, exists := snapshot[string(key)]
		got, found, _ := m.Get(key, version, func() ([]byte, bool, error) { return bytes.Clone(want), exists, nil })
		if found != exists || !bytes.Equal(got, want) {
			m.t.Fatalf("key %x is %x, %v; the snapshot has %x, %v", key, got, found, want, exists)
		}
		clear(got) // the caller owns it
	}
	return append([]func(){func() { version = m.Version() }, func() { snapshot = m.state }}, slices.Repeat([]func(){read}, 10)...)
}

func TestInterleavedReadersSeeTheirSnapshots(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{2 << 10, 4 << 20} {
		cache, rng := New(size, kvtest.AllKeys{}), rand.New(rand.NewPCG(1, 2))
		stores := []*model{{cache.NewStore(), t, rng, map[string][]byte{}}, {cache.NewStore(), t, rng, map[string][]byte{}}}
		var actors [5][]func()
		for range 60_000 {
			switch i, m := rng.IntN(len(actors)), stores[rng.IntN(2)]; {
			case len(actors[i]) > 0:
				actors[i][0]()
				actors[i] = actors[i][1:]
			case rng.IntN(2) == 0:
				actors[i] = m.writerSteps()
			default:
				actors[i] = m.readerSteps()
			}
		}
		if m := cache.Metrics(); m.Hits < 1000 {
			t.Errorf("the cache of %d bytes was hardly used: %+v", size, m)
		}
	}
}

// read looks up key, loading value on a miss, and reports whether the cache had it.
func read(s Store, key, value string) (hit bool) {
	hit = true
	_, _, _ = s.Get([]byte(key), s.Version(), func() ([]byte, bool, error) {
		hit = false
		return []byte(value), true, nil
	})
	return hit
}

func write(s Store, op kv.Operation) { s.EndWrite(s.BeginWrite(slices.Values([]kv.Operation{op}))) }

func TestFullCacheKeepsItsSizeAndAdmitsHotKeys(t *testing.T) {
	t.Parallel()
	const size, rounds = 64 << 10, 10_000
	cache := New(size, kvtest.AllKeys{})
	s, hits := cache.NewStore(), 0
	for i := range rounds {
		read(s, fmt.Sprint(i), "cold")
		if read(s, fmt.Sprint("hot", i/1000), "hot") {
			hits++
		}
		if m := cache.Metrics(); m.Bytes > size {
			t.Fatalf("over the budget: %+v", m)
		}
	}
	if hits < rounds*9/10 {
		t.Errorf("%d of %d reads of hot keys were hits", hits, rounds)
	}
}

// A value that is deleted or overwritten, or whose store is closed, is wiped from the cache's memory.
func TestRemovedValueIsWipedFromMemory(t *testing.T) {
	t.Parallel()
	key := []byte("key")
	for name, remove := range map[string]func(Store){
		"delete":        func(s Store) { write(s, kv.Operation{Kind: kv.OpDelete, Key: key}) },
		"range":         func(s Store) { write(s, kv.Operation{Kind: kv.OpDeleteRange, Key: key, Value: []byte("l")}) },
		"shorter value": func(s Store) { write(s, kv.Operation{Key: key}) },
		"longer value":  func(s Store) { write(s, kv.Operation{Key: key, Value: make([]byte, 100)}) },
		"close":         Store.Close,
	} {
		cache := New(64<<10, kvtest.AllKeys{})
		s := cache.NewStore()
		read(s, "key", "secret")
		segment := cache.shards[0].segments[0]
		if remove(s); bytes.Contains(segment, []byte("secret")) {
			t.Errorf("%s: the value is still in memory", name)
		}
	}
}

func TestWriteWithoutLookupIsNotCached(t *testing.T) {
	t.Parallel()
	cache := New(64<<10, kvtest.AllKeys{})
	write(cache.NewStore(), kv.Operation{Key: []byte("key"), Value: []byte("value")})
	if m := cache.Metrics(); m.Bytes != 0 {
		t.Errorf("after a write: %+v", m)
	}
}

func TestAbsenceIsCachedFromTheSecondLookup(t *testing.T) {
	t.Parallel()
	s, loads := New(64<<10, kvtest.AllKeys{}).NewStore(), 0
	for range 5 {
		_, _, _ = s.Get([]byte("key"), s.Version(), func() ([]byte, bool, error) {
			loads++
			return nil, false, nil
		})
	}
	if loads != 2 {
		t.Errorf("the store was read %d times", loads)
	}
}

func TestKeysWithEqualHashes(t *testing.T) {
	t.Parallel()
	s := &New(64<<10, kvtest.AllKeys{}).shards[0]
	s.offer(hashedKey{1, 1, []byte("a")}, []byte("value"), true, 0)
	for _, k := range []hashedKey{{1, 1, []byte("b")}, {1, 2, []byte("a")}} {
		if _, found := s.get(k, 0); found {
			t.Errorf("%v has the value of another key", k)
		}
	}
}

func TestSnapshotMissesAWriteRightAfterItsOpening(t *testing.T) {
	t.Parallel()
	s := New(64<<10, kvtest.AllKeys{}).NewStore()
	read(s, "key", "old")
	version := s.Snapshot(func() { write(s, kv.Operation{Key: []byte("key"), Value: []byte("new")}) })
	got, _, _ := s.Get([]byte("key"), version, func() ([]byte, bool, error) { return []byte("old"), true, nil })
	if string(got) != "old" {
		t.Errorf("the snapshot reads %q", got)
	}
}
