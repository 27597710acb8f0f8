package fabric

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/value"
)

// WritesSubjectRecord reports whether a log entry is a step in moving or erasing a data subject (a person). Recommit never
// replays such an entry: the remaining members repeat the step, and may reach a different result.
func WritesSubjectRecord(changes []codec.Change) bool {
	return slices.ContainsFunc(changes, func(ch codec.Change) bool { return ch.Collection == SubjectsCollection })
}

// subjectFilter keeps Recommit from bringing back personal data. A location that returns after an eviction commits its
// unreplicated transactions again, but a data subject may since have been closed: erased, or moved to another region. The
// filter takes the documents, messages and time-series points of such subjects out of a transaction.
type subjectFilter struct {
	fabric  *Fabric
	view    *View
	dropped int
	err     error // SubjectMoving if the transaction has to wait
}

// shouldDrop reports whether the key's data subject has moved or was erased, and then counts it as dropped. It keeps any other error in s.err.
func (s *subjectFilter) shouldDrop(key string) bool {
	err := s.fabric.Scope.CheckSubject(s.view, key)
	if code := CodeOf(err); code == SubjectErased || code == SubjectMoved {
		s.dropped++
		return true
	}
	if s.err == nil {
		s.err = err
	}
	return false
}

// apply filters a transaction, and reports whether nothing is left. If a document that the transaction wrote or read belongs to a
// closed subject, the rest cannot be committed, and refusal says why.
func (s *subjectFilter) apply(old *unsentTransaction) (refusal string, empty bool) {
	old.docs = slices.DeleteFunc(old.docs, func(d *unsentDocument) bool { return s.shouldDrop(d.key) })
	documents := s.dropped
	if documents > 0 || slices.ContainsFunc(old.reads, func(r strongRead) bool { return s.shouldDrop(r.key) }) {
		refusal = "it involved a data subject that has moved or was erased since"
	}
	s.dropped = documents // reads are not counted
	// Remove the subjects' messages from each batch, and drop a batch that becomes empty. A change with time-series points is dropped
	// if all of its points belong to closed subjects.
	kept := old.other[:0]
	for _, ch := range old.other {
		left := 1
		if ch.Kind == codec.Messages {
			ch.Data, left = withoutMessages(ch.Data, s.shouldDrop)
		} else if before := s.dropped; ch.Kind == codec.Points && s.filterPoints(&ch).Len() == 0 && s.dropped > before {
			left = 0
		}
		if left > 0 {
			kept = append(kept, ch)
		}
	}
	old.other = kept
	return refusal, len(old.docs)+len(old.other) == 0
}

// filterPoints returns the points of a change that name no closed subject.
func (s *subjectFilter) filterPoints(ch *codec.Change) value.Value {
	list, err := value.Parse(s.fabric.AppendPoints(nil, *ch), storedLimits)
	if s.err = errors.Join(s.err, err); s.fabric.Scope.Region == "" {
		return list
	}
	return value.Array(slices.DeleteFunc(slices.Clone(list.Items()), func(point value.Value) bool {
		// The points of a dropped collection cannot be decoded, so they may be of any subject.
		return point.Kind() != value.KindObject || slices.ContainsFunc(point.Members(), func(m value.Member) bool { return s.shouldDrop(m.Value.Str()) })
	})...)
}

// recommitTransaction commits an old transaction again, or stores it among the conflicts. It drops the writes to closed data subjects,
// and fails while one of its subjects is moving.
func (r *Recommit) recommitTransaction(ctx context.Context, old *unsentTransaction) (outcome RecommitOutcome, err error) {
	if r.Fabric.Scope.Region == "" {
		return r.commitOrRefuse(ctx, old, "")
	}
	filter := subjectFilter{fabric: r.Fabric, view: r.Fabric.View()}
	refusal, empty := filter.apply(old)
	if err = errors.Join(filter.err, filter.view.Close()); err == nil && !empty {
		outcome, err = r.commitOrRefuse(ctx, old, refusal)
	}
	if err == nil {
		r.Dropped += filter.dropped
	}
	return outcome, err
}
