package flow

import "github.com/selvedge-db/selvedge/clock"

// Inherit lets a run that has processed the events of one origin continue with those of the same location's
// next origin. The counts start at zero, because the stored state of the earlier origin keeps its own.
func (r *Run) Inherit(id clock.Origin) {
	r.Counts = Counts{}
	for i := range r.clocks.list {
		r.clocks.list[i].Origin = id
	}
}
