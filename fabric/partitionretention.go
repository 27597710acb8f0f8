package fabric

import (
	"errors"
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// Retention deletes the old messages of a stream. This file tells it which of them a global subscription, a consumer group that spans
// locations, has yet to handle, and counts those that are deleted anyway. PartitionsCollection describes the records that it reads.

// globalSubscription is what retention knows of one global subscription.
type globalSubscription struct {
	id          string
	start       Checkpoint
	partitions  int                   // 0 for one partition per publishing location (origin)
	checkpoints map[string]Checkpoint // by partition name
	skipped     uint64                // messages that this location has deleted before they were handled
	missed      bool                  // the round has raised skipped
	byKey       bool                  // the key of a message selects its partition; a pipeline may divide its input in another way
}

// skippedKey returns the key of the local count of messages that a global subscription has missed. The zero byte sets it apart
// from the names of reader positions, which share the prefix.
func skippedKey(c *Core, stream *schema.Collection, id string) []byte {
	return append(positionsPrefix(c.keys, layout.StateSkipped, stream.Identity()), "\x00"+id...)
}

func readSkippedCount(r kv.Reader, key []byte) (uint64, error) {
	data, found, err := r.Get(key)
	if err != nil || !found {
		return 0, err
	}
	dec := codec.NewReader("skipped messages", data)
	return dec.Uvarint(), dec.Done()
}

// Skipped returns how many messages this location has deleted before a global subscription had handled them. A lagging subscription
// delays deletion only up to twice the stream's retention.
func (v *View) Skipped(stream *Collection, id string) (uint64, error) {
	return readSkippedCount(v.reader, skippedKey(v.core, stream, id))
}

// needsBatch reports whether some partition may still need a batch.
func (s *globalSubscription) needsBatch(stamp clock.Stamp) bool {
	if s.partitions == 0 {
		r, ok := s.checkpoints[OriginPartition(stamp.Origin)]
		if !ok {
			r = s.start
		}
		return !r.IsBatchHandled(stamp)
	}
	if len(s.checkpoints) < s.partitions && !s.start.IsBatchHandled(stamp) {
		return true
	}
	for _, r := range s.checkpoints {
		if !r.IsBatchHandled(stamp) {
			return true
		}
	}
	return false
}

// globalSubscriptions reads the global subscriptions of a stream. The caller holds the sequencer's lock.
func (ss *Streams) globalSubscriptions(stream *schema.Collection) (out []globalSubscription, err error) {
	c := ss.core
	coll, ok := c.schema.Collection(PartitionsCollection)
	if !ok || stream.Local {
		return nil, nil
	}
	err = eachStored(c, coll, SubscriptionKey(stream, ""), func(_ string, doc value.Value) error {
		id, _ := doc.Get("id")
		n, _ := doc.Get("slices") // the stored name of the partition count
		partitions, _ := n.Int64()
		start, _, err := CheckpointIn(doc, "start")
		skippedCount, countErr := readSkippedCount(c.db, skippedKey(c, stream, id.Str()))
		spec, _ := doc.Get("spec")
		byKey := partitions == messages.KeyGroups && stringField(spec, "pipeline") == ""
		out = append(out, globalSubscription{id: id.Str(), partitions: int(partitions), start: start, byKey: byKey,
			checkpoints: map[string]Checkpoint{}, skipped: skippedCount})
		return errors.Join(err, countErr)
	})
	for i := range out {
		s := &out[i]
		if err == nil {
			err = eachStored(c, coll, PartitionKey(s.id, ""), func(partition string, doc value.Value) error {
				r, found, err := CheckpointIn(doc, "reached")
				if found {
					s.checkpoints[partition] = r
				}
				return err
			})
		}
	}
	return out, err
}

// needsMessage reports whether the partition of a message has yet to handle it.
func (s *globalSubscription) needsMessage(stamp clock.Stamp, index uint32, key []byte) bool {
	needs := func(c Checkpoint) bool {
		handled, _ := c.IsHandled(stamp, index)
		return !handled
	}
	var partition string
	switch {
	case s.partitions == 0:
		partition = OriginPartition(stamp.Origin)
	case s.byKey:
		partition = strconv.Itoa(messages.KeyGroup(key))
	default:
		for _, c := range s.checkpoints {
			if needs(c) {
				return true
			}
		}
		return len(s.checkpoints) < s.partitions && needs(s.start)
	}
	if c, ok := s.checkpoints[partition]; ok {
		return needs(c)
	}
	return needs(s.start)
}

// eachStored visits the documents whose keys begin with a prefix. It passes each key without the prefix.
func eachStored(c *Core, coll *schema.Collection, prefix string, visit func(rest string, doc value.Value) error) error {
	space := c.keys.Document(nil, coll.Number, prefix)
	return each(c.db, space, layout.End(space), func(key, record []byte) error {
		if codec.RecordHidden(record) {
			return nil
		}
		doc, err := value.Parse(codec.RecordText(record), storedLimits)
		if err != nil {
			return corrupt(key, err)
		}
		return visit(string(key[len(space):]), doc)
	})
}
