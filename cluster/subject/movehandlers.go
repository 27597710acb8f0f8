package subject

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
)

// MoveRequest asks to move a subject of this region.
type MoveRequest struct {
	Subject string `json:"subject"`
	To      string `json:"to"` // the target region
	// ID is from an earlier reply, if any. If that move was refused, the refusal is reported and no other move begins.
	ID string `json:"id"`
}

// MoveProgress is the state of a move.
type MoveProgress struct {
	ID       string `json:"id"`
	Complete bool   `json:"complete"`
	// MovedTo is the new name. It is withheld until the import, because erasing that name earlier would erase nothing.
	MovedTo string `json:"movedTo,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Rows counts the documents, points, timers and messages that the target has.
	Rows      int  `json:"rows,omitempty"`
	Cancelled bool `json:"cancelled,omitempty"`
}

// Move starts a move unless it is already under way, and waits a few seconds for it to finish.
func (m *Member) Move(ctx context.Context, q MoveRequest) (p MoveProgress, err error) {
	hash := region.RecordKey(q.Subject)
	newName := fmt.Sprintf("%s:%016x%08x", q.To, m.Rand.Uint64(), uint32(m.Rand.Uint64()))
	if q.ID == "" { // consumers cannot write the rows of a moving subject, so they get a moment to catch up first
		short, cancel := context.WithTimeout(ctx, consumerTimeout)
		_, _ = m.awaitConsumers(short, q.Subject, true) // the Runner checks again
		cancel()
	}
	err = m.commit(ctx, func(s *State) (*fabric.Transaction, error) {
		r, err := s.recordUnlessRefused(hash, Link{q.To, q.ID})
		if err != nil {
			return nil, err
		}
		p.ID = region.RecordKey(cmp.Or(r.To, newName))
		return s.Move(q.Subject, newName)
	})
	if err != nil {
		return p, err
	}
	_, err = m.await(ctx, func(s *State) (bool, error) {
		r, err := s.recordUnlessRefused(hash, Link{q.To, p.ID})
		if err != nil {
			return false, err
		}
		p.Problem, p.Rows = r.Problem, r.Sent
		if imported := r.State == region.Closed && r.To != ""; imported {
			p.MovedTo, p.Complete = r.To, r.Removed
		}
		if p.Problem == "" && !p.Complete && !s.Stable.Covers(r.stamp) && s.wallMs-r.stamp.Time.Millis() >= replyTimeout.Milliseconds()*3/4 {
			p.Problem = "waiting for all members of region " + s.region
		}
		return p.Complete, nil
	})
	return p, err
}

const consumerTimeout = time.Second

// awaitConsumers waits up to consumerTimeout for BusyConsumer to return "", and returns its last result.
func (m *Member) awaitConsumers(ctx context.Context, name string, withEvents bool) (reason string, err error) {
	for deadline := m.Clock.Monotonic() + consumerTimeout; m.BusyConsumer != nil && err == nil; err = env.Sleep(ctx, m.Clock, maxReplyPollInterval/2) {
		if reason, err = m.BusyConsumer(ctx, name, withEvents); reason == "" || err != nil || m.Clock.Monotonic() >= deadline {
			break
		}
	}
	return reason, err
}

// Cancel asks the target to give up a move, and waits a few seconds for the outcome. The target may have imported the subject already.
func (m *Member) Cancel(ctx context.Context, q MoveRequest) (p MoveProgress, err error) {
	hash := region.RecordKey(q.Subject)
	err = m.commit(ctx, func(s *State) (*fabric.Transaction, error) {
		r, err := s.record(hash)
		if err != nil {
			return nil, err
		}
		isWanted := func(l Link) bool { return l.Region == q.To && (q.ID == "" || q.ID == l.Record) }
		if r.To != "" && isWanted(LinkTo(r.To)) {
			p.ID = region.RecordKey(r.To)
			return s.Cancel(hash)
		}
		for i, refused := range slices.Backward(r.Links) {
			if isWanted(refused) && (i > 0 || !r.Arrived) { // the first link of an imported name is its source
				p.ID = refused.Record
				return nil, nil
			}
		}
		return nil, errcode.Fail(errcode.DocumentNotFound, "the data subject has no such move to region %s", q.To)
	})
	if err != nil {
		return p, err
	}
	_, err = m.await(ctx, func(s *State) (bool, error) {
		r, err := s.record(hash)
		if err != nil {
			return false, err
		}
		if p.Cancelled = slices.Contains(r.Links, Link{q.To, p.ID}); !p.Cancelled && r.State == region.Closed {
			p.MovedTo = r.To
		}
		p.Problem, p.Complete = r.Problem, p.Cancelled || r.Removed
		return p.Complete, nil
	})
	return p, err
}

// recordUnlessRefused returns the stored progress of the subject whose name has the given hash. It fails if the target has
// refused the move identified by to: the target region and the hash of the new name.
func (s *State) recordUnlessRefused(hash string, to Link) (*record, error) {
	r, err := s.record(hash)
	if err == nil && slices.Contains(r.Links, to) {
		// The target also records the refusals that the source asks for, so the message blames neither.
		err = notMovedError(cmp.Or(r.Refusal, "its new name is closed") + ", so it cannot move from region " + s.region + " to " + to.Region)
	}
	return r, err
}

// handleImport imports or refuses an offered subject at the target region, and answers once all its replicas have that decision.
func (m *Member) handleImport(ctx context.Context, o Offer) (answer *Answer, err error) {
	if err := m.prepareImport(ctx, &o); err != nil {
		return nil, err
	}
	decide := func(s *State) (*fabric.Transaction, error) {
		t, _, err := s.Import(&o)
		return t, err
	}
	err = m.commitAfterPause(ctx, decide)
	if reason := RefusalReason(err); reason != "" { // the import failed for good, so commit a refusal instead
		o.Refusal = reason
		err = m.commit(ctx, decide)
	}
	if err != nil {
		return nil, err
	}
	answered, err := m.await(ctx, func(s *State) (_ bool, err error) {
		_, answer, err = s.Import(&o) // nil until the decision is fully replicated
		return answer != nil, err
	})
	if err == nil && !answered {
		err = m.notStableError()
	}
	return answer, err
}

// prepareImport creates the collections that an offer needs.
func (m *Member) prepareImport(ctx context.Context, o *Offer) (err error) {
	for i := 0; i < len(o.Documents) && err == nil; i++ {
		d := &o.Documents[i]
		if d.Kind == kindTimer {
			err = cmp.Or(reserved.Ensure(ctx, m.Fabric, reserved.Timers), reserved.Ensure(ctx, m.Fabric, reserved.Schedules))
		} else if d.Kind == kindFile {
			if err = reserved.Ensure(ctx, m.Fabric, reserved.FileChunks); err == nil {
				err = reserved.Ensure(ctx, m.Fabric, reserved.Files)
			}
		} else if _, exists := m.Fabric.Collection(d.Collection); !exists && d.Kind == kindRetained {
			_, err = m.Fabric.CreateCollection(ctx, fabric.RetainedSpec(d.Collection, false), nil)
		}
	}
	return err
}
