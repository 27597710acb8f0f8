package membership

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
)

// founding is the time after a fabric's creation in which other locations may turn out to have created it, too.
type founding struct {
	known atomic.Pointer[[]clock.Origin]
	since clock.Stamp // of the listing, when it was first seen; only reconciling uses it
}

// founders are the locations whose creation of the fabric is taken in here, nil once there can be no others.
func (f *founding) founders() []clock.Origin {
	if known := f.known.Load(); known != nil {
		return *known
	}
	return nil
}

// found lets a fabric take in what other locations have that created it, too. It is false when what is here belongs to
// none of the creations that still stand.
//
// A location that has the listing does not create the fabric. So when every location of the planet has it, and said so after all
// that it had written to the directory before, there is no creation that is not known here.
// stable is of the system fabric, from before the listing was read.
func (h *Replica) found(l listing.Listing, stable clock.Vector) bool {
	s := h.service
	reg := *h.Registration()
	members, standing := h.fabric.Status().Members, l.LiveFounders()
	if h.IsCreating() || len(standing) == 0 { // an earlier version made it, and noted no founders
		return true
	}
	if members.IsZero() { // nobody may be left who could give its data
		stands := func(o clock.Origin) bool { return slices.Contains(standing, o) }
		return !l.Dropped[reg.Join.Origin] && (len(reg.Founders) == 0 || slices.ContainsFunc(reg.Founders, stands))
	}
	joined := func(o clock.Origin) bool { return members.StateOf(o) != 0 }
	if !slices.ContainsFunc(standing, joined) {
		return false
	}
	if !reg.Founding {
		return true
	}
	h.Meet(slices.Collect(maps.Values(l.Founders))...) // they are not among its members yet
	h.founding.known.Store(&standing)
	if h.founding.since.IsZero() {
		h.founding.since = l.Stamp
	}
	for o := range l.Founders {
		if !joined(o) {
			return true
		}
	}
	if !reg.Joining && (l.HasSoleFounder() || stable.Covers(h.founding.since)) {
		reg.Founding = false
		if err := s.Registry.Set(reg); err != nil {
			s.Process.StoreFailed(err)
			return true
		}
		h.SetRegistration(&reg)
		h.founding.known.Store(nil)
		h.Replication().Durable()
	}
	return true
}

// wasDropped tells whether all creations of what a fabric holds here were dropped.
func (h *Replica) wasDropped() (bool, error) {
	return h.service.Directory().WasDropped(h.reg, h.fabric.Status().Members)
}

// Founders returns replication.RunnerConfig.Founders for a runner that starts now.
func (h *Replica) Founders() func() []clock.Origin {
	if h.Registration().Founding {
		h.founding.known.CompareAndSwap(nil, &[]clock.Origin{}) // nobody is let in before the directory was looked at
	}
	return h.founding.founders
}
