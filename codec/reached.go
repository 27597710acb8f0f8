package codec

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Checkpoint is a consumer's position in a stream, in a form that is valid at every location. A message is identified by the
// hybrid timestamp (stamp) of its batch and its index in that batch. All messages that the version vector Done covers are
// handled, except those in Pending.
//
//	checkpoint = version | vector Done | uvarint runs | runs
//	run     = stamp | uvarint first index | uvarint indexes after it | uvarint failed attempts
type Checkpoint struct {
	Done    clock.Vector
	Pending []MessageRun // in ascending order
}

// MessageRun is a range of consecutive messages of one batch.
type MessageRun struct {
	Stamp       clock.Stamp
	First, Last uint32
	Failed      uint16 // failed attempts of each message
}

const (
	checkpointVersion = 1
	minRunBytes       = StampSize + 3
)

// AppendCheckpoint encodes r.
func AppendCheckpoint(dst []byte, r *Checkpoint) []byte {
	dst = AppendUvarint(AppendVector(append(dst, checkpointVersion), r.Done), uint64(len(r.Pending)))
	for _, l := range r.Pending {
		dst = AppendUvarint(AppendUvarint(AppendStamp(dst, l.Stamp), uint64(l.First)), uint64(l.Last-l.First))
		dst = AppendUvarint(dst, uint64(l.Failed))
	}
	return dst
}

// DecodeCheckpoint is the inverse of AppendCheckpoint.
func DecodeCheckpoint(data []byte) (Checkpoint, error) {
	dec := NewReader("handled messages", data)
	if dec.Byte() != checkpointVersion {
		dec.FailNewer("unknown version")
	}
	r := Checkpoint{Done: dec.Vector()}
	for n := dec.Count(minRunBytes); n > 0 && dec.Err() == nil; n-- {
		l := MessageRun{Stamp: dec.Stamp(), First: dec.Uvarint32()}
		length, failed := dec.Uvarint32(), dec.Uvarint32()
		if length > ^uint32(0)-l.First || failed > 1<<16-1 {
			dec.Fail("a run of messages is too long")
		}
		l.Last, l.Failed = l.First+length, uint16(failed)
		if k := len(r.Pending); k > 0 && !r.Pending[k-1].before(l.Stamp, l.First) {
			dec.Fail("messages are out of order")
		}
		r.Pending = append(r.Pending, l)
	}
	if err := dec.Done(); err != nil {
		return Checkpoint{}, err
	}
	return r, nil
}

// before reports whether the whole run comes before a message.
func (l *MessageRun) before(s clock.Stamp, index uint32) bool {
	return l.Stamp.Less(s) || l.Stamp == s && l.Last < index
}

// find returns the index of the first run in Pending that does not end before the given message.
func (r *Checkpoint) find(s clock.Stamp, index uint32) int {
	at, _ := slices.BinarySearchFunc(r.Pending, s, func(l MessageRun, s clock.Stamp) int {
		if l.before(s, index) {
			return -1
		}
		return 1
	})
	return at
}

// IsHandled reports whether a message was handled, and if not, how many attempts failed.
func (r *Checkpoint) IsHandled(s clock.Stamp, index uint32) (done bool, failed uint16) {
	if !r.Done.Covers(s) {
		return false, 0
	}
	if i := r.find(s, index); i < len(r.Pending) && r.Pending[i].Stamp == s && r.Pending[i].First <= index {
		return false, r.Pending[i].Failed
	}
	return true, 0
}

// IsBatchHandled reports whether all messages of a batch were handled.
func (r *Checkpoint) IsBatchHandled(s clock.Stamp) bool {
	if !r.Done.Covers(s) {
		return false
	}
	i := r.find(s, 0)
	return i == len(r.Pending) || r.Pending[i].Stamp != s
}
