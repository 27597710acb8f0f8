package dispatch

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const readHintLifetime = 250 * time.Millisecond

// readHints remembers the collections that a follower's replica cannot serve, such as strong ones. Finding that out takes a round trip to
// the owner, which a hint saves. A wrong hint only costs a hop, because the receiver checks and routes the request from the start.
type readHints struct {
	clock env.Clock
	seed  maphash.Seed
	slots [256]atomic.Pointer[readHint] // by hash
}

// readHintKey has the credential because the tenant is not known before authentication.
type readHintKey struct{ authorization, tenant, fabric, collection string }

type readHint struct {
	hash    uint64
	machine string
	expires time.Duration
}

func newReadHints(clock env.Clock) *readHints {
	return &readHints{clock: clock, seed: maphash.MakeSeed()}
}

func (h *readHints) put(key readHintKey, machine string) {
	hash := maphash.Comparable(h.seed, key)
	h.slots[uint8(hash)].Store(&readHint{hash, machine, h.clock.Monotonic() + readHintLifetime})
}

func (h *readHints) get(key readHintKey) (machine string, ok bool) {
	hash := maphash.Comparable(h.seed, key)
	hint := h.slots[uint8(hash)].Load()
	if hint == nil || hint.hash != hash || h.clock.Monotonic() >= hint.expires {
		return "", false
	}
	return hint.machine, true
}
