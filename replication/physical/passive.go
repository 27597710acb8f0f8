package physical

// Action is the next step of a passive copy.
type Action int

// The actions of Status.Next.
const (
	Wait      Action = iota
	Pull             // ask the Sources in turn, until one answers
	Activate         // open the fabric for writes, and list this set in the directory
	Offer            // repeat the offer to Status.Set; if that set serves, decide again with Conditions.TargetServes
	DeleteLog        // call Copy.DeleteLog
	Release          // tell the serving set to forget this reader, and remove the copy
	Remove
)

// Conditions is what a set knows of its passive copy besides the Status.
type Conditions struct {
	Set          string // that has the copy
	Listed       Listed
	Needed       bool // requests read the copy, or a recent offer has asked for it
	Draining     bool // its handover is so recent that requests and other sets may still read what it has
	TargetServes bool
}

// Next decides what a set does with a copy that it has not opened for writes.
func (s Status) Next(c Conditions) Action {
	// The directory gives a set a fabric without a handover if the serving set is lost, or the location joins again.
	reassigned := c.Listed.Set == c.Set && c.Listed.Epoch > s.Epoch && s.Logs()
	dispensable := s.MayRemove(c.Listed) && !c.Draining
	switch {
	case s.isRemoved(), reassigned, s.Serving && s.IsSuperseded(c.Listed):
		return Remove
	case s.Serving:
		return Activate
	case s.AwaitsTarget(c.Listed) && !c.TargetServes:
		return Offer
	case dispensable && !c.Needed:
		return Release
	case dispensable && s.KeepsLog:
		return DeleteLog
	case c.Needed:
		return Pull
	}
	return Wait
}

func (s Status) isRemoved() bool { return s.Set == "" }

// IsHalfRemoved reports whether a crash has interrupted the removal of a copy that is registered as passive. It has no state left.
func (s Status) IsHalfRemoved() bool { return s.Serving && s.Epoch == 0 }

// Sources returns the sets from which the passive copy in a set pulls. A former source comes first, because only it has the records up
// to its handover.
func (s Status) Sources(set string, listed Listed) []string {
	switch {
	case s.Set == set && len(s.Readers) > 0: // the target lacks pages; HandOver has added the source as the last reader
		return []string{s.Readers[len(s.Readers)-1]}
	case listed.Set != s.Set && listed.Set != set && listed.Epoch >= s.Epoch:
		return []string{s.Set, listed.Set}
	}
	return []string{s.Set}
}

// MayReplace reports whether a copy that has diverged can be deleted.
func (s Status) MayReplace(listed Listed) bool { return s.Partial || s.MayRemove(listed) }
