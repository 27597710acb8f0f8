package subject

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// Purge asks this member (a location that stores the region) to wipe the rows of a person, a data subject, from its files after
// they were erased or moved. Each member then writes a confirmation, and the purge is complete once all have confirmed. The
// subject's record is the document that tracks this progress; only one member at a time owns it and may write it.
type Purge struct {
	Hash  string      // region.RecordKey of the subject's name
	Round int         // incremented by each erasure, which invalidates earlier confirmations
	Stamp clock.Stamp // a log entry that all members have, and that follows all entries with the subject's data
	Now   bool        // do not wait for the log's retention period
}

// Confirmation is a member's statement that its files no longer hold a subject.
type Confirmation struct {
	Location string `json:"location"`
	AtMs     int64  `json:"at"`
}

// roundConfirmation is the document under confirmationPrefix.
type roundConfirmation struct {
	Round int   `json:"round"`
	AtMs  int64 `json:"at"`
}

func confirmationKey(hash string, by clock.Origin) string {
	return confirmationPrefix + hash + ":" + by.String()
}

// confirmedAt returns when a member confirmed the current round, or 0.
func (s *State) confirmedAt(r *record, by clock.Origin) (int64, error) {
	var c roundConfirmation
	if _, err := s.read(reserved.Confirmations, confirmationKey(r.hash, by), &c); err != nil || c.Round != r.Round {
		return 0, err
	}
	return c.AtMs, nil
}

// confirmations lists the members that have confirmed, and the others. A new location that copied unpurged data from a member
// is never overlooked, because that member had applied the join before it confirmed.
func (s *State) confirmations(r *record) (confirmed []Confirmation, missing []string, err error) {
	if len(r.Confirmed) > 0 {
		return r.Confirmed, nil, nil
	}
	for _, m := range s.members.Counted() {
		at, err := s.confirmedAt(r, m.Origin)
		switch {
		case err != nil:
			return nil, nil, err
		case at == 0:
			missing = append(missing, m.Name)
		default:
			confirmed = append(confirmed, Confirmation{Location: m.Name, AtMs: at})
		}
	}
	return confirmed, missing, nil
}

// Purges returns the purges that this member still has to run, and the transactions that complete those which all members have confirmed.
func (s *State) Purges() (due []Purge, completions []*fabric.Transaction, err error) {
	hashes, err := s.keysWithPrefix(purgePrefix)
	for _, hash := range hashes {
		r, err := s.record(hash)
		if err != nil {
			return nil, nil, err
		}
		if !r.Removed || !s.Stable.Covers(r.stamp) {
			continue // wait until the subject's documents are removed and all members have applied that
		}
		at, err := s.confirmedAt(r, s.self)
		if err != nil {
			return nil, nil, err
		}
		if at == 0 {
			due = append(due, Purge{Hash: hash, Round: r.Round, Stamp: r.stamp, Now: r.Now})
		} else if t, err := s.planCompletion(r); err != nil {
			return nil, nil, err
		} else if t != nil {
			completions = append(completions, t)
		}
	}
	return due, completions, err
}

// planCompletion returns the transaction that moves the confirmations into the subject's record. It returns nil unless this
// member owns the record and all members have confirmed.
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
	r.Confirmed = confirmed
	return r.transaction(writes...), nil
}

// Confirm returns this member's confirmation of finished purges.
func (s *State) Confirm(done []Purge) *fabric.Transaction {
	if len(done) == 0 {
		return nil
	}
	t := &fabric.Transaction{}
	for _, p := range done {
		t.Writes = append(t.Writes, put(confirmationKey(p.Hash, s.self), roundConfirmation{Round: p.Round, AtMs: max(s.wallMs, 1)}))
	}
	return t
}
