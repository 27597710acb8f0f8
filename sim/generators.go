package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// To compress the dependency vector of a log entry, replication sends only its generators: the few entries whose own
// dependencies imply the rest. The receiver rebuilds the vector from those dependencies. smallInboxBytes is a receive buffer
// size that leaves it little room to cache them.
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

// tamperPast is a mutant that forgets the dependencies of a remote entry as soon as a later one has arrived. past is the
// context that is needed to decode the origin's entries after the time at.
func (w *world) tamperPast(s *site, origin clock.Origin, at clock.Time, past codec.Past) codec.Past {
	if w.mutant == "forgotten-dependencies" && origin != s.self && at < (store{s}).Progress().Vector.At(origin) {
		past.Deps = nil
	}
	return past
}
