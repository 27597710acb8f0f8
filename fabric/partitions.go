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

// A global subscription is a consumer group that spans locations: a message of a stream that Paris has handled need not be handled in
// Tokyo. The subscription is split into partitions, and one location at a time consumes each. This file stores the progress of
// partitions, fences a consumer that has lost its partition, and tells stream retention which messages are still needed.

// PartitionsCollection holds the global subscriptions. Each of its documents has a home: the only location that may write it. Another
// location that wants to write requests the home for itself; see owners.go. There are two kinds of document:
//
//	d:STREAM:SUBSCRIPTION {"id": ID, "slices": N, "start": CHECKPOINT, ...}
//	s:ID:PARTITION        {"term": TERM, "reached": CHECKPOINT, "state": STATE, "final": true}
//
// The first declares a subscription with N partitions. If N is 0, there is one for each origin: the replica id under which a location
// publishes. The second holds the progress of a partition; without it the partition is at "start". STREAM is Collection.ID. STATE is
// the consumer's own state. CHECKPOINT and STATE are in base64.
//
// TERM is a fencing token. A location takes over a partition by writing a new term, which makes it the home. It advances the partition
// only while it is the home and the term is unchanged, so it never undoes the work of another location.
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
	State      []byte // the consumer's state at the checkpoint; nil leaves it as it is
	Final      bool   // the partition has ended: its publisher has a new origin, whose partition inherits State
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

// PublishedUpto returns a time up to which any snapshot opened afterwards has all commits of an origin, or of all origins if origin is
// 0. Normally that is the watermark, up to which the logs of all locations are applied here. For this location's own origin, its
// closed timestamp may be later: the time up to which it has promised to commit nothing more.
func (ss *Streams) PublishedUpto(origin clock.Origin) (t clock.Time) {
	ss.fabric.pipeline.betweenGroups(func(c *Core) {
		t = c.watermark
		if origin != 0 && origin == c.Self() {
			closedTimestamp := c.Progress(ss.fabric.pipeline.checkClock(c)).Vouched
			t = max(t, closedTimestamp)
		}
	})
	return t
}

// PartitionsSpec declares PartitionsCollection. Several locations may do so concurrently, and must agree on the default home of its
// documents. So all pass the same anchor: the location that coordinates membership changes.
func PartitionsSpec(anchor clock.Origin) CollectionSpec {
	p := schema.Promises{Home: schema.HomeDocument, Owner: anchor}
	return CollectionSpec{Name: PartitionsCollection, Type: DocumentCollection, Model: "DOC", System: true, Extra: map[string]string{schema.ExtraPromises: p.Text()}}
}

// preparePartitions adds the PartitionWrites of t to the commit. Unlike an ordinary write, it never requests a home that is elsewhere,
// because the other location may have advanced the partition.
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

// PinHome keeps the home of a document at this location while busy returns true, so that a consumer does not lose its partition in the
// middle of its work. Only the location except may still take it. busy runs on the commit path and must not wait for a transaction.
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

// EachStamp visits the message batches of a stream in the order of their commit timestamps (stamps). number is the batch's sequence
// number at this location. It does not read messages.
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
		n, _ := doc.Get("slices")
		partitions, _ := n.Int64()
		start, _, err := CheckpointIn(doc, "start")
		skippedCount, countErr := readSkippedCount(c.db, skippedKey(c, stream, id.Str()))
		out = append(out, globalSubscription{id: id.Str(), partitions: int(partitions), start: start,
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

// advancesPartition reports whether a transaction has handled messages of a global subscription: it writes a partition or a consumer's
// replicated key-value state (codec.Cells). When an evicted location rejoins, Recommit replays the transactions that it never
// replicated. It must skip these, because the eviction causes their messages to be delivered again.
func advancesPartition(changes []codec.Change) bool {
	for i := range changes {
		ch := &changes[i]
		if ch.Kind == codec.Cells || ch.Kind == codec.Document && ch.Collection == PartitionsCollection && strings.HasPrefix(ch.Key, "s:") {
			return true
		}
	}
	return false
}
