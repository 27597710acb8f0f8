// Package effect makes a write happen once in another scope. No transaction spans two scopes, so the source, such as a message or
// an outbox, holds the effect and repeats it until the target has it. Three conditions keep that to one write through lost replies,
// crashes and the loss of a location:
//
//  1. The target follows from the effect's id, or is stored at two locations before the write. A repeat then goes to the same place.
//  2. The target stores the id in the commit of the write. A repeat then changes nothing.
//  3. The source lets go only when the write has a second copy, if the target has a second member.
//
// A Machine orders the steps of one attempt, and does no I/O. An attempt that fails is begun again from what the source has stored.
package effect

import "slices"

// Step is what the driver of a Machine does next.
type Step uint8

// The steps, in their usual order.
const (
	Choose      Step = iota + 1 // ask the target scope for a member (Reply.Member); see Unsettled
	Store                       // store Machine.Target in the source
	AwaitCause                  // wait until a second location has the cause of the effect, from which its id derives
	AwaitStored                 // wait until a second location has what the source has stored
	Commit                      // have the member commit the write with its id, unless it has the id (Reply.Fate)
	Confirm                     // ask what has become of a write that was committed (Reply.Fate)
	Release                     // let go: acknowledge the message, or remove the rows from the outbox
	Done
)

// Fate is what the target knows of a write.
type Fate uint8

// The fates. The zero value is the one that lets nothing go.
const (
	Uncopied  Fate = iota // only one of several members has it
	Copied                // it would outlive the loss of one location, or the target has a single member
	Lost                  // an eviction has discarded it
	Elsewhere             // nothing was written, because the write belongs in another scope
)

// Reply is the result of a step.
type Reply struct {
	Member string
	Fate   Fate
}

// Effect is what decides about the steps of an attempt.
type Effect struct {
	Target   Target   // Member is empty unless the source has stored one
	Members  []string // of the target scope
	Location string   // that makes the attempt

	Shared        bool // another location takes the effect over if this one is evicted
	FromParent    bool // the source is the global scope, so an eviction from it is also one from the target
	FollowsFromID bool // each attempt chooses this scope, wherever it runs
}

// Machine is one attempt.
type Machine struct {
	Effect
	step Step
	fate Fate
}

// Begin returns an attempt that starts with the choice of a member, unless the stored one still is a member.
func Begin(e Effect) *Machine {
	m := &Machine{Effect: e, step: Choose}
	if slices.Contains(e.Members, e.Target.Member) {
		m.step = m.afterStore() // the attempt that has stored it may have failed in the wait
	}
	return m
}

// At returns an attempt that starts at a later step, for an effect whose target is no choice.
func At(step Step) *Machine { return &Machine{step: step} }

// Step returns the next step.
func (m *Machine) Step() Step { return m.step }

// Fate returns the last answer of the target.
func (m *Machine) Fate() Fate { return m.fate }

// Advance takes the result of a step that has succeeded.
func (m *Machine) Advance(r Reply) {
	switch m.step {
	case Choose:
		m.Target.Member, m.step = r.Member, Store
	case Store:
		m.step = m.afterStore()
	case AwaitCause, AwaitStored:
		m.step = Commit
	case Commit, Confirm:
		m.fate, m.step = r.Fate, afterAnswer(r.Fate)
	default:
		m.step = Done
	}
}

// afterStore applies the first condition. A location that writes its own copy can do without a second copy of the target, and so
// goes on during a cut: if it is evicted, the write either reaches all remaining members or none.
func (m *Machine) afterStore() Step {
	switch {
	case !m.Shared:
		return Commit
	case !m.FromParent || m.Target.Member != m.Location:
		return AwaitStored
	case len(m.Members) == 1: // the write reaches nobody
		return Commit
	case m.FollowsFromID:
		return AwaitCause
	}
	return AwaitStored
}

// afterAnswer applies the third condition.
func afterAnswer(f Fate) Step {
	switch f {
	case Copied:
		return Release
	case Lost:
		return Commit
	}
	return Done
}

// Run passes each step to do, until the attempt has ended or a step has failed. The source still holds the effect unless Fate is Copied.
func (m *Machine) Run(do func(Step) (Reply, error)) error {
	for m.step != Done {
		r, err := do(m.step)
		if err != nil {
			return err
		}
		m.Advance(r)
	}
	return nil
}
