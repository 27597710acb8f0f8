package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/stream"
)

// Local subscriptions, MQTT sessions and pipelines with the placement "everywhere" read unreplicated messages, and outlive an eviction.
// If such a message is published again, the copy names it as its original, and they skip the copy. Otherwise the message is an orphan:
// its transaction was refused, or another location has redone the work with messages of its own. What a reader did with an orphan cannot be
// undone, so the location reports it. It looks at the streams and not at the outcome of the replay, so it needs no list of the causes.

const (
	orphansKey       = "\x01orphans" // of the local record that has the orphanReport
	orphansWarningMs = 24 * 3_600_000
)

// orphanReport is stored, so that a restart loses neither the counts nor the warning.
type orphanReport struct {
	AtMs    int64           `json:"at"` // when Streams last grew, in Unix milliseconds
	Streams []streamOrphans `json:"streams,omitempty"`
	Counted string          `json:"counted,omitempty"` // the stamp of the last transaction in Streams, which a crash can repeat
	Checked []clock.Origin  `json:"checked,omitempty"` // the replicas that noteForeignOrphans is done with
}

type streamOrphans struct {
	Stream    string   `json:"stream"`
	Publisher string   `json:"publisher,omitempty"` // empty for this location
	Messages  int64    `json:"messages,omitempty"`  // that at least one reader has handled; unknown for another publisher
	Readers   []string `json:"readers"`             // at most one more than maxNamedSubscriptions
}

func (r *orphanReport) current(nowMs int64) []streamOrphans {
	if nowMs-r.AtMs >= orphansWarningMs {
		return nil
	}
	return r.Streams
}

func (r *orphanReport) add(found streamOrphans, nowMs int64) {
	r.Streams, r.AtMs = r.current(nowMs), nowMs
	i := slices.IndexFunc(r.Streams, func(o streamOrphans) bool { return o.Stream == found.Stream && o.Publisher == found.Publisher })
	if i < 0 {
		i, r.Streams = len(r.Streams), append(r.Streams, streamOrphans{Stream: found.Stream, Publisher: found.Publisher})
	}
	o := &r.Streams[i]
	o.Messages += found.Messages
	for _, name := range found.Readers {
		o.addReader(name)
	}
}

func (o *streamOrphans) addReader(name string) {
	if len(o.Readers) <= maxNamedSubscriptions && !slices.Contains(o.Readers, name) {
		o.Readers = append(o.Readers, name)
	}
}

func (o *streamOrphans) describe(title string) string {
	readers := strings.Join(o.Readers[:min(len(o.Readers), maxNamedSubscriptions)], ", ")
	if len(o.Readers) > maxNamedSubscriptions {
		readers += " and others"
	}
	const advice = "A reader may have counted what no other location has, or get the same content again from work that was redone elsewhere. " +
		"Correct its results by the salvage file of %s, or drop the pipeline and deploy it again"
	if o.Publisher != "" {
		return fmt.Sprintf("the eviction of %s from %s has discarded messages of the stream %s that were handled here (%s), and it may not publish all again. "+advice,
			o.Publisher, title, o.Stream, readers, o.Publisher)
	}
	return fmt.Sprintf("an eviction from %s has discarded %s of the stream %s, handled here (%s) and not published again. "+advice,
		title, FormatCount(o.Messages, "message"), o.Stream, readers, "this location")
}

func (h *Replica) loadOrphans(v *fabric.View) (r orphanReport, err error) {
	data, found, err := h.fabric.Streams().Record(v, orphansKey)
	if found && err == nil {
		err = json.Unmarshal(data, &r)
	}
	return r, err
}

func (h *Replica) storeOrphans(ctx context.Context, r *orphanReport) error {
	data, err := json.Marshal(r)
	if err == nil {
		_, err = h.fabric.Commit(fabric.WithoutDeputy(ctx), fabric.Transaction{Records: []fabric.RecordWrite{{Key: orphansKey, Data: data}}})
	}
	return err
}

// localReader is a reader of a replicated stream whose progress only this location has.
type localReader struct {
	name       string
	hasHandled func(messages.ID) bool
	begun      map[clock.Stamp]uint32 // see stream.Record.Begun
}

// hasHandledAfter reports whether the reader has passed any later message of the stamp's origin.
func (r *localReader) hasHandledAfter(end clock.Stamp) bool {
	for stamp := range r.begun {
		if stamp.Origin == end.Origin && stamp.Time > end.Time {
			return true
		}
	}
	return r.hasHandled(messages.ID{Stamp: clock.Stamp{Origin: end.Origin, Time: end.Time.Next()}})
}

// readerCache has the readers of streams by Collection.ID. Their progress in discarded messages does not change any more.
type readerCache map[string][]localReader

// of returns the readers of a stream. If some cannot be read, it returns the others, and the error only the first time.
func (cache readerCache) of(f *fabric.Fabric, v *fabric.View, coll *fabric.Collection) ([]localReader, error) {
	readers, known := cache[coll.ID()]
	if known || coll.Stream == nil || coll.Local || reserved.Hidden(coll.Name) {
		return readers, nil
	}
	err := errors.Join(
		pipelinerunner.EachLocalCheckpoint(v, coll.ID(), func(name string, c fabric.Checkpoint) {
			hasHandled := func(id messages.ID) bool { done, _ := c.IsHandled(id.Stamp, id.Index); return done }
			readers = append(readers, localReader{name: "pipeline " + name, hasHandled: hasHandled})
		}),
		v.Positions(coll, func(p fabric.Position) bool {
			if r, err := stream.DecodeRecord(p.Data); err == nil { // the subscription reports a damaged record
				readers = append(readers, localReader{"subscription " + p.Name, r.IsAcknowledged, r.Begun})
			}
			return true
		}),
		mqttstore.EachDiscardedReader(f, coll, func(name string, isDelivered func(messages.ID) bool) {
			readers = append(readers, localReader{name: "MQTT session " + name, hasHandled: isDelivered})
		}))
	cache[coll.ID()] = readers
	return readers, err
}

// discardedBatch is the messages of an unsent transaction in a stream with local readers.
type discardedBatch struct {
	stream  schema.Identity
	ids     messages.Originals
	readers []localReader
	next    uint64 // the number of the stream's next batch before the replay
}

// discardedBatches precedes the replay of a transaction. With an error, it returns the batches that can be checked all the same.
func (h *Replica) discardedBatches(cache readerCache, stamp clock.Stamp, record []byte) (batches []discardedBatch, failure error) {
	v := h.fabric.View()
	defer func() { _ = v.Close() }()
	if !v.IsDiscarded(stamp) {
		return nil, nil
	}
	entry, err := codec.DecodeLogRecord(stamp.Origin, stamp.Time, record, codec.Past{})
	if err != nil {
		return nil, err
	}
	changes, err := codec.DecodeChanges(entry.Body)
	if err != nil {
		return nil, err
	}
	for _, ch := range changes {
		b := discardedBatch{stream: schema.Identity{Name: ch.Collection, Generation: ch.Generation}}
		coll, exists := v.Ground().Schema.Identified(b.stream)
		if ch.Kind != codec.Messages || !exists {
			continue
		}
		b.readers, err = cache.of(h.fabric, v, coll)
		if failure = errors.Join(failure, err); len(b.readers) == 0 {
			continue
		}
		b.ids = messages.IDsOf(ch.Data, stamp)
		_, b.next, err = v.Bounds(coll)
		if failure = errors.Join(failure, err); err == nil {
			batches = append(batches, b)
		}
	}
	return batches, failure
}

// uncheckedReporter returns a function that reports failed checks for orphans. A failure can repeat for each transaction, so it logs
// only a new error, and adds one event.
func (h *Replica) uncheckedReporter() func(error) {
	s, last := h.service, ""
	return func(err error) {
		if title, tenant := h.Titled(); last == "" {
			s.Note(local.Warn, "salvage", tenant, "the replay of unreplicated writes to %s could not check all local readers; the log has the error. "+
				"A subscription, MQTT session or pipeline may have handled messages that are not published again: check its results by the salvage file", title)
		}
		if text := err.Error(); text != last {
			s.Log.Error("the check for handled messages that an eviction has discarded failed; the replay goes on", "fabric", h.reg.ID, "error", err)
			last = text
		}
	}
}

// orphans counts the handled messages that no batch since the replay names as an original.
func (b *discardedBatch) orphans(v *fabric.View, stamp clock.Stamp) (found streamOrphans, _ error) {
	coll, exists := v.Ground().Schema.Identified(b.stream)
	if !exists {
		return found, nil
	}
	isPublished := map[messages.ID]bool{}
	err := v.Batches(coll, b.next, func(again fabric.Batch) bool {
		r := codec.ReadMessages(again.Data)
		for _, id := range slices.Concat(messages.ReadOriginals(r.Producer.Name, r.Unread)...) {
			isPublished[id] = true
		}
		return true
	})
	found.Stream = coll.Name
	for index, ids := range b.ids {
		if isPublished[messages.ID{Stamp: stamp, Index: uint32(index)}] {
			continue
		}
		isHandled := false
		for _, r := range b.readers {
			if slices.ContainsFunc(ids, r.hasHandled) {
				isHandled = true
				found.addReader(r.name)
			}
		}
		if isHandled {
			found.Messages++
		}
	}
	return found, err
}

// noteOrphans follows the replay of a transaction. A replay that is repeated after a failure can count messages that it had published before.
func (h *Replica) noteOrphans(ctx context.Context, stamp clock.Stamp, batches []discardedBatch) error {
	if len(batches) == 0 {
		return nil
	}
	v := h.fabric.View()
	defer func() { _ = v.Close() }()
	report, err := h.loadOrphans(v)
	if err != nil || report.Counted == stamp.String() {
		return err
	}
	for i := range batches {
		found, err := batches[i].orphans(v, stamp)
		if err != nil {
			return err
		}
		if found.Messages > 0 {
			report.Counted = stamp.String()
			report.add(found, h.service.Env.Clock.WallMs())
		}
	}
	if report.Counted != stamp.String() {
		return nil
	}
	return h.storeOrphans(ctx, &report)
}

// noteForeignOrphans adds the readers that have handled discarded messages of a location that was cut off together with this one. Only that
// location learns which it can publish again, so all count.
func (h *Replica) noteForeignOrphans(ctx context.Context, v *fabric.View, cache readerCache, report *orphanReport) error {
	_, members := h.fabric.Membership()
	checked := len(report.Checked)
	for _, m := range members.Closed() {
		if !m.Failed || m.Name == h.service.Name || slices.Contains(report.Checked, m.Origin) {
			continue
		}
		for _, coll := range v.Collections() {
			readers, err := cache.of(h.fabric, v, &coll)
			if err != nil {
				return err
			}
			for _, r := range readers {
				if r.hasHandledAfter(clock.Stamp{Origin: m.Origin, Time: m.End}) {
					report.add(streamOrphans{Stream: coll.Name, Publisher: m.Name, Readers: []string{r.name}}, h.service.Env.Clock.WallMs())
				}
			}
		}
		report.Checked = append(report.Checked, m.Origin)
	}
	if len(report.Checked) == checked {
		return nil
	}
	return h.storeOrphans(ctx, report)
}

// reportOrphans adds an event for each stream. A restart repeats them for as long as the health refers to them.
func (h *Replica) reportOrphans(ctx context.Context, cache readerCache) {
	if h.Registration().Replaces == 0 {
		return
	}
	s, v := h.service, h.fabric.View()
	defer func() { _ = v.Close() }()
	report, err := h.loadOrphans(v)
	if err == nil {
		err = h.noteForeignOrphans(ctx, v, cache, &report)
	}
	if err != nil && ctx.Err() == nil {
		s.Log.Error("the report on handled messages that an eviction has discarded is incomplete; the next start tries again", "fabric", h.reg.ID, "error", err)
	}
	for _, o := range report.current(s.Env.Clock.WallMs()) {
		title, tenant := h.Titled()
		s.Log.Warn("local readers have handled messages that an eviction has discarded", "fabric", h.reg.ID, "report", o.describe(title))
		s.Note(local.Warn, "salvage", tenant, "%s", o.describe(title))
	}
}
