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

// A pipeline (a streaming SQL job) that counts clicks per minute must decide when a minute is over. Clicks are published at several
// locations and replicate with a delay, so a location that seems idle may have clicks in transit, or in a backlog that the job has
// not read yet. This file tells package flow, which computes the event-time watermark and closes windows, how complete the input is.
//
// A Processor runs one partition of the job. It reads messages and passes them to flow in steps of one transaction each. Progress is
// tracked per flow.Source: one input stream and one origin, the replica ID of the publishing location.

const (
	// minWait is the shortest timer between steps. A job that sorts rows by event time can have one due every millisecond, and
	// should not commit that often.
	minWait = 10 * time.Millisecond
	// stalledWait replaces minWait while event time is not advancing, as during a network partition.
	stalledWait = 50 * time.Millisecond
)

// readHorizon describes how complete the input is after a read, which limits how far the watermark may advance.
type readHorizon struct {
	upto    int64          // all messages published up to this time, in Unix ms, have been read; 0 if unknown
	uptoAt  int64          // when upto was looked up
	unread  []flow.Source  // the exceptions to upto: sources that still have a backlog
	closed  []clock.Origin // replicas that have left the fabric and will never publish again
	members []clock.Origin // replicas that can publish
	shared  []flow.SharedClock
}

// applyTo copies the horizon into a step. later are the events that have been read but are left for a later step.
func (h *readHorizon) applyTo(step *flow.Step, later []flow.Event) {
	h.uptoAt = cmp.Or(h.uptoAt, step.Now)
	step.Members, step.Shared = h.members, h.shared
	step.Upto, step.UptoObservedAt, step.Closed, step.Unread = h.upto, h.uptoAt, h.closed, withSources(h.unread, later)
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

// needsUpto reports whether the next step must know up to what time all messages have arrived here. That time, the argument upto of
// Read, is costly to find.
func (p *Processor) needsUpto() bool {
	plan := p.program.plan
	if p.run.MillisUntilDue() > 0 { // a window or trigger is pending
		return true
	}
	mergesSources := plan.Program.Placement != pipeline.ByOrigin || len(plan.Inputs) > 1
	return mergesSources || plan.Program.ProvisionalDelay > 0
}

// readsOnlyLocal reports whether a program has inputs, and only this location publishes to them.
func (d *Definition) readsOnlyLocal(f *fabric.Fabric, plan *flow.Plan) bool {
	return len(plan.Inputs) > 0 && !slices.ContainsFunc(plan.Inputs, func(s *pipeline.Stream) bool {
		coll, exists := f.FindStream(d.StreamName(f, s.Target))
		return !exists || !coll.Local
	})
}

// WaitsForAllLocations reports whether a program holds rows back while any location of the fabric is unreachable.
func (d *Definition) WaitsForAllLocations(f *fabric.Fabric, plan *flow.Plan) bool {
	p := plan.Program
	return p.Placement != pipeline.ByOrigin && p.ProvisionalDelay == 0 && len(plan.Inputs) > 0 && plan.HoldsRows() && !d.readsOnlyLocal(f, plan)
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
	// Early results of open windows become due even while event time is stalled.
	if after := p.program.plan.Program.ProvisionalDelay; after > 0 {
		ms = min(ms, after/4)
	}
	return min(idleInterval, max(shortest, time.Duration(ms)*time.Millisecond))
}

// resetHorizon sets p.horizon to one without unread messages.
func (p *Processor) resetHorizon(upto int64) {
	p.horizon = readHorizon{upto: upto, members: p.horizon.members[:0], shared: p.horizon.shared[:0]}
	for _, m := range p.members.Counted() {
		p.horizon.members = append(p.horizon.members, m.Origin)
	}
	for _, m := range p.members.Closed() {
		p.horizon.closed = append(p.horizon.closed, m.Origin)
	}
}

// updateHorizon sets p.horizon after a read. It records which origins are closed, and which still have unread messages.
func (p *Processor) updateHorizon(v *fabric.View, upto int64) error {
	p.resetHorizon(upto)
	for _, in := range p.inputs {
		if in.shared.Published != 0 {
			p.horizon.shared = append(p.horizon.shared, in.shared)
		}
		if !p.hasMore || in.index < 0 { // everything has been read, or the program does not use this stream
			continue
		}
		// A partition that reads only one origin need not search the backlog to learn whose messages are in it.
		if in.hasMore && p.part.Origin != 0 {
			p.horizon.unread = append(p.horizon.unread, flow.Source{Input: in.index, Origin: p.part.Origin})
			continue
		}
		// Otherwise an origin has a backlog if this partition wants its last batch, and the read stopped before the end of that
		// batch.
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

// lastBatchCache holds the last batch of each origin among the batches [from, next) of a stream. A batch is what one transaction
// published to the stream; each location numbers batches in the order in which it applies them.
type lastBatchCache struct {
	from, next uint64
	last       []numberedStamp
}

type numberedStamp struct {
	number uint64
	stamp  clock.Stamp // the time and origin of the commit
}

// lastBatches returns the last batch of each origin that has published beyond the input's last read. It may include other
// origins. The partitions share the result and extend it, so a backlog is scanned only once.
func (p *Program) lastBatches(v *fabric.View, in *input) ([]numberedStamp, error) {
	c, err := in.find(v)
	if err != nil {
		return nil, err
	}
	cache := p.lastBatchCaches[in.streamID]
	if from := in.readEnd.Number; cache == nil || from < cache.from || from > cache.next {
		cache = &lastBatchCache{from: from, next: from}
		p.lastBatchCaches[in.streamID] = cache
	}
	err = v.Batches(c, cache.next, func(b fabric.Batch) bool {
		cache.last = slices.DeleteFunc(cache.last, func(earlier numberedStamp) bool { return earlier.stamp.Origin == b.Stamp.Origin })
		cache.last, cache.next = append(cache.last, numberedStamp{b.Number, b.Stamp}), b.Number+1
		return true
	})
	return cache.last, err
}

// findWatermarkHolder decodes a partition's stored state, and returns the stream and location that its watermark is waiting for.
func findWatermarkHolder(stored []byte, plan *flow.Plan, members member.Table) WatermarkHolder {
	r, err := decodeRecord(stored)
	source, ok := plan.HeldBy(r.flow)
	if err != nil || !ok {
		return WatermarkHolder{}
	}
	origin, _ := members.ByOrigin(source.Origin)
	return WatermarkHolder{Stream: plan.Inputs[source.Input].Target, Location: origin.Name}
}

// While a location is unreachable, a job may publish a provisional result of a window, and correct it later. These message
// properties (a flow.Revision) tell consumers whether a row is provisional, retracted or final, and which result it belongs to.
const (
	revisionProperty = "selvedge-row"
	rowIDProperty    = "selvedge-row-id"
)

// withRevision adds a revision to the properties of a message. The row's id names the table that stores the partition's state. A
// location that rejoins the fabric gets a new origin and so a new partition, but that inherits the table, and the id stays the same.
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
