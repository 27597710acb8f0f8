package member

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// With voters, a deputy of a silent anchor takes its place. The old anchor may only be cut off, and go on deciding. So each decision
// that must not race with a takeover is first recorded by the voters (cluster.Decide), and Table.Check refuses it without that record.
//
// The voters record decisions by term. A term ends with each entry that names an anchor or changes the setting. A member that has that
// entry knows all earlier decisions, so the record of a new term is empty.

// Voters names a group of voters. The zero value is none.
type Voters struct {
	Nonce uint32 `json:"nonce"` // tells two groups of the same members apart
	// Origins are those of the members in the system fabric. Unused places are zero, and come last.
	Origins [5]clock.Origin `json:"origins"`
}

// IsZero reports whether there are no voters.
func (v Voters) IsZero() bool { return v == Voters{} }

// All returns the places that are used.
func (v Voters) All() []clock.Origin {
	return slices.DeleteFunc(v.Origins[:], func(o clock.Origin) bool { return o == 0 })
}

// Ballot is what the voters have recorded for a change.
type Ballot struct {
	Term clock.Stamp
	// Leaving are the members that the anchor evicts, or has begun to evict. Its entries about them may never arrive.
	Leaving []clock.Origin
}

// Term returns the stamp of the entry that began the present term.
func (t Table) Term() clock.Stamp {
	if t.anchored.Less(t.failover.Stamp) {
		return t.failover.Stamp
	}
	return t.anchored
}

// nameVoters returns the change that lets a group of voters record the decisions. The setting must be armed, and have no voters.
func (t Table) nameVoters(group Voters) Change {
	c := t.SetFailover(t.failover.AfterMs)
	c.Voters = group
	return c
}

// disarm returns the change that ends the use of the present voters. It needs no ballot, because they may be gone. In its place, the
// anchor decides nothing until the change is stable, after which no deputy can take over. It then arms the setting without voters.
func (t Table) disarm() Change {
	c := t.SetFailover(t.failover.AfterMs)
	c.Armed = false
	return c
}

// TowardsVoters returns the next change that makes an armed setting use a group, or none. calm says that all members are heard:
// otherwise a disarmed setting would keep the anchor from evicting them.
func (t Table) TowardsVoters(group Voters, calm bool) (_ Change, isDue bool) {
	switch f := t.failover; {
	case !f.Armed || f.Voters == group:
		return Change{}, false
	case f.Voters.IsZero():
		return t.nameVoters(group), true
	}
	return t.disarm(), calm && len(t.Leaving()) == 0
}

// TakeOver returns the change by which a deputy of the anchor evicts it, and takes its place.
func (t Table) TakeOver(deputy clock.Origin) Change {
	return Change{Kind: Anchor, Origin: deputy, Epoch: t.epoch + 1, Takeover: true}
}

// MayTakeOver reports whether a member is one of those that replace a silent anchor.
func (t Table) MayTakeOver(o clock.Origin) bool {
	return t.failover.Armed && !t.failover.Voters.IsZero() && t.DeputiesOf(t.anchor).Has(o)
}

// NeedsBallot reports whether the voters must record a change before the member by commits it. An operator's eviction of a stopped
// member, or a forced takeover, needs none, so it works without the voters.
func (t Table) NeedsBallot(c Change, by clock.Origin) bool {
	if t.failover.Voters.IsZero() {
		return false
	}
	switch c.Kind {
	case Verdict:
		return true
	case Evict:
		return c.Departs
	case Anchor:
		return c.Takeover || by == t.anchor
	case Setting:
		onlyArmsOrDisarms := c.AfterMs == t.failover.AfterMs && c.Armed != t.failover.Armed
		return !onlyArmsOrDisarms
	}
	return false
}

func (t Table) checkBallot(c Change, by clock.Origin) error {
	switch {
	case c.Takeover && !t.MayTakeOver(by):
		return fmt.Errorf("%w: only a deputy of the anchor takes over, in a fabric with voters", ErrInvalid)
	case !t.NeedsBallot(c, by):
		return nil
	case !t.failover.Armed:
		return fmt.Errorf("%w: the voters are being changed, and not all members have confirmed that: bring them back, or evict them", ErrInvalid)
	case c.Ballot == nil || c.Ballot.Term != t.Term():
		return fmt.Errorf("%w: the voters have not recorded it, or the anchor or the failover has changed since", ErrInvalid)
	case c.Takeover:
		return t.checkTakeover(c)
	}
	return nil
}

// checkTakeover holds all that a takeover evicts to the rule of a verdict.
func (t Table) checkTakeover(c Change) error {
	if slices.ContainsFunc(c.Ballot.Leaving, func(o clock.Origin) bool { return t.StateOf(o) == 0 }) {
		return fmt.Errorf("%w: the anchor has evicted a member that is not known here", ErrInvalid)
	}
	victims := t.victimsOf(c)
	if t.Blocker(func(o clock.Origin) bool { return slices.Contains(victims, o) }) != (Blocker{}) {
		return fmt.Errorf("%w: the anchor is not replaced, because too many members are leaving, or a member together with its deputy", ErrInvalid)
	}
	return nil
}

// victimsOf returns the joined members that a takeover evicts.
func (t Table) victimsOf(c Change) []clock.Origin {
	victims := []clock.Origin{t.anchor}
	if c.Ballot != nil {
		victims = append(victims, c.Ballot.Leaving...)
	}
	return slices.DeleteFunc(victims, func(o clock.Origin) bool { return t.StateOf(o) != Joined })
}
