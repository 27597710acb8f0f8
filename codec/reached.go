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

// AppendCheckpoint encodes c.
func AppendCheckpoint(dst []byte, c *Checkpoint) []byte {
	dst = AppendUvarint(AppendVector(append(dst, checkpointVersion), c.Done), uint64(len(c.Pending)))
	for _, run := range c.Pending {
		dst = AppendUvarint(AppendUvarint(AppendStamp(dst, run.Stamp), uint64(run.First)), uint64(run.Last-run.First))
		dst = AppendUvarint(dst, uint64(run.Failed))
	}
	return dst
}

// DecodeCheckpoint is the inverse of AppendCheckpoint.
func DecodeCheckpoint(data []byte) (Checkpoint, error) {
	dec := NewReader("handled messages", data)
	if dec.Byte() != checkpointVersion {
		dec.FailNewer("unknown version")
	}
	c := Checkpoint{Done: dec.Vector()}
	for n := dec.Count(minRunBytes); n > 0 && dec.Err() == nil; n-- {
		run := MessageRun{Stamp: dec.Stamp(), First: dec.Uvarint32()}
		length, failed := dec.Uvarint32(), dec.Uvarint32()
		if length > ^uint32(0)-run.First || failed > 1<<16-1 {
			dec.Fail("a run of messages is too long")
		}
		run.Last, run.Failed = run.First+length, uint16(failed)
		if k := len(c.Pending); k > 0 && !c.Pending[k-1].before(run.Stamp, run.First) {
			dec.Fail("messages are out of order")
		}
		c.Pending = append(c.Pending, run)
	}
	if err := dec.Done(); err != nil {
		return Checkpoint{}, err
	}
	return c, nil
}

// before reports whether the whole run comes before a message.
func (run *MessageRun) before(s clock.Stamp, index uint32) bool {
	return run.Stamp.Less(s) || run.Stamp == s && run.Last < index
}

// find returns the index of the first run in Pending that does not end before the given message.
func (c *Checkpoint) find(s clock.Stamp, index uint32) int {
	at, _ := slices.BinarySearchFunc(c.Pending, s, func(run MessageRun, s clock.Stamp) int {
		if run.before(s, index) {
			return -1
		}
		return 1
	})
	return at
}

// IsHandled reports whether a message was handled, and if not, how many attempts failed.
func (c *Checkpoint) IsHandled(s clock.Stamp, index uint32) (done bool, failed uint16) {
	if !c.Done.Covers(s) {
		return false, 0
	}
	if i := c.find(s, index); i < len(c.Pending) && c.Pending[i].Stamp == s && c.Pending[i].First <= index {
		return false, c.Pending[i].Failed
	}
	return true, 0
}

// IsBatchHandled reports whether all messages of a batch were handled.
func (c *Checkpoint) IsBatchHandled(s clock.Stamp) bool {
	if !c.Done.Covers(s) {
		return false
	}
	i := c.find(s, 0)
	return i == len(c.Pending) || c.Pending[i].Stamp != s
}
