package fabric

import (
	"encoding/base64"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A global subscription is a consumer group that spans locations: a message of a stream that Paris has handled need not be handled in
// Tokyo. The subscription is split into partitions, and one location at a time consumes each. This file stores the progress of
// partitions, and fences a consumer that has lost its partition.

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

// EachStamp visits the message batches of a stream in the order of their commit timestamps (stamps). number is the batch's sequence
// number at this location. It does not read messages.
func (v *View) EachStamp(stream *Collection, visit func(stamp clock.Stamp, number uint64) bool) error {
	return v.EachStampSince(stream, 0, visit)
}

// EachStampSince is EachStamp for the batches that were committed at a time or later.
func (v *View) EachStampSince(stream *Collection, since clock.Time, visit func(stamp clock.Stamp, number uint64) bool) error {
	r, err := v.stream(stream)
	if err != nil {
		return err
	}
	return r.Stamps(r.Reader, since, func(s clock.Stamp, number uint64) bool { return s.Less(r.truncated) || visit(s, number) })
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
