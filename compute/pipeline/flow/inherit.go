package flow

import "github.com/selvedge-db/selvedge/clock"

// Inherit adapts r, the state of a streaming query over one location's events, to a new replica id of that location. A location
// gets a new id when it is restored from a backup, for example.
//
// Event time is tracked per replica id, so the progress made so far moves to the new one. The statistics restart at zero, because
// the state stored under the old id keeps the earlier counts.
func (r *Run) Inherit(id clock.Origin) {
	r.Counts = Counts{}
	for i := range r.clocks.list {
		r.clocks.list[i].Origin = id
	}
}
