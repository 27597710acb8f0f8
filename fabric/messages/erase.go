package messages

import (
	"fmt"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/store/kv"
)

// When a person's data must be erased, single messages have to go from the middle of a stream. They are stored in batches: what one
// transaction published to the stream is one key-value record, until compaction or an erasure divides it into several. A message's id
// includes its index in the batch, so the remaining messages must keep their indexes.

// BatchSpace returns the key prefix of the records that ReadBatch decodes.
func (l Log) BatchSpace() []byte { return l.key(byNumber) }

// Erase deletes the messages of record b for which selects returns true, and returns their number. Each run of remaining messages
// becomes a record of its own.
//
// Locations compare checksums of their streams, which must agree even while only some have erased the messages. So the first
// division of a batch leaves a tombstone with the original hash, which the checksums use instead.
func (c *Compaction) Erase(b *Batch, selects func(*codec.Message) bool) (int, error) {
	var list []codec.Message
	var erased []int
	r, m := codec.ReadMessages(b.Data), codec.Message{}
	for r.Next(&m) {
		if selects(&m) {
			erased = append(erased, len(list))
		}
		list = append(list, m)
	}
	if r.Err() != nil {
		return 0, fmt.Errorf("batch %d: %w: %w", b.Number, kv.ErrCorrupt, r.Err())
	}
	if len(erased) == 0 {
		return 0, nil
	}
	if c.delete(c.Log.keyOf(b)); !b.divided {
		tombstone := c.Log.PutTombstone(Tombstone{b.Stamp, HashOf(b.Data)})
		c.set(tombstone.Key, tombstone.Value)
	}
	if len(erased) == len(list) {
		return len(erased), c.leaveEmpty(b)
	}
	from := 0
	for _, to := range append(erased, len(list)) {
		if from < to {
			c.put(b, r.Producer.Name, uint32(from), list[from:to])
		}
		from = to + 1
	}
	return len(erased), nil
}

// leaveEmpty replaces a record by one without messages, so that a reader can still resume after the id of an erased message. It
// leaves no record in the part of the stream that is already expired or compacted, because nothing would delete it.
func (c *Compaction) leaveEmpty(b *Batch) error {
	head, err := c.Log.Head(c.Reader)
	if at := head.Compacted; b.Number < max(at.Number, head.First) || b.Number == at.Number && b.First < at.Index {
		c.markShrunk(b.Number, b.Stamp)
	} else {
		c.put(b, "", 0, nil)
	}
	return err
}
