// Package messages stores the messages of a stream at one location, in order of arrival. The messages that one transaction published form
// a batch. Its stamp, the hybrid logical time of the commit, is the same at every location. Its number is local, because batches arrive
// in different orders.
//
// Messages are deleted by retention, by truncation of the stream, by compaction (which keeps the last message of each key, as in Kafka),
// and by erasure of one person's data.
//
// Keys, after the prefix of the collection:
//
//	+---+------------+-----------------------------------------------------------------+
//	| b | number u64 | time of arrival u64 (Unix ms), stamp, batch (codec/messages.go) |
//	| s | stamp      | number u64                                                      |
//	| d | due u64... | nothing; the key ends with number and index, see Spared         |
//	| h |            | head: progress of retention and compaction                      |
//	| k | ...        | the last message of each key, see Compaction                    |
//	| x | stamp      | hash u64 of a batch that is gone, see Tombstone                 |
//	+---+------------+-----------------------------------------------------------------+
//
// Numbers start at 1, increase by one and are never reused, even when all batches are deleted. Arrival times never decrease from one
// number to the next. A batch is deleted together with its entry under s. Compaction splits a batch into records that can be deleted
// separately; their keys have the index of their first message (u32) after the number.
//
// The package is pure: it reads from a given reader, and returns the writes for the caller to commit.
package messages

import (
	"encoding/binary"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Batch holds the messages that one transaction published to a stream.
type Batch struct {
	Number  uint64 // increases in order of arrival at this location
	First   uint32 // index of the first message in Data; a compacted batch has several records, with gaps between them
	Stamp   clock.Stamp
	At      int64  // when it arrived, Unix milliseconds
	Data    []byte // see codec.ReadMessages; valid during the visit only
	divided bool   // compaction or an erasure has split the batch
}

// End is the index after the last message.
func (b *Batch) End() uint32 {
	r := codec.ReadMessages(b.Data)
	return b.First + uint32(r.Unread)
}

// Divided reports whether the batch was split, by compaction or by the erasure of a person's data, so that more records with
// the same number may follow.
func (b *Batch) Divided() bool { return b.divided }

// Position is the position of a message in a stream at this location.
type Position struct {
	Number uint64
	Index  uint32
}

// Log is the messages of one stream at one location.
type Log struct {
	Keys       layout.Keys
	Collection uint32
}

const (
	byNumber       = 'b'
	byStamp        = 's'
	sparedSpace    = 'd'
	headSpace      = 'h'
	tombstoneSpace = 'x'

	lastMessages = 'k'

	stampOffset = 8 // where the stamp is in a record
	dataOffset  = stampOffset + codec.StampSize
)

func (l Log) key(letter byte) []byte {
	return append(l.Keys.MessageSpace(l.Collection), letter)
}

func (l Log) batchKey(n uint64) []byte { return layout.Long(l.key(byNumber), n) }

// partKey is the key of a record that begins at a message, after compaction or an erasure has split the batch.
func (l Log) partKey(at Position) []byte { return layout.Number(l.batchKey(at.Number), at.Index) }

func (l Log) keyOf(b *Batch) []byte {
	if b.divided {
		return l.partKey(Position{b.Number, b.First})
	}
	return l.batchKey(b.Number)
}

// PendingBatch holds the b and s records of a batch whose place in the commit order is not known yet. SetNumber fills in the blanks later.
type PendingBatch struct{ batch, stamp sequencer.Put }

// NewBatch makes the records of a batch. A zero stamp stands for the stamp of the commit.
func (l Log) NewBatch(stamp clock.Stamp, data []byte) PendingBatch {
	record := append(codec.AppendStamp(make([]byte, stampOffset, dataOffset+len(data)), stamp), data...)
	a := PendingBatch{batch: sequencer.Put{Key: l.batchKey(0), Value: record}}
	a.stamp.Key = l.key(byStamp)
	at := len(a.stamp.Key)
	a.stamp.Key, a.stamp.Value = codec.AppendStamp(a.stamp.Key, stamp), make([]byte, 8)
	if stamp.IsZero() {
		a.batch.Stamps, a.stamp.KeyStamp = []int{stampOffset}, at // the offsets at which the commit writes its stamp
	}
	return a
}

// Puts returns the records of the batch. They share memory with it, so a later call of SetNumber updates them.
func (a PendingBatch) Puts() []sequencer.Put { return []sequencer.Put{a.batch, a.stamp} }

// SetNumber sets the batch's number in the stream and its arrival time.
func (a PendingBatch) SetNumber(n uint64, wallMs int64) {
	binary.BigEndian.PutUint64(a.batch.Key[len(a.batch.Key)-8:], n)
	binary.BigEndian.PutUint64(a.stamp.Value, n)
	binary.BigEndian.PutUint64(a.batch.Value, uint64(wallMs))
}

// Head records the progress of retention, truncation and compaction in a stream.
type Head struct {
	First uint64      // batches before this one are gone, except for spared messages
	Swept clock.Stamp // the truncation with this stamp has deleted all its batches
	Next  uint64      // above the number of every deleted batch; a truncation may remove the last batch and leave earlier ones

	Since        int64    // Compaction.Since; 0 for a stream that is not compacted
	Compacted    Position // all messages before it are compacted
	EmptyHorizon EmptyHorizon
}

// EmptyHorizon determines when compaction may delete empty messages. An empty message marks its key as removed, and must stay while an
// older message could bring the key back. Once all batches numbered below Before are compacted, no message stamped up to Until is left to
// compact or can arrive. The horizon is zero without empty messages.
type EmptyHorizon struct {
	Until  clock.Time
	Before uint64
}

// Head reads the head. It is zero if none is stored yet.
func (l Log) Head(r kv.Reader) (h Head, err error) {
	key := l.key(headSpace)
	data, found, err := r.Get(key)
	if err != nil || !found {
		return h, err
	}
	dec := codec.NewReader("head of a stream", data)
	h.First, h.Swept = dec.Uvarint(), dec.Stamp()
	if h.Next = h.First; dec.Len() > 0 { // the oldest format ends here
		h.Next = dec.Uvarint()
	}
	if dec.Len() > 0 { // the head of a stream without compaction ends here
		h.Since = dec.Varint()
		h.Compacted = Position{dec.Uvarint(), dec.Uint32()}
		h.EmptyHorizon = EmptyHorizon{dec.Time(), dec.Uvarint()}
	}
	return h, dec.Done()
}

// SetHead returns the record of a head.
func (l Log) SetHead(h Head) sequencer.Put {
	data := codec.AppendStamp(codec.AppendUvarint(nil, h.First), h.Swept)
	data = codec.AppendUvarint(data, h.Next)
	if h.Since != 0 {
		data = codec.AppendUvarint(codec.AppendVarint(data, h.Since), h.Compacted.Number)
		data = codec.AppendUint32(data, h.Compacted.Index)
		data = codec.AppendUvarint(codec.AppendTime(data, h.EmptyHorizon.Until), h.EmptyHorizon.Before)
	}
	return sequencer.Put{Key: l.key(headSpace), Value: data}
}

// Deletes returns the deletions of a batch, or of one record of a divided batch. The caller must then delete its other records
// too.
func (l Log) Deletes(b *Batch) []sequencer.Put {
	deletes := []sequencer.Put{{Key: l.keyOf(b)}, {Key: codec.AppendStamp(l.key(byStamp), b.Stamp)}}
	if s, ok := b.AsSpared(); ok {
		deletes = append(deletes, sequencer.Put{Key: l.sparedKey(s)})
	}
	return deletes
}

// Each visits the batches from a number on, in order of arrival, until visit returns false.
func (l Log) Each(r kv.Reader, from uint64, visit func(*Batch) bool) error {
	return l.each(r, l.batchKey(from), visit)
}

func (l Log) each(r kv.Reader, from []byte, visit func(*Batch) bool) error {
	it, err := r.Scan(from, layout.End(l.key(byNumber)))
	if err != nil {
		return err
	}
	for it.Next() {
		b, err := read(it)
		if err != nil {
			_ = it.Close()
			return err
		}
		if !visit(&b) {
			break
		}
	}
	return it.Close()
}

const numberOffset = layout.PrefixLen + 1 + 4 + 1 // in the key of a batch

func read(it kv.Iterator) (Batch, error) { return ReadBatch(it.Key(), it.Value()) }

// ReadBatch decodes a stored record.
func ReadBatch(key, data []byte) (Batch, error) {
	b := Batch{Number: binary.BigEndian.Uint64(key[numberOffset:])}
	if rest := key[numberOffset+8:]; len(rest) == 4 {
		b.First, b.divided = binary.BigEndian.Uint32(rest), true
	}
	if len(data) < dataOffset {
		return b, fmt.Errorf("batch of messages %x has %d bytes: %w", key, len(data), kv.ErrCorrupt)
	}
	var err error
	b.At, b.Data = int64(binary.BigEndian.Uint64(data)), data[dataOffset:]
	b.Stamp, err = codec.DecodeStamp(data[stampOffset:dataOffset])
	return b, err
}

// Tail is where a stream ends.
type Tail struct {
	Next uint64 // number of the batch that comes next
	At   int64  // when the last one arrived, 0 when that is not known any more
}

// Tail finds the end of a stream.
func (l Log) Tail(r kv.Reader) (t Tail, err error) {
	h, err := l.Head(r)
	if err != nil {
		return t, err
	}
	t.Next = max(h.Next, 1)
	it, err := r.Scan(l.batchKey(0), layout.End(l.key(byNumber)))
	if err != nil {
		return t, err
	}
	if it.Last() {
		b, err := read(it)
		if err != nil {
			_ = it.Close()
			return t, err
		}
		t = Tail{max(t.Next, b.Number+1), b.At}
	}
	return t, it.Close()
}

// FirstBatchSince returns the number of the first batch that arrived at or after a time, or the next unused number if there is none.
func (l Log) FirstBatchSince(r kv.Reader, wallMs int64) (uint64, error) {
	t, err := l.Tail(r)
	if err != nil {
		return 0, err
	}
	it, err := r.Scan(l.batchKey(0), layout.End(l.key(byNumber)))
	if err != nil {
		return 0, err
	}
	defer func() { _ = it.Close() }()
	low, high := uint64(1), t.Next
	for low < high {
		middle := low + (high-low)/2
		if !it.SeekGE(l.batchKey(middle)) {
			if it.Err() != nil {
				return 0, it.Err()
			}
			high = middle
			continue
		}
		b, err := read(it)
		if err != nil {
			return 0, err
		}
		if b.At < wallMs {
			low = b.Number + 1
		} else {
			high = middle
		}
	}
	return low, nil
}

// Stamps visits the stamps of the batches from a time on in order, with their numbers, until visit returns false.
func (l Log) Stamps(r kv.Reader, since clock.Time, visit func(stamp clock.Stamp, number uint64) bool) error {
	space := l.key(byStamp)
	it, err := r.Scan(codec.AppendTime(l.key(byStamp), since), layout.End(space))
	if err != nil {
		return err
	}
	for it.Next() {
		key, data := it.Key(), it.Value()
		stamp, err := codec.DecodeStamp(key[len(space):])
		if err == nil && len(data) != 8 {
			err = kv.ErrCorrupt
		}
		if err != nil {
			_ = it.Close()
			return fmt.Errorf("number of a batch %x: %w", key, err)
		}
		if !visit(stamp, binary.BigEndian.Uint64(data)) {
			break
		}
	}
	return it.Close()
}

// NumberOf finds the number of the batch that a transaction published.
func (l Log) NumberOf(r kv.Reader, stamp clock.Stamp) (number uint64, found bool, err error) {
	key := codec.AppendStamp(l.key(byStamp), stamp)
	data, found, err := r.Get(key)
	if err == nil && found && len(data) != 8 {
		return 0, false, fmt.Errorf("number of a batch %x: %w", key, kv.ErrCorrupt)
	}
	if err != nil || !found {
		return 0, false, err
	}
	return binary.BigEndian.Uint64(data), true, nil
}

// LastAtOrBefore finds the last remaining message at or before a position. An erasure can leave a record without messages. Such a record
// counts as one message at Batch.First, because a reader can still resume after that message.
func (l Log) LastAtOrBefore(r kv.Reader, at Position) (stamp clock.Stamp, index uint32, found bool, err error) {
	it, err := r.Scan(l.batchKey(0), append(l.partKey(at), 0))
	if err != nil {
		return stamp, 0, false, err
	}
	defer func() { _ = it.Close() }()
	if !it.Last() {
		return stamp, 0, false, it.Err()
	}
	b, err := read(it)
	if index = max(b.End(), b.First+1) - 1; b.Number == at.Number {
		index = min(index, at.Index)
	}
	return b.Stamp, index, err == nil, err
}
