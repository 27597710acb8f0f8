package vectors

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv"
)

func TestRandomRounds(t *testing.T) {
	t.Parallel()
	f, next, random := newFixture(t, search.L2, 10), withCopies(topics(10, 9, 0)), seeded()
	for round := range 60 {
		changes, share, removing := []Change{}, 1<<random.IntN(10), random.IntN(11)
		for _, c := range removals(exactVectors, 1) {
			if random.IntN(share) == 0 {
				if random.IntN(10) >= removing {
					c.Vector = next()
				}
				changes = append(changes, c)
			}
		}
		first, second := writes{}, writes{}
		f.must(errors.Join(f.Merge(f.db, changes, first), f.Merge(f.db, changes, second)))
		if !maps.EqualFunc(first, second, bytes.Equal) {
			t.Fatalf("round %d differs after it was discarded once", round)
		}
		earlier, old, query := *f, f.db.Snapshot(), next()
		earlier.documents = maps.Clone(f.documents)
		_, before := f.search(query, 20, nil)
		if f.merge(changes, exactVectors); round%7 == 0 {
			f.purge()
		}
		f.checkKeys()
		if got, want := f.search(query, 20, nil); !slices.Equal(got, want) {
			t.Fatalf("round %d: got %v, want %v", round, got, want)
		}
		if got, err := f.Nearest(old, earlier.request(query, 20, nil)); err != nil || !slices.Equal(got, before) {
			t.Fatalf("round %d changed an older snapshot: %v", round, err)
		}
		f.must(old.Close())
	}
}

func TestSeveralPagesGrowAndVanish(t *testing.T) {
	t.Parallel()
	const n = 100000
	f, next := newFixture(t, search.L2, 9), topics(9, 500, 0)
	f.merge(next.changes(n, 1), f.RoundSize())
	if s, _ := f.open(f.db); len(s.pages) < 2 {
		t.Fatal("the index has one page")
	}
	if recall := f.recall(next, 10, nil); recall < 0.95 {
		t.Errorf("recall is %.2f", recall)
	}
	f.written = 0
	if f.merge(next.changes(1, 1), 1); f.written > 100<<10 {
		t.Errorf("one change wrote %d bytes", f.written)
	}
	f.merge(removals(n, testsize.Of(5000, 20)), n)
	f.purge()
	f.checkKeys()
	f.merge(removals(n, 1), f.RoundSize())
	if f.purge(); len(f.dump()) > 0 {
		t.Errorf("an empty index has %d keys", len(f.dump()))
	}
}

func TestPurgeLeavesNoTrace(t *testing.T) {
	t.Parallel()
	var states []writes
	for i, key := range []string{"ada", "grace"} {
		f := newFixture(t, search.L2, 20)
		f.merge(append(gaussian(20, 0, 1).changes(100, 1), Change{Key: key, Vector: gaussian(20, float64(i), 3)()}), 200)
		f.merge([]Change{{Key: key}}, 1)
		f.purge()
		states = append(states, f.dump())
	}
	if !maps.EqualFunc(states[0], states[1], bytes.Equal) {
		t.Error("the stored bytes depend on what was removed")
	}
}

// sample returns an index as version 1 stored it, with every kind of record. Its file must never change.
func sample(t testing.TB) *fixture {
	f := newFixture(t, search.L2, 130)
	for _, c := range gaussian(130, 0, 1).changes(5, 1)[:4] {
		f.documents[c.Key] = c.Vector
	}
	text, err := os.ReadFile("testdata/version1.json")
	f.must(err)
	var stored writes
	f.must(json.Unmarshal(text, &stored))
	f.apply(stored)
	return f
}

func TestStoredSample(t *testing.T) {
	t.Parallel()
	f := sample(t)
	f.checkKeys()
	s, err := f.open(f.db)
	f.must(err)
	members, err := s.readLiveMembers(0, s.entry(0), nil)
	f.must(err)
	c, err := s.loadCluster(0)
	f.must(err)
	e := newEstimator(f.width(), false)
	for i, m := range members {
		v := f.rotate(f.documents[string(m.key)])
		if e.distance(v, m.vector(make([]float32, len(v)))) > 0.02 || e.lowerBounds(v, s.centroid(0), &c.codes)[i] > 0.02 {
			t.Errorf("the vector or the code of %s has changed its meaning", m.key)
		}
	}
}

// exercise calls everything that reads records.
func (f *fixture) exercise() error {
	next := gaussian(f.Definition.Dimension, 0, 1)
	_, searched := f.Nearest(f.db, f.request(next(), 3, nil))
	_, purged := f.Purge(f.db, discard{})
	return errors.Join(searched, purged, f.Merge(f.db, next.changes(1, 1), discard{}), f.Keys(f.db, func(string) {}))
}

type discard struct{}

func (discard) Set(_, _ []byte) {}
func (discard) Delete([]byte)   {}

func TestDamageIsReported(t *testing.T) {
	t.Parallel()
	for key, value := range sample(t).dump() {
		flipped := slices.Clone(value)
		flipped[len(value)/2] ^= 1
		for _, damaged := range [][]byte{nil, {}, value[:len(value)/2], flipped} {
			f := sample(t)
			f.apply(writes{key: damaged})
			if err := f.exercise(); !errors.Is(err, kv.ErrCorrupt) {
				t.Errorf("%q with %d bytes: %v", key, len(damaged), err)
			}
		}
	}
}

// FuzzRecords gives damaged content a valid checksum, so that it reaches the decoders. They must not panic.
func FuzzRecords(fuzz *testing.F) {
	for key, value := range sample(fuzz).dump() {
		if content, _, err := unframe(key[1], value); err == nil {
			fuzz.Add(key, content)
			fuzz.Add(key, content[:len(content)-1])
			fuzz.Add(key, bytes.Repeat([]byte{0xff}, len(content)))
			fuzz.Add(key, make([]byte, len(content)))
		}
	}
	fuzz.Fuzz(func(t *testing.T, key string, content []byte) {
		f := sample(t)
		stored, _ := frame(content)
		if key != "" {
			f.apply(writes{key: stored})
		}
		if key == string(f.key(kindPage, 0)) {
			root, _ := frame(stored[len(stored)-checksumBytes:])
			f.apply(writes{string(f.key(kindRoot)): root})
		}
		_ = f.exercise()
	})
}
