package flow

import "github.com/selvedge-db/selvedge/clock"

// Inherit lets a run continue after the publishing location has got a new origin (replica id), as it does when it rejoins or is
// restored. The event-time clocks move to the new id. The counts restart at zero, because the stored state of the old origin
// keeps the earlier ones.
func (r *Run) Inherit(id clock.Origin) {
	r.Counts = Counts{}
	for i := range r.clocks.list {
		r.clocks.list[i].Origin = id
	}
}
