package flow

import (
	"math"

	"github.com/selvedge-db/selvedge/value"
)

// UsesEventTime reports whether the program has a pattern, a join of streams or a window of time.
func (p *Plan) UsesEventTime() bool {
	for i := range p.queries {
		if q := &p.queries[i]; q.Pattern != nil || q.StreamJoin != nil || q.Window != nil && !q.timeless() {
			return true
		}
	}
	return false
}

// MergeTime returns the time by which a caller orders the events of different inputs: the event time, but no later than
// the publication. A message that would move no clock gets the earliest time, so that it does not hold back its input.
func (p *Plan) MergeTime(e *Event) int64 {
	input := p.Inputs[e.Input]
	if e.Time == 0 && input.Time < 0 { // this saves decoding most messages twice
		return e.At
	}
	at, hasRow, err := e.decode(input, make([]value.Value, len(input.Row)))
	if err != nil || !hasRow || at > e.At+maxAhead {
		return math.MinInt64
	}
	return min(at, e.At)
}
