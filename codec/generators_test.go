package codec_test

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// history holds the log entries of many origins (replica ids) in causal order. The tests use it to check compact batches, which
// encode an entry's dependency vector as generators: a few entries whose own dependencies imply the rest.
type history struct {
	entries []codec.Entry
	pasts   []codec.Past // for each entry, the Past of its predecessor in the same log
	deps    map[clock.Row]clock.Vector
}

func (h *history) depsOf(entry clock.Row) (clock.Vector, bool) {
	deps, ok := h.deps[entry]
	return deps, ok
}

// newHistory generates commits of random origins. Each depends on some recent entries and on their dependencies. Origin 1
// leaves the fabric half-way, and is dropped from the dependencies of later entries.
func newHistory(seed uint64, origins, entries int) *history {
	rng := rand.New(rand.NewPCG(seed, 1))
	h := &history{deps: map[clock.Row]clock.Vector{}}
	last := make([]codec.Entry, origins+1)
	for n := range entries {
		o := clock.Origin(1 + rng.IntN(origins))
		closed := n > entries/2
		if closed && o == 1 {
			continue
		}
		before := last[o]
		e := codec.Entry{Stamp: clock.Stamp{Time: clock.TimeOf(int64(1e9 + n)), Origin: o}, Prev: before.Stamp.Time, Deps: before.Deps, System: clock.TimeOf(int64(n / 50)), Body: []byte{byte(n)}}
		for range min(rng.IntN(8), len(h.entries)) {
			heard := h.entries[len(h.entries)-1-rng.IntN(min(len(h.entries), 20))]
			e.Deps = e.Deps.Max(heard.Deps.With(heard.Stamp.Origin, heard.Stamp.Time))
		}
		if e.Deps = e.Deps.Without(o); closed {
			e.Deps = e.Deps.Without(1)
		}
		e.Chain = codec.ChainNext(before.Chain, e.Stamp.Time, codec.BodyHash(e.Body))
		h.entries, h.pasts, last[o] = append(h.entries, e), append(h.pasts, before.Past()), e
		h.deps[clock.Row{Origin: o, Time: e.Stamp.Time}] = e.Deps
	}
	return h
}

func (h *history) compact(i int, depsOf codec.DepsLookup) []byte {
	e := h.entries[i]
	return codec.CompactBatch(&codec.Batch{Origin: e.Stamp.Origin, After: e.Prev, Entries: []codec.Entry{e}}, h.pasts[i], depsOf)
}

// expandBatch decodes a batch and expands its generators to full dependencies, as a receiver does.
func expandBatch(data []byte, past codec.Past, depsOf codec.DepsLookup) ([]codec.Entry, error) {
	b, err := codec.SplitBatch(data)
	for i := 0; err == nil && i < len(b.Entries); i++ {
		e := &b.Entries[i]
		if err = b.Coded[i].Decode(e, past); err == nil && b.Coded[i].Generators() {
			if !codec.Expand(past.Deps, e.Deps, depsOf) {
				err = errUnknownGenerator
			}
		}
		past = e.Past()
	}
	return b.Entries, err
}

var errUnknownGenerator = errors.New("a generator is not known")

func noKnownEntries(clock.Row) (clock.Vector, bool) { return nil, false }

func TestGeneratorsGiveTheDependenciesExactly(t *testing.T) {
	t.Parallel()
	for seed := range uint64(5) {
		h := newHistory(seed, 100, 1000)
		compact, whole := 0, 0
		for i, want := range h.entries {
			data := h.compact(i, h.depsOf)
			got, err := expandBatch(data, h.pasts[i], h.depsOf)
			if err != nil || !got[0].Deps.Equal(want.Deps) || got[0].System != want.System || got[0].Chain != want.Chain {
				t.Fatalf("seed %d: entry %+v was decoded as %+v, %v", seed, want, got, err)
			}
			if i > len(h.entries)/2 {
				compact, whole = compact+len(data), whole+len(h.compact(i, noKnownEntries))
			}
		}
		if 2*compact > whole {
			t.Errorf("seed %d: %d bytes with generators, %d without; want less than half", seed, compact, whole)
		}
	}
}

// A receiver that does not know a generator fails instead of guessing the dependencies.
func TestUnknownGeneratorFailsExpansion(t *testing.T) {
	t.Parallel()
	h, refused := newHistory(1, 30, 300), 0
	for i, want := range h.entries {
		if b, err := codec.DecodeBatch(h.compact(i, noKnownEntries), h.pasts[i]); err != nil || !b.Entries[0].Deps.Equal(want.Deps) {
			t.Fatalf("a sender that knows no generators wrote %+v as %+v, %v", want, b, err)
		}
		data := h.compact(i, h.depsOf)
		got, err := expandBatch(data, h.pasts[i], noKnownEntries)
		if err == nil && !got[0].Deps.Equal(want.Deps) {
			t.Fatalf("a receiver that knows no generators read %+v as %+v", want, got)
		}
		if _, plain := codec.DecodeBatch(data, h.pasts[i]); errors.Is(err, errUnknownGenerator) != errors.Is(plain, codec.ErrMalformed) {
			t.Fatalf("entry %d: Expand says %v, DecodeBatch %v", i, err, plain)
		}
		if err != nil {
			refused++
		}
	}
	if refused == 0 {
		t.Error("no entry named generators")
	}
}

// If a generator has dependencies that the entry lacks, which no valid history allows, the entry is sent with its full vector and arrives unchanged.
func TestInconsistentGeneratorKeepsDependenciesExact(t *testing.T) {
	t.Parallel()
	h := newHistory(2, 30, 300)
	more := func(entry clock.Row) (clock.Vector, bool) { return h.deps[entry].With(2, clock.MaxTime), true }
	for i, want := range h.entries {
		if got, err := expandBatch(h.compact(i, more), h.pasts[i], more); err != nil || !got[0].Deps.Equal(want.Deps) {
			t.Fatalf("entry %+v was decoded as %+v, %v", want, got, err)
		}
	}
}

func FuzzCompactBatch(f *testing.F) {
	h := newHistory(3, 10, 60)
	last := len(h.entries) - 1
	for i := last - 5; i <= last; i++ {
		f.Add(h.compact(i, h.depsOf))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := expandBatch(data, h.pasts[last], h.depsOf)
		if err != nil {
			return
		}
		b := codec.Batch{Origin: entries[0].Stamp.Origin, After: entries[0].Prev, Entries: entries}
		again, err := expandBatch(codec.CompactBatch(&b, h.pasts[last], h.depsOf), h.pasts[last], h.depsOf)
		for i := range entries {
			if err != nil || !again[i].Deps.Equal(entries[i].Deps) {
				t.Fatalf("%+v came back as %+v, %v", entries, again, err)
			}
		}
	})
}
