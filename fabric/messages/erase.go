package messages

import (
	"fmt"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/store/kv"
)

// BatchSpace returns the key prefix of the records that ReadBatch decodes. A batch is what one transaction published to a
// stream. It is stored as one record, until compaction or an erasure divides it into several.
func (l Log) BatchSpace() []byte { return l.key(byNumber) }

// Erase deletes the messages of a record for which selects returns true, and returns their number. The others keep their
// indexes. A tombstone stands for the original batch in digests (the checksums that locations compare), so they agree even
// while only some locations have erased the messages.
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
// leaves no record in the part of the stream that is already compacted, because nothing would delete it.
func (c *Compaction) leaveEmpty(b *Batch) error {
	head, err := c.Log.Head(c.Reader)
	if at := head.Compacted; b.Number < at.Number || b.Number == at.Number && b.First < at.Index {
		c.markShrunk(b.Number, b.Stamp)
	} else {
		c.put(b, "", 0, nil)
	}
	return err
}
