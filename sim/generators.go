package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// This file has two deliberate bugs (mutants), which tests enable through world.mutant to check that the simulator detects them.
//
// Both are in the compression of causal dependencies. Each replica (origin) has a log, and each entry has a version vector of the entries
// that it depends on. If C depends on A and B, and B depends on A, the sender need only name B, a "generator" of C's vector.
// The receiver rebuilds the rest from the dependencies of B.

// smallInboxBytes is a size of the receive buffer that leaves the receiver little room to cache dependencies.
const smallInboxBytes = 1000

// tamperGenerators injects a bug: it names only the newest entry as a generator, as if that entry depended on all earlier ones.
func (w *world) tamperGenerators(s *site, origin clock.Origin, after clock.Time, batch []byte) []byte {
	if w.mutant != "pruned-by-stamp" || origin != s.self {
		return batch
	}
	past, err := s.core.Past(origin, after)
	if err != nil {
		return batch
	}
	b, err := codec.DecodeBatch(batch, past)
	if err != nil || len(b.Entries) > 1 {
		return batch
	}
	return codec.CompactBatch(&b, past, func(entry clock.Row) (clock.Vector, bool) {
		return slices.DeleteFunc(b.Entries[0].Deps.Clone(), func(r clock.Row) bool { return r.Time >= entry.Time }), true
	})
}

// tamperPast injects a bug: the location s forgets the dependencies of a remote entry as soon as a later one has arrived. past holds
// the dependencies of the origin's entry at the time at, which are needed to decode the next entry.
func (w *world) tamperPast(s *site, origin clock.Origin, at clock.Time, past codec.Past) codec.Past {
	if w.mutant == "forgotten-dependencies" && origin != s.self && at < (store{s}).Progress().Vector.At(origin) {
		past.Deps = nil
	}
	return past
}
