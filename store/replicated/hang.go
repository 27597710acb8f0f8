package replicated

import (
	"errors"
	"time"
)

// applyTimePerMiB extends the stall timeout for a large batch, which is sorted and synced without a sign of progress.
const applyTimePerMiB = time.Second

var errDiskStalled = errors.New("the disk of the log or of the store is stalled")

// storeWrite describes the batch that the state machine is applying.
type storeWrite struct {
	began time.Duration // monotonic
	bytes int
}

// IsDiskStalled reports whether a write of the log or of the store has made no progress for too long.
func (r *Replica) IsDiskStalled() bool {
	now := r.cfg.Clock.Monotonic()
	if since := r.writingSince.Load(); since != nil && now-*since >= callTimeout {
		return true
	}
	// A write stall may last longer, but its flushes and compactions keep writing.
	w := r.state.currentWrite.Load()
	return w != nil && min(now-w.began, r.cfg.Store.SinceDiskWrite()) >= callTimeout+time.Duration(w.bytes>>20)*applyTimePerMiB
}

// sendUnlessStalled calls send unless the disk of the log or the store is stalled. The silence makes the other machines elect a
// leader that can write.
func (r *Replica) sendUnlessStalled(send func() error) error {
	if r.IsDiskStalled() {
		return errDiskStalled
	}
	return send()
}
