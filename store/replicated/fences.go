package replicated

import (
	"encoding/binary"
	"errors"
)

// The machines of one location replicate a store with Raft. The leader ("owner" in errors) can let a follower write some of the keys: it
// issues a numbered grant, and sends the follower a Token for it. The follower then works through a store handle, the Delegate.
//
// To revoke the grant, the leader appends a fence record to the log. The Delegate must stop when its machine applies that fence, because
// later entries may come from the keys' next writer. All grants also end with the leader's epoch, its period of leadership.

var (
	errEpochEnded   = errors.New("the owner that made the delegation has ended")
	errFenceUnknown = errors.New("this machine has skipped entries that may have revoked the delegation")
	errTokenUsed    = errors.New("the delegation is already in use")
)

// fenceBytes is the size of the data of a fence: the number of the grant.
const fenceBytes = 8

func encodeFence(grant uint64) []byte { return binary.BigEndian.AppendUint64(nil, grant) }

// fences stops the delegates of one machine when their grants end. The lock of the state machine guards it.
type fences struct {
	// grants holds the grants of this epoch that were used here or revoked, by number. The value is nil after the fence.
	grants      map[uint64]*Delegate
	lastSkipped uint64 // index of the last log entry that was skipped because the store already had its writes
}

func (f *fences) set(grant uint64, d *Delegate) {
	if f.grants == nil {
		f.grants = map[uint64]*Delegate{}
	}
	f.grants[grant] = d
}

// register records d as the user of a token. It fails if the token is from another epoch, is in use, or may have been revoked.
func (f *fences) register(d *Delegate, token Token, epoch uint64) error {
	switch other, known := f.grants[token.Number]; {
	case epoch == 0 || token.Epoch != epoch:
		return errEpochEnded
	case token.LastIndex < f.lastSkipped:
		return errFenceUnknown
	case other != nil:
		return errTokenUsed
	case known:
		return ErrRevoked
	}
	f.set(token.Number, d)
	return nil
}

// apply ends the delegate that a fence revokes. It ignores record data that is not a fence.
func (f *fences) apply(data []byte) {
	if len(data) != fenceBytes {
		return
	}
	grant := binary.BigEndian.Uint64(data)
	if d := f.grants[grant]; d != nil {
		d.end(ErrRevoked)
	}
	f.set(grant, nil)
}

// skipTo ends all delegates, because the skipped entries may include their fences.
func (f *fences) skipTo(index uint64) {
	f.endAll(errFenceUnknown)
	f.lastSkipped = index
}

func (f *fences) endEpoch() {
	f.endAll(errEpochEnded)
	f.grants = nil
}

func (f *fences) endAll(cause error) {
	for _, d := range f.grants {
		if d != nil {
			d.end(cause)
		}
	}
}
