package subject

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// A pipeline can keep a value of an erased subject until its window closes, and then emit it. No member sees the local state of
// another, so it cannot tell whether such a message is still to come. Each member therefore reports that it has cleared the subject
// from its pipelines, and begins its purge only when it has the reports of all others. A report follows its member's messages in the
// log, so the purge finds those.
//
// An older version neither reports nor waits, so its confirmation does not count, and it purges again once it is upgraded. It cannot
// complete the erasure before that, because the upgraded members do not confirm without its report.
//
// The rule does not ask which pipelines have local state, because one that was dropped may still run at another member.

// needsClearing reports whether a round of purges waits for the members' reports.
func (s *State) needsClearing(round int) bool {
	return s.needsStateErasure(round) && len(s.members.Counted()) > 1
}

// clearing returns whether this member has reported in a round, and the names of the others that have not.
func (s *State) clearing(hash string, round int) (reported bool, missing []string, err error) {
	for _, m := range s.members.Counted() {
		var c roundConfirmation
		_, err := s.read(reserved.Confirmations, confirmationKey(hash, m.Origin), &c)
		switch {
		case err != nil:
			return false, nil, err
		case m.Origin == s.self:
			reported = c.ClearedRound == round
		case c.ClearedRound != round:
			missing = append(missing, m.Name)
		}
	}
	return reported, missing, nil
}

// clearingProblem names the members for whose reports this one waits, or returns "". isMixed says that one runs an older version.
func (s *State) clearingProblem(hash string, isMixed bool) (string, error) {
	r, err := s.record(hash)
	if err != nil || !s.needsClearing(r.Round) {
		return "", err
	}
	reported, missing, err := s.clearing(hash, r.Round)
	if err != nil || !reported || len(missing) == 0 {
		return "", err
	}
	if isMixed {
		return "waiting for " + strings.Join(missing, ", ") + ": an older version does not wait for the pipelines of other locations; finish the upgrade", nil
	}
	return "waiting for the data subject to leave the state of pipelines at " + strings.Join(missing, ", ") + ": if that lasts, repeat the request there to see the cause", nil
}

// reportCleared commits this member's reports, and returns the due purges that wait for no other member's.
func (r *Runner) reportCleared(ctx context.Context, core *fabric.Core, due []Purge) ([]Purge, error) {
	if r.Cleared == nil || len(due) == 0 {
		return due, nil
	}
	var unreported []string
	rounds := map[string]int{}
	ready, err := inspect(ctx, &r.Member, func(s *State) (ready []Purge, _ error) {
		for _, p := range due {
			if !s.needsClearing(p.Round) {
				ready = append(ready, p)
				continue
			}
			reported, missing, err := s.clearing(p.Hash, p.Round)
			if err != nil {
				return nil, err
			}
			if !reported {
				unreported, rounds[p.Hash] = append(unreported, p.Hash), p.Round
			}
			if len(missing) == 0 {
				ready = append(ready, p)
			}
		}
		return ready, nil
	})
	if err != nil || len(unreported) == 0 {
		return ready, err
	}
	cleared, err := r.Cleared(unreported)
	if err != nil {
		return ready, err
	}
	for batch := range slices.Chunk(cleared, maxRemovalWrites) {
		if err := r.commit(ctx, func(s *State) (*fabric.Transaction, error) {
			if s.core != core { // a copy from another location has replaced the replica
				return nil, nil
			}
			t := &fabric.Transaction{}
			for _, hash := range batch {
				t.Writes = append(t.Writes, put(confirmationKey(hash, s.self), roundConfirmation{ClearedRound: rounds[hash]}))
			}
			return t, nil
		}); err != nil {
			return ready, err
		}
	}
	return ready, nil
}
