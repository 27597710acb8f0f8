package flow

import "github.com/selvedge-db/selvedge/clock"

// Inherit lets a run that has the events of one origin continue with those of another: the next incarnation of the same location.
// The counts start at zero, because the stored state of the earlier incarnation keeps its own.
func (r *Run) Inherit(id clock.Origin) {
	r.Counts = Counts{}
	for i := range r.clocks.list {
		r.clocks.list[i].id = id
	}
}
