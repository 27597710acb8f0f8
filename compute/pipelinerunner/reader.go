package pipelinerunner

import (
	"bytes"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// messageOverheadBytes is the approximate memory of a decoded message, excluding its contents.
const messageOverheadBytes = 128

// batchReader decodes the batches of a pipeline's inputs once for all its partitions at this location, and routes their
// messages to key groups (hash partitions). The partitions run round-robin and read the same batches, so a batch stays cached
// until a whole round passes without a read of it.
type batchReader struct {
	round, lastRound map[batchID]*routedBatch
}

// batchID is the cache key of a batch. It includes the size, which compaction changes, and the number, which installing a snapshot changes.
type batchID struct {
	streamID string
	stamp    clock.Stamp
	first    subscription.ID
	size     int
}

// routedBatch is a decoded batch.
type routedBatch struct {
	messages []*delivery.Message // sorted by key group, and then by index
	inOrder  []delivery.Message  // sorted by index
	starts   []int32             // where each key group begins in messages, and where the last one ends
}

func (b *routedBatch) group(g uint32) []*delivery.Message {
	return b.messages[b.starts[g]:b.starts[g+1]]
}

// nextRound drops the batches that no partition has read since the last call.
func (r *batchReader) nextRound() { r.lastRound, r.round = r.round, nil }

// decode returns the messages of a stored batch.
func (r *batchReader) decode(streamID string, stored *fabric.Batch, groups uint32) (b *routedBatch, err error) {
	id := batchID{streamID, stored.Stamp, subscription.ID{Number: stored.Number, Index: stored.First}, len(stored.Data)}
	if b = r.round[id]; b != nil {
		return b, nil
	}
	if b = r.lastRound[id]; b == nil {
		if b, err = routeBatch(stored, groups); err != nil {
			return nil, err
		}
	}
	if r.round == nil {
		r.round = map[batchID]*routedBatch{}
	}
	r.round[id] = b
	return b, nil
}

// routeBatch decodes a batch, and orders its messages by key group with a counting sort.
func routeBatch(stored *fabric.Batch, groups uint32) (*routedBatch, error) {
	r := codec.ReadMessages(bytes.Clone(stored.Data))
	decoded, groupOf := make([]delivery.Message, 0, r.Unread), make([]uint32, 0, r.Unread)
	starts := make([]int32, groups+1)
	originals := messages.ReadOriginals(r.Producer.Name, r.Unread)
	var m codec.Message
	for index := stored.First; r.Next(&m); index++ {
		decoded = append(decoded, delivery.Message{ID: subscription.ID{Number: stored.Number, Index: index}, Stamp: stored.Stamp, Key: m.Key,
			EventTime: m.EventTime, Due: m.Due, Properties: m.Properties, Payload: m.Payload, JSON: m.JSON,
			Tag: delivery.Tag{Moved: delivery.TagAt(r.Producer.Name, len(decoded)).Moved}, Originals: originals.At(len(decoded))})
		group := uint32(0)
		if groups > 1 {
			group = partition.KeyGroupOf(m.Key, groups)
		}
		groupOf = append(groupOf, group)
		starts[group]++
	}
	for g := range groups {
		starts[g+1] += starts[g]
	}
	b := &routedBatch{messages: make([]*delivery.Message, len(decoded)), inOrder: decoded, starts: starts}
	for i := len(decoded) - 1; i >= 0; i-- {
		starts[groupOf[i]]--
		b.messages[starts[groupOf[i]]] = &decoded[i]
	}
	return b, r.Err()
}
