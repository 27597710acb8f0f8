package pipelinerunner

import (
	"cmp"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// minWait keeps a reorder buffer, which has a row due every millisecond, from committing that often.
	minWait = 10 * time.Millisecond
	// stalledWait replaces minWait while event time is not advancing, as during a network partition.
	stalledWait = 50 * time.Millisecond
)

// readHorizon describes how complete a pipeline's input is after a read, which determines how far watermarks may advance. An
// origin is the replica id of a publishing location, and a source is the messages of one origin in one input stream. The input
// is complete up to the publication time upto, except for the sources in unread. uptoAt is when upto was looked up, and closed
// lists the origins that will never publish again.
type readHorizon struct {
	upto, uptoAt int64
	unread       []flow.Source
	closed       []clock.Origin
}

// applyTo copies the horizon into a step. later are the events that have been read but are left for a later step.
func (h *readHorizon) applyTo(step *flow.Step, later []flow.Event) {
	h.uptoAt = cmp.Or(h.uptoAt, step.Now)
	step.Upto, step.UptoAt, step.Closed, step.Unread = h.upto, h.uptoAt, h.closed, withSources(h.unread, later)
}

// withSources returns the union of some sources and those of events.
func withSources(sources []flow.Source, events []flow.Event) []flow.Source {
	for i := range events {
		if s := (flow.Source{Input: events[i].Input, Origin: events[i].Origin}); !slices.Contains(sources, s) {
			sources = append(slices.Clip(sources), s)
		}
	}
	return sources
}

// needsUpto reports whether the next step depends on the argument upto of Read, which is costly to find.
func (p *Processor) needsUpto() bool {
	plan := p.program.plan
	return p.run.MillisUntilDue() > 0 || plan.Program.Placement != pipeline.ByOrigin || len(plan.Inputs) > 1 || plan.Program.Provisional > 0
}

// nextStepDelay returns how long to wait before the next step (transaction) if no message arrives.
func (p *Processor) nextStepDelay() time.Duration {
	ms, shortest := p.run.MillisUntilDue(), minWait
	if ms == p.lastWait {
		shortest = stalledWait
	}
	if p.lastWait = ms; ms == 0 { // no window or trigger is pending
		return idleInterval
	}
	if after := p.program.plan.Program.Provisional; after > 0 { // early results of open windows become due even while event time is stalled
		ms = min(ms, after/4)
	}
	return min(idleInterval, max(shortest, time.Duration(ms)*time.Millisecond))
}

// updateHorizon sets p.horizon after a read. It records which origins are closed, and which still have unread messages.
func (p *Processor) updateHorizon(v *fabric.View, upto int64) error {
	p.horizon = readHorizon{upto: upto}
	for _, m := range p.members.Closed() {
		p.horizon.closed = append(p.horizon.closed, m.Origin)
	}
	for _, in := range p.inputs {
		if !p.hasMore || in.index < 0 { // everything has been read, or the program does not use this stream
			continue
		}
		if in.hasMore && p.part.Origin != 0 { // the partition has no other source, so the backlog need not be searched
			p.horizon.unread = append(p.horizon.unread, flow.Source{Input: in.index, Origin: p.part.Origin})
			continue
		}
		last, err := p.program.lastBatches(v, in)
		if err != nil {
			return err
		}
		for _, b := range last {
			if wanted, _ := in.filter.WantsBatch(b.stamp); wanted && in.readEnd.Less(subscription.Before(b.number+1)) {
				p.horizon.unread = append(p.horizon.unread, flow.Source{Input: in.index, Origin: b.stamp.Origin})
			}
		}
	}
	return nil
}

// lastBatchCache holds the last batch of each origin among the batches [from, next) of a stream.
type lastBatchCache struct {
	from, next uint64
	last       []numberedStamp
}

type numberedStamp struct {
	number uint64
	stamp  clock.Stamp
}

// lastBatches returns the last batch of each origin that has published beyond the input's last read. It may include other
// origins. The partitions share the result and extend it, so a backlog is scanned only once.
func (p *Program) lastBatches(v *fabric.View, in *input) ([]numberedStamp, error) {
	c, err := inputStream(v, in.name)
	if err != nil {
		return nil, err
	}
	cache := p.backlogs[in.streamID]
	if from := in.readEnd.Number; cache == nil || from < cache.from || from > cache.next {
		cache = &lastBatchCache{from: from, next: from}
		p.backlogs[in.streamID] = cache
	}
	err = v.Batches(c, cache.next, func(b fabric.Batch) bool {
		cache.last = slices.DeleteFunc(cache.last, func(earlier numberedStamp) bool { return earlier.stamp.Origin == b.Stamp.Origin })
		cache.last, cache.next = append(cache.last, numberedStamp{b.Number, b.Stamp}), b.Number+1
		return true
	})
	return cache.last, err
}

// watermarkHold returns the input and location that hold back the watermark in a partition's record.
func watermarkHold(stored []byte, plan *flow.Plan, members member.Table) WatermarkHolder {
	r, err := decodeRecord(stored)
	source, ok := plan.HeldBy(r.flow)
	if err != nil || !ok {
		return WatermarkHolder{}
	}
	origin, _ := members.ByOrigin(source.Origin)
	return WatermarkHolder{Stream: plan.Inputs[source.Input].Target, Location: origin.Name}
}

// These properties of a message carry the flow.Revision of its row, which says whether the row is a provisional (early) result
// of a window, the retraction of one, or final.
const (
	revisionProperty = "selvedge-row"
	rowIDProperty    = "selvedge-row-id"
)

// withRevision adds a revision to the properties of a message. The id includes the name of the state table,
// so it stays the same when a location rejoins under a new origin, and the partition of that origin inherits the table.
func withRevision(properties []byte, pipelineName, table string, r *flow.Revision) []byte {
	if r == nil {
		return properties
	}
	id := value.String(pipelineName + "/" + table + "/" + r.ID)
	return value.AppendJSON(nil, value.Lazy(properties).With(revisionProperty, value.String(string(r.Kind))).With(rowIDProperty, id))
}

// isFinal reports whether a message is neither a provisional row nor its retraction. Pipelines skip messages that are not final.
func isFinal(properties []byte) bool {
	if len(properties) == 0 {
		return true
	}
	kind, _ := value.Lazy(properties).Get(revisionProperty)
	return kind.Str() != string(flow.Provisional) && kind.Str() != string(flow.Retracted)
}
