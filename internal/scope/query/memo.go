package query

import (
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

// Memo is what a machine remembers of the queries of one fabric. Forgetting it costs only time.
type Memo struct {
	Moves Moves
	// routed has hashes of query texts that have ended with ErrNeedsRouting.
	routed [256]atomic.Uint64
}

// MaySkipRouting reports whether a query is worth trying with Union.LocalShards.
func (m *Memo) MaySkipRouting(text string) bool {
	sum := xxhash.Sum64String(text)
	return m.routed[uint8(sum)].Load() != sum
}

// NoteRouted records that it is not.
func (m *Memo) NoteRouted(text string) {
	sum := xxhash.Sum64String(text)
	m.routed[uint8(sum)].Store(sum)
}
