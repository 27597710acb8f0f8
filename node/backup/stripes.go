package backup

import (
	"bytes"
	"math"
	"math/bits"

	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// stripeLocks serialize the write batches that may touch the same key, so that the backup's log has them in the order in which
// the store applied them. Other batches commute. Keys are hashed to the locks by their prefix.
type stripeLocks [64]waitlock.Mutex

// stripePrefixBytes is the length of a fabric's prefix, so that fabrics seldom wait for each other. Any length is correct.
const stripePrefixBytes = 5

func stripeOf(key []byte) (bit uint64) {
	var sum byte
	for _, b := range key[:min(len(key), stripePrefixBytes)] {
		sum += b
	}
	return 1 << (sum % 64)
}

func stripesOfRange(lower, upper []byte) (mask uint64) {
	if len(lower) >= stripePrefixBytes && bytes.HasPrefix(upper, lower[:stripePrefixBytes]) {
		return stripeOf(lower)
	}
	return math.MaxUint64
}

// forEach visits the locks of a mask in ascending order.
func (l *stripeLocks) forEach(mask uint64, visit func(*waitlock.Mutex)) {
	for ; mask != 0; mask &= mask - 1 {
		visit(&l[bits.TrailingZeros64(mask)])
	}
}
