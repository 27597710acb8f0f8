package fabric

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// This file answers the requests about rows that other scopes refer to. Package spanning describes the protocol.

// crossingStage is one attempt at a stage of a SpanningCall about references.
type crossingStage struct {
	*SpanningCall
	reservationRecords       // coll is nil until ReferencesCollection exists
	view               *View // at least as new as the transaction's snapshot
}

func (u *SpanningCall) prepareCrossing(p *Prepared) (_ *Prepared, err error) {
	s := &crossingStage{SpanningCall: u, view: u.Core.NewView(p.wallMs)}
	defer func() { _ = s.view.Close() }() // it was only read
	s.reservationRecords, _ = referenceRecords(u.Core, p)
	s.Reply.Items = make([]spanning.Item, len(u.Request.Items))
	parents, exists := s.view.Collection(u.Request.Collection)
	switch op := u.Request.Op; {
	case op == spanning.RecheckChildren:
		err = s.deactivateReferences()
	case op >= spanning.FindChildren:
		err = s.answerChildren()
	case !exists:
		s.Reply.Busy = "the collection has not reached all locations"
	case op == spanning.MarkParents:
		err = s.markParents(parents)
	default:
		err = s.findParents(parents, op == spanning.KeepParents)
		s.settles = s.settles || u.Request.Settled
	}
	if err != nil {
		return nil, err
	}
	return s.p, s.p.hashBody()
}

// createRecords makes the stage create ReferencesCollection, and then begin again.
func (s *crossingStage) createRecords() (err error) {
	s.again, s.repeats = true, true
	s.p, err = s.core.prepareSchema(func(current *schema.Schema) ([]Write, error) {
		return createInternal(current, ReferencesCollection), nil
	}, s.p.wallMs, s.p.inOrder)
	return err
}

// hasParent reports whether a row can get children. One that only its present children keep visible cannot: it goes without a removal.
func (s *crossingStage) hasParent(parents *Collection, key string) (bool, error) {
	key = parents.Placement.WholeKeys(key)[0]
	record, found, err := s.view.reader.Get(s.core.keys.Document(nil, parents.Number, key))
	if err != nil || !found || codec.RecordHidden(record) || codec.RecordRetained(record) {
		return false, err
	}
	switch err = (Scope{Region: s.core.region}).CheckSubject(s.view, key); CodeOf(err) {
	case SubjectMoving:
		s.Reply.Busy = "the data subject of a referenced document is moving"
		return false, nil
	case SubjectMoved, SubjectErased:
		return false, nil
	}
	return err == nil, err
}

// findParents reads rows, marks and registration from one snapshot. A failed lookup registers nothing, so it makes no removal dearer.
func (s *crossingStage) findParents(parents *Collection, keeps bool) (err error) {
	registers := len(s.Request.Items) == 0
	for i, item := range s.Request.Items {
		if s.Reply.Items[i].Held, err = s.hasParent(parents, item.Key); err != nil {
			return err
		}
		if keeps && !s.Reply.Items[i].Held {
			s.Reply.Items[i].Erased = CodeOf(Scope{Region: s.core.region}.CheckSubject(s.view, parents.Placement.WholeKeys(item.Key)[0])) == SubjectErased
		}
		if keeps && s.Reply.Items[i].Held {
			if registers, err = true, s.cancelRemoval(parents, item.Key); err != nil {
				return err
			}
		}
	}
	if !keeps || !registers || s.again || s.Reply.Redirect != "" {
		return nil
	}
	return s.register(parents)
}

// cancelRemoval removes this location's mark on a row, and redirects to another location that has one.
func (s *crossingStage) cancelRemoval(parents *Collection, key string) error {
	records, exists := s.view.state.schema.Collection(ReferencesCollection)
	if !exists || s.coll == nil { // register begins again
		return nil
	}
	prefix := s.core.keys.Document(nil, records.Number, markPrefix(parents.Name, key))
	return each(s.view.reader, prefix, layout.End(prefix), func(storeKey, record []byte) error {
		number, err := strconv.ParseUint(string(storeKey[len(prefix):]), 10, 32)
		by, members := clock.Origin(number), s.view.state.members
		switch {
		case err != nil || codec.RecordHidden(record) || members.StateOf(by) == member.Closed:
			return err
		case by != s.p.seen.self:
			s.Reply.Redirect = nameOf(members, by)
			return nil
		}
		s.again, s.repeats = true, true
		return s.update(markKey(parents.Name, key, by), func(*writing) value.Value { return value.Null() })
	})
}

// register takes two stages. After the first, this member has all removals that did not know of the referring scope.
func (s *crossingStage) register(parents *Collection) error {
	if s.coll == nil {
		return s.createRecords()
	}
	name := s.Request.ID + " " + s.Request.Scope
	registry, found, err := s.view.read(s.coll, registryKey(parents))
	if err != nil {
		return err
	}
	flagsIn := func(doc value.Value) int64 {
		field, _ := doc.Get(name)
		flags, _ := field.Int64()
		return flags
	}
	wanted := int64(registrationStable)
	if isReferencedBy(parents, s.Request.ID) {
		wanted |= registrationLinked
	} else if parents.Placement == nil { // removals of global rows read the registrations only if they know of a foreign key
		s.Reply.Busy = "the declaration has not reached this location"
		return nil
	}
	if found && flagsIn(value.Lazy(slices.Clone(registry.Text)))&wanted == wanted {
		return nil
	}
	s.settles, s.again = s.stage == 0, s.stage == 0
	return s.update(registryKey(parents), func(d *writing) value.Value {
		doc, flags := d.value, flagsIn(d.value)
		if doc.IsNull() {
			doc = value.Object()
		}
		if flags |= wanted & registrationLinked; s.stage > 0 {
			flags |= registrationStable
		}
		return doc.With(name, value.Int(flags))
	})
}

// markParents keeps the marks that exist, so that concurrent removals of a row do not cancel each other.
func (s *crossingStage) markParents(parents *Collection) error {
	if s.coll == nil {
		return s.createRecords()
	}
	s.settles = true
	version := value.Object().With("v", value.String(strconv.FormatUint(s.core.random(), 36)))
	for i, item := range s.Request.Items {
		_, found, err := s.view.read(parents, item.Key)
		if found {
			err = s.update(markKey(parents.Name, item.Key, s.p.seen.self), func(d *writing) value.Value {
				mark := version
				if d.exists {
					mark = d.value
				}
				s.Reply.Items[i].Version = stringField(mark, "v")
				return mark
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
