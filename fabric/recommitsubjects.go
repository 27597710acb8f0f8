package fabric

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/value"
)

// Suppose that a location is cut off, accepts a write to Alice's data, and is then evicted from the fabric. When it rejoins, Recommit
// replays the transactions that no other location received. If Alice's data was erased in the meantime, or moved to another region,
// the replay must not bring it back. This file filters such writes out.
//
// Alice is a data subject, as in the GDPR. Subjects exist only in a region: a fabric for data that must stay at certain locations.
// There, a key can name the subject that it belongs to. A subject is "gone" below if it was erased or has moved.

// WritesSubjectRecord reports whether a log entry is itself a step in moving or erasing a data subject. Recommit never replays
// such an entry: the locations that stayed in the fabric repeat the step, and may reach a different result.
func WritesSubjectRecord(changes []codec.Change) bool {
	return slices.ContainsFunc(changes, func(ch codec.Change) bool { return ch.Collection == SubjectsCollection })
}

// subjectFilter removes from a transaction the documents, stream messages and time-series points of subjects that are gone.
type subjectFilter struct {
	fabric  *Fabric
	view    *View
	dropped int
	err     error // has the code SubjectMoving if the replay must wait for a move to end
}

// shouldDrop reports whether the key's subject is gone, and then counts it as dropped. It keeps the first other error in s.err.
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

// dropsErased is shouldDrop for a name that only an erasure follows.
func (s *subjectFilter) dropsErased(subject string) bool {
	code := CodeOf(s.fabric.Scope.CheckSubject(s.view, subject))
	return code != SubjectMoving && code != SubjectMoved && s.shouldDrop(subject)
}

// apply filters a transaction, and reports whether nothing is left. If a document that the transaction wrote or read belongs to a
// subject that is gone, the rest cannot be committed, and refusal says why.
func (s *subjectFilter) apply(old *unsentTransaction) (refusal string, empty bool) {
	old.docs = slices.DeleteFunc(old.docs, func(d *unsentDocument) bool { return s.shouldDrop(d.key) })
	droppedDocs := s.dropped
	if droppedDocs > 0 || slices.ContainsFunc(old.reads, func(r strongRead) bool { return s.shouldDrop(r.key) }) {
		refusal = "it involved a data subject that has moved or was erased since"
	}
	s.dropped = droppedDocs // reads are not counted
	// old.other has the changes that are not to documents. Filter each batch of messages, and drop it if it becomes empty. A batch
	// of points is not rewritten here: it is dropped only if no point would remain.
	kept := old.other[:0]
	for _, ch := range old.other {
		left := 1
		if ch.Kind == codec.Messages {
			ch.Data, left = withoutMessages(ch.Data, func(m *codec.Message) bool {
				coll, exists := s.view.FindStream(ch.Collection)
				return anySubject(m, s.shouldDrop) || hasShardSubject(s.view.SubjectOfMessage, s.fabric.Scope.Region, m, !exists || coll.Placement == nil, s.dropsErased)
			})
		} else if ch.Kind == codec.Points {
			droppedBefore := s.dropped
			if s.filterPoints(&ch).Len() == 0 && s.dropped > droppedBefore {
				left = 0
			}
		}
		if left > 0 {
			kept = append(kept, ch)
		}
	}
	old.other = kept
	return refusal, len(old.docs)+len(old.other) == 0
}

// filterPoints returns the points of a change as a JSON array, without those in which any field names a subject that is gone.
func (s *subjectFilter) filterPoints(ch *codec.Change) value.Value {
	list, err := value.Parse(s.fabric.AppendPoints(nil, *ch), storedLimits)
	s.err = errors.Join(s.err, err)
	if s.fabric.Scope.Region == "" { // not a region, so there are no subjects
		return list
	}
	coll, exists := s.view.Collection(ch.Collection)
	namesGoneSubject := func(field value.Member) bool {
		return s.shouldDrop(field.Value.Str()) || exists && s.dropsErased(subjectOfSeriesField(s.view.SubjectOfMessage, s.fabric.Scope.Region, coll, field.Name, field.Value.Str()))
	}
	return value.Array(slices.DeleteFunc(slices.Clone(list.Items()), func(point value.Value) bool {
		// The points of a dropped collection cannot be decoded, so they may be of any subject.
		return point.Kind() != value.KindObject || slices.ContainsFunc(point.Members(), namesGoneSubject)
	})...)
}

// recommitTransaction replays a transaction, or stores it as conflict records if it is refused. Either way it first drops the writes
// of subjects that are gone. It fails while one of the transaction's subjects is moving.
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
