package fabric

import (
	"encoding/base64"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// PartitionsCollection holds the global subscriptions of streams, whose progress all locations share. Its documents are strong:
// only one location, their home, may write them. owners.go describes how homes move.
//
//	d:STREAM:SUBSCRIPTION {"id": ID, "slices": N, "start": CHECKPOINT, ...}
//	s:ID:PARTITION        {"term": TERM, "reached": CHECKPOINT, "state": STATE, "final": true}
//
// The first declares a subscription with N partitions, or with one for each origin (incarnation of a location) if N is 0. The second is a
// partition; without it the partition is at the declaration's start. STREAM is Collection.ID. CHECKPOINT and STATE, the state of a
// pipeline, are in base64. A location takes over a partition by writing a new term, which makes it the home. It advances the
// partition only while it is the home and the term is unchanged, so it never undoes the work of another location.
const PartitionsCollection = "_slices"

// Checkpoint is the set of handled messages. MessageRun is a run of unhandled messages within a batch.
type (
	Checkpoint = codec.Checkpoint
	MessageRun = codec.MessageRun
)

// PartitionWrite advances a partition of a global subscription as part of a Transaction. It fails with PartitionMoved unless this
// location handles the partition.
type PartitionWrite struct {
	Key, Term  string
	Checkpoint Checkpoint
	State      []byte // what the reader keeps with the position; nil leaves it as it is
	Final      bool   // the partition has ended, and the next incarnation of its location continues with its state
}

// PartitionIsFinal reads PartitionWrite.Final from the document of a partition.
func PartitionIsFinal(doc value.Value) bool {
	_, final := doc.Get("final")
	return final
}

// PartitionMoved is the failure of a PartitionWrite when another location handles the partition.
const PartitionMoved Code = "slice-moved"

// PartitionKey returns the key of a partition in PartitionsCollection; id identifies its subscription.
func PartitionKey(id, partition string) string { return "s:" + id + ":" + partition }

// OriginPartition names the partition of the messages that one origin has published.
func OriginPartition(o clock.Origin) string { return o.String() }

// SubscriptionKey returns the key of a declaration in PartitionsCollection. An empty name gives the prefix of all declarations of
// the stream.
func SubscriptionKey(stream *Collection, name string) string {
	return "d:" + stream.ID() + ":" + base64.RawURLEncoding.EncodeToString([]byte(name))
}

// CheckpointText encodes a checkpoint for a document.
func CheckpointText(r *Checkpoint) string {
	return base64.StdEncoding.EncodeToString(codec.AppendCheckpoint(nil, r))
}

// CheckpointIn decodes the checkpoint in a field of a document. found is false if the field is absent.
func CheckpointIn(doc value.Value, field string) (r Checkpoint, found bool, err error) {
	text, _ := doc.Get(field)
	if text.Str() == "" {
		return r, false, nil
	}
	data, err := base64.StdEncoding.DecodeString(text.Str())
	if err == nil {
		r, err = codec.DecodeCheckpoint(data)
	}
	return r, true, err
}

// StateIn reads PartitionWrite.State from the document of a partition.
func StateIn(doc value.Value) ([]byte, error) {
	text, _ := doc.Get("state")
	return base64.StdEncoding.DecodeString(text.Str())
}

// PublishedUpto returns a time up to which a view that is opened afterwards shows all commits of an origin, or of all origins if
// origin is 0. Normally that is the watermark, the time up to which all logs are applied here. For this location's own origin it
// can be later: the time up to which the location has declared its log complete (Vouched).
func (ss *Streams) PublishedUpto(origin clock.Origin) (t clock.Time) {
	ss.fabric.pipeline.betweenGroups(func(c *Core) {
		t = c.watermark
		if origin != 0 && origin == c.Self() {
			t = max(t, c.Progress(ss.fabric.pipeline.checkClock(c)).Vouched)
		}
	})
	return t
}

// PartitionsSpec declares PartitionsCollection. Several locations may do so concurrently, so all name the same owner: the anchor,
// the member that decides on membership.
func PartitionsSpec(anchor clock.Origin) CollectionSpec {
	p := schema.Promises{Home: schema.HomeDocument, Owner: anchor}
	return CollectionSpec{Name: PartitionsCollection, Type: DocumentCollection, Model: "DOC", System: true, Extra: map[string]string{schema.ExtraPromises: p.Text()}}
}

// preparePartitions advances partitions of global subscriptions. It never requests a home, because another location may have
// advanced a partition whose home has moved.
func (p *Prepared) preparePartitions(c *Core, t *Transaction) error {
	for i := range t.Positions {
		w := t.Positions[i].Partition
		if w == nil {
			continue
		}
		moved := failure(PartitionMoved, "another location handles these messages of the subscription").in(t.Positions[i].Stream, "")
		coll, ok := p.schema.Collection(PartitionsCollection)
		if !ok {
			return moved
		}
		// This location must already be the home of the partition's document.
		if owned, err := (constraintCheck{c, p}).requireFor(homeResource(coll, w.Key), w.Key); err != nil || !owned {
			if err == nil {
				err = moved
			}
			return err
		}
		d, err := c.document(p, coll, w.Key, false)
		if err != nil {
			return err
		}
		if term, _ := d.value.Get("term"); !d.exists || term.Str() != w.Term {
			return moved
		}
		d.value, d.dirty = d.value.With("reached", value.String(CheckpointText(&w.Checkpoint))), true
		if w.State != nil {
			d.value = d.value.With("state", value.String(base64.StdEncoding.EncodeToString(w.State)))
		}
		if w.Final {
			d.value = d.value.With("final", value.Bool(true))
		}
	}
	return nil
}

// PinHome refuses to transfer the home of a document while busy returns true, except to one location. busy runs while
// transactions are sequenced and must not wait for any.
func (ps *Promises) PinHome(collection, key string, except clock.Origin, busy func() bool) {
	coll, ok := ps.core.state.Load().schema.Collection(collection)
	if !ok {
		return
	}
	ps.owners.mu.Lock()
	defer ps.owners.mu.Unlock()
	if ps.owners.pins == nil {
		ps.owners.pins = map[string]homePin{}
	}
	ps.owners.pins[homeResource(coll, key).name()] = homePin{except, busy}
}

// homePin is a home that this location refuses to transfer.
type homePin struct {
	except clock.Origin
	busy   func() bool
}

// isPinned reports whether this location refuses the named home to the requester. It drops a pin that is no longer busy.
func (o *ownershipTable) isPinned(name string, requester clock.Origin) bool {
	o.mu.Lock()
	k, ok := o.pins[name]
	o.mu.Unlock()
	if !ok {
		return false
	}
	if k.busy() {
		return requester != k.except
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.pins, name)
	return false
}

// RecheckPins reconsiders the pending requests of other locations for homes, after a pinned home has stopped being busy.
func (ps *Promises) RecheckPins() {
	if len(ps.owners.openRequests()) > 0 {
		ps.owners.notify()
	}
}

// EachStamp visits the batches of a stream by their stamps, in order, with their numbers at this location. It does not read messages.
func (v *View) EachStamp(stream *Collection, visit func(stamp clock.Stamp, number uint64) bool) error {
	r, err := v.stream(stream)
	if err != nil {
		return err
	}
	return r.Stamps(r.Reader, func(s clock.Stamp, number uint64) bool { return s.Less(r.truncated) || visit(s, number) })
}

// globalSubscription is what retention knows of one global subscription.
type globalSubscription struct {
	id          string
	start       Checkpoint
	partitions  int                   // 0 for one partition per origin
	checkpoints map[string]Checkpoint // by partition name
	skipped     uint64                // messages that this location has deleted before they were handled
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

// Skipped returns how many messages this location has deleted, after twice their retention, before a global subscription had
// handled them.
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

// globalSubscriptions reads the global subscriptions of a stream under the sequencer's lock.
func (ss *Streams) globalSubscriptions(stream *schema.Collection) (out []globalSubscription, err error) {
	c := ss.core
	coll, ok := c.schema.Collection(PartitionsCollection)
	if !ok || stream.Local {
		return nil, nil
	}
	err = eachStored(c, coll, SubscriptionKey(stream, ""), func(_ string, doc value.Value) error {
		id, _ := doc.Get("id")
		n, _ := doc.Get("slices")
		slices, _ := n.Int64()
		start, _, err := CheckpointIn(doc, "start")
		skippedCount, countErr := readSkippedCount(c.db, skippedKey(c, stream, id.Str()))
		out = append(out, globalSubscription{id: id.Str(), partitions: int(slices), start: start, checkpoints: map[string]Checkpoint{}, skipped: skippedCount})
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

// countSkippedGlobal counts the messages that are deleted before a partition has handled them.
func (k *retentionRound) countSkippedGlobal(b *Batch) {
	for i := range k.subscriptions {
		if s := &k.subscriptions[i]; s.needsBatch(b.Stamp) {
			s.skipped += uint64(countMessages(b.Data))
			k.work.Puts = append(k.work.Puts, sequencer.Put{Key: skippedKey(k.core, k.coll, s.id), Value: codec.AppendUvarint(nil, s.skipped)})
		}
	}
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

// advancesPartition reports whether a transaction has handled messages of a global subscription: it writes a partition or a
// replicated state table (codec.Cells). Those messages are delivered again after an eviction, so Recommit, which replays the
// evicted location's unsent transactions, must skip it.
func advancesPartition(changes []codec.Change) bool {
	for i := range changes {
		if changes[i].Kind == codec.Cells || changes[i].Kind == codec.Document && changes[i].Collection == PartitionsCollection && strings.HasPrefix(changes[i].Key, "s:") {
			return true
		}
	}
	return false
}
