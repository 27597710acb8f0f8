package lockqueue

import (
	"bytes"
	"sync"

	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// lossesBeforeHold is how many attempts a transaction loses before entries of other locations wait for it. Logs are applied in order,
// so a waiting entry delays all that follow it, which a chance conflict is not worth.
const lossesBeforeHold = 2

// Hold extends a lock to the entries of other locations, for one attempt.
type Hold struct {
	reads  []sequencer.Scanned
	lostOn []byte // Loss.Key
	once   sync.Once
	ended  chan struct{}
}

// Covers reports whether a key is locked.
func (h *Hold) Covers(key []byte) bool { return covers(h.reads, key) }

// LostIn reports whether the previous attempt lost to the write of a key with this prefix.
func (h *Hold) LostIn(prefix []byte) bool { return bytes.HasPrefix(h.lostOn, prefix) }

// Released returns a channel that is closed when the hold ends.
func (h *Hold) Released() <-chan struct{} { return h.ended }

// IsReleased reports whether the hold has ended.
func (h *Hold) IsReleased() bool {
	select {
	case <-h.ended:
		return true
	default:
		return false
	}
}

// Release ends the hold, but not its lock. It is idempotent.
func (h *Hold) Release() { h.once.Do(func() { close(h.ended) }) }

// ReleaseHold lets the entries of other locations pass for the rest of the attempt. A transaction calls it before it waits for such
// an entry itself. The lock may be nil.
func (l *Lock) ReleaseHold() {
	if l == nil {
		return
	}
	if h := l.hold.Swap(nil); h != nil {
		h.Release()
	}
}

// HasHold reports whether the current attempt was given a hold.
func (l *Lock) HasHold() bool { return l.hold.Load() != nil }

// Holds returns the holds of the locks that are older than age, or of all locks for age 0.
func (q *Queue) Holds(age uint64) (holds []*Hold) {
	for _, l := range q.grantedBefore(age) {
		if h := l.hold.Load(); h != nil && !h.IsReleased() {
			holds = append(holds, h)
		}
	}
	return holds
}
