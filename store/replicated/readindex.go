package replicated

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Commit names a committed entry of the log.
type Commit struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

const commitBytes = 16

// Encode returns the bytes that DecodeCommit reads.
func (c Commit) Encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, commitBytes), c.Index), c.Term)
}

// DecodeCommit reads an encoded Commit.
func DecodeCommit(data []byte) (Commit, error) {
	if len(data) != commitBytes {
		return Commit{}, fmt.Errorf("commit of %d bytes, want %d", len(data), commitBytes)
	}
	return Commit{binary.BigEndian.Uint64(data), binary.BigEndian.Uint64(data[8:])}, nil
}

// ReadIndex confirms that this machine still leads, for a linearizable read at a follower. The returned commit covers
// everything that was visible in the leader's store at the time of the call.
func (o *Owner) ReadIndex() (Commit, error) {
	if err := o.Confirm(); err != nil {
		return Commit{}, err
	}
	return o.latestCommit()
}

// latestCommit returns the last commit that changed the store, including a batch that is being applied and may already be visible.
// It waits for that batch, so that no follower shows it before the leader does.
func (o *Owner) latestCommit() (Commit, error) {
	latest := *o.replica.state.latest.Load()
	if err := o.replica.Await(o.ctx, latest); err != nil {
		return Commit{}, deposedError{err}
	}
	return latest, nil
}

// Await returns when this machine has applied c, which must come from the Raft leader: from its handle to the store (Owner), or from
// a Grant, through which it commits a follower's batches. Raft announces a commit only with its next message, so Await applies the
// entries itself as soon as the local log has them.
func (r *Replica) Await(ctx context.Context, c Commit) (err error) {
	for r.state.applied.Load() < c.Index {
		if err != nil {
			return err
		}
		err = r.stepTowards(ctx, c)
	}
	return nil
}

// stepTowards applies one entry, or waits until further entries have been stored or applied.
func (r *Replica) stepTowards(ctx context.Context, c Commit) error {
	progress, applying := r.progress.next(), r.state.applyLock
	for {
		select {
		case applying <- struct{}{}:
			advanced := r.applyNext(c)
			if applying.release(); advanced {
				return nil
			}
			applying = nil
		case <-progress:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-r.ctx.Done():
			return r.Err()
		}
	}
}

// applyNext reports false if the log cannot bring the store closer to c. The caller holds the lock of the state machine.
// A log that has the index and term of c equals the leader's up to there, so those entries are committed.
func (r *Replica) applyNext(c Commit) bool {
	next, truncations := r.state.applied.Load()+1, r.truncations.Load()
	if next > c.Index {
		return true
	}
	var entry raft.Log
	if r.Err() != nil || r.entries.GetLog(c.Index, &entry) != nil || entry.Term != c.Term {
		return false
	}
	// A deposed leader can replace entries here that a later one has committed without this machine.
	if next < c.Index && (r.entries.GetLog(next, &entry) != nil || r.truncations.Load() != truncations) {
		return false
	}
	r.state.applyOnce(&entry)
	return true
}

// signal wakes any number of goroutines, and allocates nothing while none waits.
type signal struct{ waiting atomic.Pointer[chan struct{}] }

// next returns a channel that the next broadcast closes.
func (s *signal) next() <-chan struct{} {
	for {
		if waiting := s.waiting.Load(); waiting != nil {
			return *waiting
		}
		fresh := make(chan struct{})
		s.waiting.CompareAndSwap(nil, &fresh)
	}
}

func (s *signal) broadcast() {
	if waiting := s.waiting.Swap(nil); waiting != nil {
		close(*waiting)
	}
}
