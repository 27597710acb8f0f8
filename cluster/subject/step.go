package subject

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// This file plans how to move or erase all data of one person, a "data subject". Say that Ana's documents have the key prefix eu:ana.
// That is the subject's name, and eu is its region: a geo-partition that only some locations, its members, store. Progress is kept in a
// replicated record under the hash of the name, so that the name itself can be erased.
//
//  1. Moves only: writes stop (region.Moving), and the documents are offered to the target region, which imports them under a new
//     name or refuses. A refusal ends the move.
//  2. The old name accepts no more writes (region.Closed), and its documents are deleted (record.Removed).
//  3. Each member purges their bytes from its files, and confirms that.
//  4. Erasures only, without waiting for 3: the regions that had the documents before, or were offered them, are told to erase too.
//     Then other scopes end their references to the subject.
//
// Several steps wait until the previous one is stable: stored at all members.

// Step is the next action in a move or erasure. At most one field besides Detach is set; none means that the caller must wait.
type Step struct {
	Commit *fabric.Transaction
	Offer  *Offer    // the caller passes it to Import at the target region, and the answer to ApplyAnswer
	Notify []Erasure // the caller passes each to Erase at its region, and calls MarkNotified once all are stable there
	Detach bool      // before the Commit, the caller ends the references of other scopes to the subject
	Sweep  bool      // the caller deletes the subject's points at this member, and commits ConfirmSweep
	Done   bool      // the subject is no longer active
}

// Active returns the hashes of the subjects whose move or erasure has steps left. Only one location at a time may write a subject's
// record, and only that location takes the steps.
func (s *State) Active() ([]string, error) { return s.keysWithPrefix(activePrefix) }

// activeErasures returns the hashes of the erased subjects that are still active.
func (s *State) activeErasures() (hashes []string, err error) {
	active, err := s.Active()
	for _, hash := range active {
		r, err := s.record(hash)
		if err != nil {
			return nil, err
		}
		if r.isErased() {
			hashes = append(hashes, hash)
		}
	}
	return hashes, err
}

// Step plans the next step for a subject that Active returned.
func (s *State) Step(hash string) (step Step, err error) {
	var t task
	if d, err := s.read(reserved.Confirmations, activePrefix+hash, &t); err != nil || d.Key == "" {
		return Step{Done: err == nil}, err
	}
	r, err := s.record(hash)
	if err != nil {
		return step, err
	}
	if swept, err := s.hasSwept(r, s.self); err != nil || !swept {
		return Step{Sweep: err == nil}, err
	}
	if owned, err := s.ownsRecord(hash); err != nil || !owned {
		return step, err
	}
	// Some of a subject's data is outside the geo-partitioned collections, such as retained messages and timers. A move spares
	// pending output and some timers, so look again if the subject was erased after a move.
	var leftovers []fabric.Write
	if r.State == region.Closed && (!r.Removed || r.isErased() && r.hasMoved()) {
		leftovers, err = fabric.Erasure{Subjects: []string{hash}, SparesShared: true}.UnplacedRemovals(s.view, maxRemovalWrites)
	}
	var copies []Link
	if err == nil {
		copies, err = s.copies(r)
	}
	switch {
	case err != nil:
	case len(leftovers) > 0:
		step.Commit = r.transaction(leftovers...)
	case r.isArriving():
		if s.wallMs-r.stamp.Time.Millis() > abandonAfter.Milliseconds() {
			step.Commit = s.refuse(r, t.Name, "the target has received nothing for an hour")
		}
	case r.NeedsHandover && !r.isErased():
		step.Commit, err = s.planHandover(r, t.Name)
	case r.State == region.Moving:
		if s.Stable.Covers(r.stamp) { // offer only when all members have stopped writing the subject
			step.Offer, err = s.buildOffer(r, t)
		}
		if step.Offer != nil {
			step.Offer.Earlier, step.Offer.FromFirst = r.earlierNames(), r.knowsAllNames()
		}
	case r.State == region.Closed && !r.Removed:
		step.Commit, err = s.planRemoval(r, t.Name)
	case r.isErased() && !r.Notified && len(r.Links)+len(copies) > 0:
		for _, link := range slices.Concat(r.Links, copies) {
			step.Notify = append(step.Notify, Erasure{Link: link, Now: r.Now, Earlier: true, IsAlias: slices.Contains(copies, link)})
		}
	default:
		step.Commit, step.Detach = r.transaction(remove(activePrefix+hash)), r.isErased() && !t.Detached
	}
	return step, err
}

func (r *record) hasMoved() bool { return r.Next != Link{} }

// planRemoval returns the next transaction that removes the documents of a closed (erased or moved) subject, or nil to wait. A
// concurrent update brings a removed document back, so the subject's name is dropped only when the last removal is stable and
// nothing is left.
func (s *State) planRemoval(r *record, name string) (*fabric.Transaction, error) {
	if name != "" {
		if writes, err := planRemovals(s.view, name, maxRemovalWrites); err != nil {
			return nil, err
		} else if len(writes) > 0 {
			return r.transaction(writes...), nil
		}
	}
	if writes, err := planFileRemovals(s.view, r.hash); err != nil {
		return nil, err
	} else if len(writes) > 0 {
		return r.transaction(writes...), nil
	}
	if !s.Stable.Covers(r.stamp) {
		return nil, nil
	}
	if name == "" { // a restore, or an erasure across a dropped region, knows only the hash
		if name, err := findName(s.view, r.hash); err != nil {
			return nil, err
		} else if name != "" {
			if r.Documents, err = countDocuments(s.view, name); err != nil {
				return nil, err
			}
			return r.transaction(put(activePrefix+r.hash, task{Name: name})), nil
		}
	}
	for _, m := range s.members.Counted() {
		if swept, err := s.hasSwept(r, m.Origin); err != nil || !swept {
			return nil, err
		}
	}
	dropName := put(activePrefix+r.hash, task{})
	requestPurge := put(purgePrefix+r.hash, struct{}{})
	writes := []fabric.Write{dropName, requestPurge}
	if r.NeedsSweep {
		for _, m := range s.members.Members() {
			writes = append(writes, remove(sweptKey(r.hash, m.Origin)))
		}
	}
	r.Removed = true
	return r.transaction(writes...), nil
}

func sweptKey(hash string, by clock.Origin) string { return sweptPrefix + hash + ":" + by.String() }

// hasSwept reports whether a member has no points of the name left to delete. No commit can remove points, so each member does that itself.
func (s *State) hasSwept(r *record, by clock.Origin) (bool, error) {
	if !r.NeedsSweep || r.State != region.Closed || r.Removed {
		return true, nil
	}
	d, err := s.read(reserved.Confirmations, sweptKey(r.hash, by), new(struct{}))
	return d.Key != "", err
}

// ConfirmSweep returns the transaction which records that this member has done Step.Sweep.
func (s *State) ConfirmSweep(hash string) *fabric.Transaction {
	return &fabric.Transaction{Writes: []fabric.Write{put(sweptKey(hash, s.self), struct{}{})}}
}

// Erasure asks a region to erase a subject.
type Erasure struct {
	Link        // the region, and the hash of the name
	Name string `json:"name,omitempty"` // optional; saves a search for the name by its hash
	Now  bool   `json:"now,omitempty"`  // the purge does not wait for the log's retention to pass
	// Earlier says that this is a former name of a subject whose erasure under its last name is stable. Without it, Erase ignores a subject
	// that has moved away, and the caller must follow it to its next region (Part.Next).
	Earlier bool `json:"earlier,omitempty"`
	// IsAlias says that the name is a region.Alias. It has no copies of its own, which ends the erasure where two regions gather each other.
	IsAlias bool `json:"alias,omitempty"`
	// OnlyIn, if set, has keys of collections. A name with data in others stays open: the caller has not given this name, and
	// it may be another person's.
	OnlyIn []string `json:"onlyIn,omitempty"`
}

// Erase returns the transaction that closes a subject and starts its erasure, or nil if there is nothing to do. It is idempotent.
func (s *State) Erase(e Erasure) (*fabric.Transaction, error) {
	r, err := s.record(e.Record)
	if err != nil {
		return nil, err
	}
	t, err := s.task(r.hash)
	switch {
	case err != nil:
		return nil, err
	case r.State == region.Moving && !(r.Partial && e.Name == ""): // a partial copy is found by its hash if its source was dropped
		return nil, errcode.Fail(errcode.SubjectMoving, "the data subject is moving out of region %s, and can be erased afterwards", s.region)
	case r.hasMoved() && !e.Earlier:
		return nil, nil
	case !r.isErased() || r.Version == 0: // a restore writes records without a version
		if r.State != region.Closed {
			if exceeds, err := s.exceeds(e); exceeds || err != nil {
				return nil, err
			}
			t.Name = cmp.Or(e.Name, t.Name)
			if r.Documents, err = countDocuments(s.view, e.Name); err != nil {
				return nil, err
			}
		}
		r.State, r.To, r.ClosedMs, r.Refusal = region.Closed, "", s.wallMs, ""
		r.Round, r.Confirmed = r.Round+1, nil // every member must purge and confirm again
	case s.mustRepeat(r):
		r.Round, r.Confirmed, r.Now = r.Round+1, nil, false // only this request can ask to cut the history again
	case !e.Now || r.Now: // already erased, and this request is no more urgent
		return nil, nil
	default:
		if t.Detached, err = s.isDetached(r.hash); err != nil {
			return nil, err
		}
	}
	r.Now, r.Notified, r.IsAlias = r.Now || e.Now, false, r.IsAlias || e.IsAlias
	writes := []fabric.Write{put(activePrefix+r.hash, t)}
	if r.Removed && len(r.Confirmed) == 0 { // the documents are gone, but not all members have purged them
		writes = append(writes, put(purgePrefix+r.hash, struct{}{}))
	}
	return r.transaction(writes...), nil
}

// IsStable reports whether all members have a record's latest write, so that it survives the forced removal of any member.
func (s *State) IsStable(hash string) (bool, error) {
	r, err := s.record(hash)
	return err == nil && r.rev != "" && s.Stable.Covers(r.stamp), err
}

// MarkNotified returns the transaction which records that all erasures of Step.Notify are stable. now is the Erasure.Now that they had.
func (s *State) MarkNotified(hash string, now bool) (*fabric.Transaction, error) {
	r, err := s.record(hash)
	if err != nil || !r.isErased() || r.Notified || r.Now != now {
		return nil, err
	}
	r.Notified = true
	return r.transaction(), nil
}

// recordFailure returns the transaction that stores why a step failed, so that any member can report it with the progress.
func (s *State) recordFailure(hash, problem string) (*fabric.Transaction, error) {
	r, err := s.record(hash)
	if err != nil || r.rev == "" || r.Problem == problem {
		return nil, err
	}
	if owned, err := s.ownsRecord(hash); err != nil || !owned {
		return nil, err
	}
	r.Problem = problem
	return &fabric.Transaction{Writes: []fabric.Write{r.write()}}, nil
}
