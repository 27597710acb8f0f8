package flow

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// maxTrustedGapMillis is the largest gap to the following event at which MergeTimes trusts Event.Time without decoding the payload.
// Even if such an event is invalid, its time does not delay the events behind it.
const maxTrustedGapMillis = 100

// MergeTimes returns a sort key for each waiting event of one input. The caller merges its inputs by these times, earliest
// first, so that the backlog of one stream does not make the events of another late. All times are 0 if the program needs its
// events in publication order. An event has a publication time, Event.At, and may have an event time: Event.Time, or the
// payload field with the index input.Time.
func (p *Plan) MergeTimes(events []Event) []int64 {
	times := make([]int64, len(events))
	if len(events) == 0 || !p.mergesByEventTime() {
		return times
	}
	input := p.Inputs[events[0].Input]
	row, following := make([]value.Value, len(input.Row)), int64(math.MaxInt64)
	for i := len(events) - 1; i >= 0; i-- {
		e := &events[i]
		at, ok := e.Time, true
		if input.Time >= 0 || at == 0 || at > min(following, e.At) || saturatingAdd(at, maxTrustedGapMillis) < following {
			at, ok = e.clockTime(input, row)
		}
		if !ok {
			times[i] = math.MinInt64
			continue
		}
		// Old events must not be delayed by a single recent event ahead of them, or by any number of events without an event time.
		if times[i] = min(at, following); at < e.At {
			following = at
		}
	}
	return times
}

// mergesByEventTime reports whether the program has a reorder buffer, a pattern, a join of streams or a window of time. A program that reads
// a table that it writes is an exception, because an event must not overtake the write that it needs.
func (p *Plan) mergesByEventTime() bool {
	if slices.ContainsFunc(p.Program.Streams, func(s *pipeline.Stream) bool { return s.Output && len(s.LookupFields()) > 0 }) {
		return false
	}
	return p.UsesEventTime()
}

// UsesEventTime reports whether a result depends on the watermark.
func (p *Plan) UsesEventTime() bool {
	for i := range p.queries {
		if p.queries[i].usesEventTime() {
			return true
		}
	}
	return false
}

// clockTime returns the time to which an event would advance its source's event-time clock, or false if it would not. It overwrites row.
// A source is one input stream as published at one location. The slowest sources determine the watermark.
func (e *Event) clockTime(input *pipeline.Stream, row []value.Value) (int64, bool) {
	if e.Time == 0 && input.Time < 0 { // this saves decoding most messages twice
		return e.At, true
	}
	at, hasRow, err := e.decode(input, row)
	return min(at, e.At), err == nil && hasRow && at <= e.At+maxAhead
}

func (q *query) usesEventTime() bool {
	return q.reorders || q.Pattern != nil || q.StreamJoin != nil || q.Window != nil && !q.ignoresTime()
}
