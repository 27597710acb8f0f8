package subject

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// When a person (a data subject, in GDPR terms) is erased or moved to another geo-partition, deleting their documents is not enough: the
// bytes remain in the logs and store files of every member, that is, every location that replicates the geo-partition. A replicated
// document per person, of the type record, tracks the progress. Once every member has applied the deletion:
//
//  1. Each member learns from Purges that it has to wipe its files, and does so.
//  2. It commits a confirmation document (Confirm).
//  3. When all have confirmed, the one member that may write the record moves the confirmations into it (planCompletion).

// Purge asks this member to wipe one subject's data from its files.
type Purge struct {
	Hash      string      // the key of the subject's record: a hash of its name
	Round     int         // incremented by each erasure, which invalidates earlier confirmations
	Stamp     clock.Stamp // identifies a log entry that all members have, and that follows all entries with the subject's data
	Immediate bool        // do not wait for the log's retention period
}

// Confirmation is a member's statement that its files no longer hold a subject.
type Confirmation struct {
	Location string `json:"location"`
	AtMs     int64  `json:"at"`
	// RemovedMachines are the location's former machines, which the statement does not cover, and those of outsiders (OutsiderMachine).
	// A Part lists them separately.
	RemovedMachines []string `json:"removedMachines,omitempty"`
}

// OutsiderMachine returns the entry of Confirmation.RemovedMachines for a former machine of another location. A field of its own would be
// lost if an older version completed the erasure.
func OutsiderMachine(location, name string) string { return "/" + location + "/" + name }

// roundConfirmation is a member's confirmation document. It counts only while Round equals that of the subject's record.
type roundConfirmation struct {
	Round int   `json:"round"`
	AtMs  int64 `json:"at"`
	// StateRound is the round of a purge that has covered the state of pipelines, which those of older versions do not. Where that
	// matters, 0.4.0 stores 0 in Round.
	StateRound int `json:"stateRound,omitempty"`
	// ClearedRound says that the subject has left the member's pipelines (cleared.go). Without the other fields it confirms nothing.
	ClearedRound int `json:"clearedRound,omitempty"`

	RemovedMachines []string `json:"removedMachines,omitempty"`
}

// needsStateErasure reports whether a round of purges must cover the state of pipelines. Round 0 is that of a move. A member cannot
// see the local state of the others, but every pipeline has had a global subscription.
func (s *State) needsStateErasure(round int) bool {
	_, subscribed := s.view.Collection(fabric.PartitionsCollection)
	return subscribed && round > 0
}

// mustRepeat reports whether an erasure was completed without covering the state of pipelines.
func (s *State) mustRepeat(r *record) bool {
	return r.isErased() && len(r.Confirmed) > 0 && r.StateRound != r.Round && s.needsStateErasure(r.Round)
}

// olderConfirmer returns a member that has confirmed the current round with an older version, or "".
func (s *State) olderConfirmer(r *record) (string, error) {
	for _, m := range s.members.Counted() {
		var c roundConfirmation
		if _, err := s.read(reserved.Confirmations, confirmationKey(r.hash, m.Origin), &c); err != nil {
			return "", err
		}
		if c.Round == r.Round && c.StateRound != r.Round {
			return m.Name, nil
		}
	}
	return "", nil
}

func confirmationKey(hash string, by clock.Origin) string {
	return confirmationPrefix + hash + ":" + by.String()
}

// confirmationBy returns a member's confirmation of the current round, or the zero value.
func (s *State) confirmationBy(r *record, by clock.Origin) (roundConfirmation, error) {
	var c roundConfirmation
	_, err := s.read(reserved.Confirmations, confirmationKey(r.hash, by), &c)
	if s.needsStateErasure(r.Round) {
		c.Round = c.StateRound
	}
	if err != nil || c.Round != r.Round || s.needsClearing(r.Round) && c.ClearedRound != r.Round {
		return roundConfirmation{}, err
	}
	return c, nil
}

// confirmations lists the members that have confirmed, and the others. Suppose that B joins and copies unpurged data from A. B cannot be
// overlooked: A applied the join before it confirmed, so a location that sees A's confirmation also sees B as a member.
func (s *State) confirmations(r *record) (confirmed []Confirmation, missing []string, err error) {
	if len(r.Confirmed) > 0 {
		return r.Confirmed, nil, nil
	}
	for _, m := range s.members.Counted() { // includes members that are being evicted
		c, err := s.confirmationBy(r, m.Origin)
		switch {
		case err != nil:
			return nil, nil, err
		case c.AtMs == 0:
			missing = append(missing, m.Name)
		default:
			confirmed = append(confirmed, Confirmation{Location: m.Name, AtMs: c.AtMs, RemovedMachines: c.RemovedMachines})
		}
	}
	return confirmed, missing, nil
}

// Purges returns the purges that this member still has to run, and the transactions that complete those which all members have confirmed.
func (s *State) Purges() (due []Purge, completions []*fabric.Transaction, err error) {
	hashes, err := s.keysWithPrefix(purgePrefix) // each unfinished purge has a marker document
	for _, hash := range hashes {
		r, err := s.record(hash)
		if err != nil {
			return nil, nil, err
		}
		deletedEverywhere := r.Removed && s.Stable.Covers(r.stamp)
		if !deletedEverywhere {
			continue
		}
		c, err := s.confirmationBy(r, s.self)
		if err != nil {
			return nil, nil, err
		}
		if c.AtMs == 0 {
			due = append(due, Purge{Hash: hash, Round: r.Round, Stamp: r.stamp, Immediate: r.Now})
		} else if t, err := s.planCompletion(r); err != nil {
			return nil, nil, err
		} else if t != nil {
			completions = append(completions, t)
		}
	}
	return due, completions, err
}

// planCompletion returns the transaction that moves the confirmations into the subject's record. It returns nil unless this
// member is the record's single writer and all members have confirmed.
func (s *State) planCompletion(r *record) (*fabric.Transaction, error) {
	if owned, err := s.ownsRecord(r.hash); err != nil || !owned {
		return nil, err
	}
	confirmed, missing, err := s.confirmations(r)
	if err != nil || len(missing) > 0 {
		return nil, err
	}
	writes := []fabric.Write{remove(purgePrefix + r.hash)}
	for _, m := range s.members.Members() {
		writes = append(writes, remove(confirmationKey(r.hash, m.Origin)))
	}
	if older, err := s.olderConfirmer(r); err != nil {
		return nil, err
	} else if older == "" {
		r.StateRound = r.Round
	}
	r.Confirmed = confirmed
	return r.transaction(writes...), nil
}

// Confirm returns the transaction that stores this member's confirmations of finished purges, or nil if there are none.
func (s *State) Confirm(done []Purge, removedMachines ...string) *fabric.Transaction {
	if len(done) == 0 {
		return nil
	}
	t := &fabric.Transaction{}
	for _, p := range done {
		c := roundConfirmation{Round: p.Round, StateRound: p.Round, ClearedRound: p.Round, AtMs: max(s.wallMs, 1), RemovedMachines: removedMachines}
		t.Writes = append(t.Writes, put(confirmationKey(p.Hash, s.self), c))
	}
	return t
}
