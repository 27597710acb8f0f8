package cluster

import (
	"errors"

	"github.com/selvedge-db/selvedge/replication"
)

// Salvage is the effect (a step that the caller of Next performs) that saves data that may exist only here: the local log entries
// that some member may lack, and the collections that are not replicated.
type Salvage struct{}

// Drop removes the fabric and its data from this location.
type Drop struct{}

// Retire durably records that this location has no identity in the fabric. After a restart
// it joins again and replaces its former incarnation.
type Retire struct{}

// Out is the effect that stops this location, because it was evicted from the planet (the whole installation).
type Out struct{}

// Empty is the effect that deletes the fabric's local data before it is copied again.
type Empty struct{}

func (Salvage) effect() {}
func (Drop) effect()    {}
func (Retire) effect()  {}
func (Out) effect()     {}
func (Empty) effect()   {}

// Replace is the state machine for a local replica (an incarnation) that must not continue, for example because it was evicted. It
// salvages the data that exists only here, and rejoins under a new identity if the fabric still belongs at this location. The
// anchor, the member that decides on membership, cannot replace itself unless it was evicted.
type Replace struct {
	Fabric Fabric
	Reason replication.Reason
	// Planet marks the system fabric. A location that is evicted from it stops.
	Planet bool
	// Listed reports whether the fabric still belongs at this location.
	Listed func() bool
	// Join returns the state machine that requests the next incarnation. It is called after Retire.
	Join func() *Join

	steps    int
	finished bool
	joining  *Join
}

// Next takes the outcome of the previous effect and returns the next effect.
func (r *Replace) Next(now int64, last Outcome) Effect {
	switch {
	case r.joining != nil:
		return r.joining.Next(now, last)
	case last.Err != nil || r.finished:
		return Done{Err: last.Err}
	}
	r.steps++
	switch r.steps {
	case 1:
		if self, members := r.Fabric.Members(); self != 0 && self == members.Anchor() && r.Reason != replication.Evicted {
			return Done{Err: errIsAnchor}
		}
		return Salvage{}
	case 2:
		if r.finished = !r.Planet && !r.Listed(); r.finished {
			return Drop{} // if it is listed again, the location joins as a new member
		}
		if r.Reason == replication.TwoLive {
			return Done{Err: errDuplicateProcess}
		}
		return Retire{}
	case 3:
		if r.finished = r.Planet && r.Reason == replication.Evicted; r.finished {
			return Out{}
		}
		return Empty{}
	}
	r.joining = r.Join()
	return r.joining.Next(now, Outcome{})
}

var (
	errIsAnchor         = errors.New("this location is the fabric's anchor: stop it, run the anchor takeover at another location, then start it again with an empty data folder")
	errDuplicateProcess = errors.New("two processes run with the data of this incarnation: stop one of them, then restart the other")
)
