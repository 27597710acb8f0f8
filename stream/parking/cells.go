package parking

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// A subscription holds only a limited number of messages in memory, and those that wait for a delay or a retry could fill that room.
// So a Lot (as in parking lot) copies them to a key-value table, with a timer for when they are due. Messages that must keep the
// order of their key wait in one queue per key; the others wait alone.
//
// This file encodes the table's key-value pairs, called cells. A message is identified by the timestamp (stamp) of the commit that
// published it, and its index in that commit. A sequence number gives the order of parking, and an entry is scheduling metadata.
// Numbers in keys are big-endian, those in values varints, and times Unix milliseconds.
//
//	h                    version | messages | queues | skipped | sequence | first timer | newest stamp
//	m | stamp | index    the copy of a message
//	t | time | sequence  the entry of a message that waits alone, or of the first one in a queue
//	k | hash of key      of a queue: its timer | its last sequence
//	q | hash | sequence  the entry of a message in a queue
//
//	timer = time | sequence
//	entry = timer | stamp | index | hash of key | failed attempts | since | queued
//
// Only the first message of a queue has a timer, so a retry costs the same however many messages wait behind it.
const (
	headerCell  = 'h'
	copyCells   = 'm' // equals fabric.ParkedCopyCells, by which an erasure of personal data finds the copies
	timerCells  = 't'
	queueCells  = 'k'
	queuedCells = 'q'

	formatVersion = 1
)

// Ref identifies a message at every location.
type Ref struct {
	Stamp clock.Stamp
	Index uint32
}

func (r Ref) cellKey() []byte {
	return binary.BigEndian.AppendUint32(codec.AppendStamp([]byte{copyCells}, r.Stamp), r.Index)
}

// timer orders messages by their time, and then in the order in which they were parked.
type timer struct {
	at       int64
	sequence uint64
}

// never is later than all timers.
const never = math.MaxInt64

func (t timer) cellKey() []byte {
	return binary.BigEndian.AppendUint64(state.AppendTime([]byte{timerCells}, t.at), t.sequence)
}

func (t timer) append(to []byte) []byte {
	return codec.AppendUvarint(codec.AppendVarint(to, t.at), t.sequence)
}

func readTimer(r *codec.Reader) timer { return timer{r.Varint(), r.Uvarint()} }

func earlier(a, b timer) timer {
	if a.at < b.at || a.at == b.at && a.sequence < b.sequence {
		return a
	}
	return b
}

// header holds the counters and scan bounds of a table. skipped counts the messages that expired while parked.
type header struct {
	messages, queues, skipped int64
	sequence                  uint64      // the last sequence number that was given to a message
	first                     timer       // scans begin here, after the tombstones of earlier timers
	newest                    clock.Stamp // no parked message has a higher stamp
}

func (h *header) encode() []byte {
	data := []byte{formatVersion}
	for _, n := range []int64{h.messages, h.queues, h.skipped} {
		data = codec.AppendVarint(data, n)
	}
	return codec.AppendStamp(h.first.append(codec.AppendUvarint(data, h.sequence)), h.newest)
}

// withoutMessages returns the header after all messages were removed.
func (h *header) withoutMessages() header {
	return header{skipped: h.skipped, sequence: h.sequence, first: timer{at: never}}
}

// entry is the scheduling metadata of a parked message.
type entry struct {
	timer
	ref            Ref
	key            uint64 // the hash of the message's key
	failedAttempts uint16
	since          int64 // when it was first parked or due, whichever is later
	queued         bool  // it waits in the queue of its key, not alone
}

func (e *entry) cellKey() []byte {
	if e.queued {
		return queuedCell(e.key, e.sequence)
	}
	return e.timer.cellKey()
}

func (e *entry) encode() []byte {
	data := codec.AppendStamp(e.timer.append(make([]byte, 0, 64)), e.ref.Stamp)
	for _, n := range []uint64{uint64(e.ref.Index), e.key, uint64(e.failedAttempts)} {
		data = codec.AppendUvarint(data, n)
	}
	if data = codec.AppendVarint(data, e.since); e.queued {
		return append(data, 1)
	}
	return append(data, 0)
}

// queue describes the messages of one key.
type queue struct {
	head timer  // timer of the first message
	last uint64 // no message has a higher sequence
}

func (q queue) encode() []byte { return codec.AppendUvarint(q.head.append(nil), q.last) }

func queueCell(key uint64) []byte { return binary.BigEndian.AppendUint64([]byte{queueCells}, key) }

func queuedCell(key, sequence uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{queuedCells}, key), sequence)
}

// View is the committed state of a Lot and its stream. Table holds the parked messages as key-value pairs,
// called cells. The read methods record their first error, which err returns.
type View struct {
	Table       *state.Table // has no uncommitted writes
	Truncated   clock.Stamp  // the stream has lost the messages with lower stamps
	RetentionMs int64        // how long a message is kept after it was first parked or due; 0 for no limit
	Accepts     bool         // further messages may be parked
	// BatchOf returns the batch number, in this location's copy of the stream, of the messages that were committed with a stamp.
	BatchOf func(clock.Stamp) (number uint64, found bool, err error)
	// InGrace reports whether the copy of a message is kept although RetentionMs has passed.
	InGrace func(published clock.Stamp, data []byte, nowMs int64) bool
	// IsErased, if set, reports whether a copy counts as deleted, because its data subject was erased.
	IsErased func(data []byte) (bool, error)

	readErr error
}

func (v *View) err() error { return errors.Join(v.readErr, v.Table.Err()) }

func (v *View) finishDecode(r *codec.Reader) bool {
	if v.readErr == nil {
		v.readErr = r.Done()
	}
	return v.readErr == nil
}

func (v *View) header() (h header) {
	data, found := v.Table.Get([]byte{headerCell})
	if !found {
		return h.withoutMessages()
	}
	r := codec.NewReader("header of parked messages", data)
	if r.Byte() != formatVersion {
		r.FailNewer("unknown version")
	}
	h = header{r.Varint(), r.Varint(), r.Varint(), r.Uvarint(), readTimer(&r), r.Stamp()}
	v.finishDecode(&r)
	return h
}

func (v *View) queue(key uint64) (q queue, found bool) {
	data, found := v.Table.Get(queueCell(key))
	if !found {
		return q, false
	}
	r := codec.NewReader("queue of parked messages", data)
	q = queue{readTimer(&r), r.Uvarint()}
	return q, v.finishDecode(&r)
}

func (v *View) eachTimer(from timer, visit func(entry) bool) {
	v.eachEntry(from.cellKey(), []byte{timerCells + 1}, visit)
}

func (v *View) eachQueued(key, from uint64, visit func(entry) bool) {
	v.eachEntry(queuedCell(key, from), queuedCell(key, math.MaxUint64), visit)
}

func (v *View) eachEntry(from, to []byte, visit func(entry) bool) {
	v.Table.Scan(from, to, func(_, data []byte) bool {
		r := codec.NewReader("parked message", data)
		e := entry{readTimer(&r), Ref{r.Stamp(), r.Uvarint32()}, r.Uvarint(), uint16(r.Uvarint32()), r.Varint(), r.Byte() == 1}
		return v.finishDecode(&r) && visit(e)
	})
}

// ReadCopy returns the copy of a message, or nil if the message is not parked. The source may be nil.
func ReadCopy(source Source, ref Ref) (data []byte, err error) {
	if source == nil {
		return nil, nil
	}
	err = source.ReadParked(func(v *View) error {
		if !ref.Stamp.Less(v.Truncated) {
			data, _ = v.Table.Get(ref.cellKey())
		}
		if data == nil || v.IsErased == nil {
			return v.err()
		}
		erased, err := v.IsErased(data)
		if erased || err != nil {
			data = nil
		}
		return errors.Join(err, v.err())
	})
	return data, err
}

// EachCopy visits the copies of the parked messages, until visit returns false.
func (v *View) EachCopy(visit func(published clock.Stamp, data []byte) bool) error {
	v.Table.Scan([]byte{copyCells}, []byte{copyCells + 1}, func(key, data []byte) bool {
		r := codec.NewReader("key of a parked message", key[1:])
		return visit(r.Stamp(), data)
	})
	return v.err()
}

// Summary describes the parked messages of a subscription or partition.
type Summary struct {
	Messages int64
	Skipped  int64 // messages that expired while they were parked
	Due      int64 // when the first message can be delivered, in Unix milliseconds; valid if there are Messages
}

// Summary counts the parked messages. It reads only the header, except that it must also scan the messages that a truncation of
// the stream has removed, if others remain.
func (v *View) Summary() (Summary, error) {
	h := v.header()
	if h.newest.Less(v.Truncated) {
		h = h.withoutMessages()
	} else if !v.Truncated.IsZero() {
		v.Table.Scan([]byte{copyCells}, Ref{Stamp: v.Truncated}.cellKey(), func(_, _ []byte) bool { h.messages--; return true })
	}
	return Summary{Messages: h.messages, Skipped: h.skipped, Due: h.first.at}, v.err()
}

// CountDelayed counts the parked messages that were published for a time after nowMs, and leaves out those that await a retry. It reads
// at most limit entries.
func (v *View) CountDelayed(nowMs, limit int64) (n int64, _ error) {
	v.eachTimer(timer{at: nowMs + 1}, func(e entry) bool {
		if limit--; limit >= 0 && e.failedAttempts == 0 && !e.queued && !e.ref.Stamp.Less(v.Truncated) {
			n++
		}
		return limit > 0
	})
	return n, v.err()
}
