package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A stock of 100 must never fall below 0, although several locations sell from it concurrently. Such a bounded counter uses the escrow
// method: the 100 are split into shares, say 60 and 40, and each location spends its own share, its escrow, without coordination. This
// file checks a transaction against that share, and records a shortage so that the commit can ask other locations for more. Each
// direction, or side, has its own escrow (crdt.Rights): Down towards the minimum, Up towards the maximum.
//
// A new counter's whole distance to its bounds, the initial escrow, belongs to the location that declared the field. Escrow is stored
// with the document, so two local transactions that spend it conflict like any two writers.
//
// Holders are identified by origin, the replica ID that a location gets each time it joins. When a location leaves or is evicted,
// another one, its successor, inherits its escrow (owners.go). The changes of the uncommitted transaction are booked under the
// placeholder crdt.Pending.Origin.

// escrowShortage is a change of a bounded counter for which this location has too little escrow.
type escrowShortage struct {
	doc      *writing
	path     value.Path
	side     crdt.Sides
	needed   int64 // the escrow that the change needs
	missing  int64 // the part of it that this location does not hold
	holders  []escrowHolder
	newValue int64 // the counter's value after the change
	bounds   crdt.Bounds
	scale    int // decimal places of the fixed-point amounts above
}

// outOfBounds reports whether the counter would leave its bounds, whichever location holds the escrow.
func (s *escrowShortage) outOfBounds() bool {
	return s.side == crdt.Down && s.newValue < s.bounds.Min || s.side == crdt.Up && s.newValue > s.bounds.Max
}

// boundsError returns the error for a change that no location could make.
func (s *escrowShortage) boundsError() *Error {
	decimal := func(n int64) value.Value { return crdt.Decimal(n, s.scale) }
	if s.side == crdt.Down {
		return failure(OutOfBounds, "%s is %s and would go below %s: %s cannot be subtracted", s.path, decimal(s.newValue+s.needed), decimal(s.bounds.Min), decimal(s.needed)).
			in(s.doc.collection.Name, s.doc.key)
	}
	return failure(OutOfBounds, "%s is %s and would go above %s: %s cannot be added", s.path, decimal(s.newValue-s.needed), decimal(s.bounds.Max), decimal(s.needed)).
		in(s.doc.collection.Name, s.doc.key)
}

// spendEscrow checks the changes of bounded counters against this location's escrow. The changes are already merged into doc.
func (c constraintCheck) spendEscrow(d *writing, doc *crdt.Document, ops []crdt.Op) {
	for i := range ops {
		op := &ops[i]
		if op.Kind != crdt.OpCount || op.Number == 0 { // OpCount adds Number to a bounded counter
			continue
		}
		c.p.needs.spendsEscrow = true
		s := escrowShortage{doc: d, path: op.Path, side: crdt.Up, needed: op.Number}
		if op.Number < 0 {
			s.side, s.needed = crdt.Down, -op.Number
		}
		if op.Sides&s.side == 0 { // the counter has no bound in this direction
			continue
		}
		a, self := accountOf(doc, d.collection, op.Path), c.p.seen.self
		committed, uncommitted := a.direct(self, s.side), a.direct(crdt.Pending.Origin, s.side)
		if committed+uncommitted >= 0 {
			continue // inherited escrow is never negative, so it cannot change the result
		}
		left := a.remaining(c.Core, self, s.side)
		if left >= 0 {
			continue
		}
		s.missing, s.newValue, s.bounds, s.scale = min(-left, s.needed), a.Sum, a.bounds, d.collection.CRDT.At(op.Path).Scale
		s.holders = c.escrowHolders(&a, s.side)
		c.p.needs.shortages = append(c.p.needs.shortages, s)
	}
}

// escrowAccount is a bounded counter with the escrow of each location.
type escrowAccount struct {
	*crdt.BoundedCounter
	coll          *schema.Collection
	bounds        crdt.Bounds
	initialHolder clock.Origin // 0 if there is no initial escrow, or it is not confirmed yet (see prepareBounds)
}

func accountOf(doc *crdt.Document, coll *schema.Collection, path value.Path) escrowAccount {
	counter := doc.Bounded(path)
	a := escrowAccount{BoundedCounter: &counter, coll: coll, bounds: coll.CRDT.At(path).Bounds}
	if a.bounds.Initial() != (crdt.Rights{}) {
		a.initialHolder = coll.InitialEscrowHolder(path)
	}
	return a
}

// direct returns an origin's escrow without what it inherited. In an unreplicated (Local) collection, all committed escrow counts,
// whichever origin recorded it.
func (a *escrowAccount) direct(o clock.Origin, side crdt.Sides) int64 {
	sum := int64(0)
	if o != crdt.Pending.Origin && (a.initialHolder == o || a.coll.Local) {
		sum = a.bounds.Initial().Of(side)
	}
	for i := range a.Rights {
		if r := a.Rights[i].Origin; r == o || a.coll.Local && r != crdt.Pending.Origin && o != crdt.Pending.Origin {
			sum += a.Rights[i].Of(side)
		}
	}
	return sum
}

// remaining returns this location's escrow after the changes of the transaction in preparation.
func (a *escrowAccount) remaining(c *Core, self clock.Origin, side crdt.Sides) int64 {
	return a.total(c, self, side) + a.direct(crdt.Pending.Origin, side)
}

// total returns an origin's escrow, including what it inherited from former members.
func (a *escrowAccount) total(c *Core, o clock.Origin, side crdt.Sides) int64 {
	sum := a.direct(o, side)
	if a.coll.Local {
		return sum
	}
	if a.initialHolder != o && a.initialHolder != 0 && c.promises.owners.successor(a.initialHolder) == o {
		sum += a.bounds.Initial().Of(side)
	}
	for i := range a.Rights {
		if r := &a.Rights[i]; r.Origin != o && r.Origin != crdt.Pending.Origin && c.promises.owners.successor(r.Origin) == o {
			sum += r.Of(side)
		}
	}
	return sum
}

// prepareBounds extends a schema change that declares bounded counters, so that it names this location as the holder of their initial
// escrow. Another member may declare the same field concurrently, and both would spend the same amount. So if there are other members,
// the escrow is pending, and unusable, until all have applied the declaration (confirmEscrow).
//
// A field that documents already have is refused, since its values were written without escrow.
func (c constraintCheck) prepareBounds(w *Write) error {
	declared, _ := w.Document.Get("crdt")
	var fields []value.Path
	var holderOptions []value.Member // the schema options that name the initial holder of each field
	for _, m := range declared.Members() {
		path, err := value.ParsePath(m.Name)
		if err != nil {
			return failure(BadArgument, "crdt declaration: %v", err).from(err)
		}
		d, err := schema.ReadDeclaration(path, m.Value)
		if err != nil || d.Sides == 0 || c.isDeclared(w, path) { // Sides is 0 for a field without bounds
			continue
		}
		pending := d.Initial() != (crdt.Rights{}) && !c.isSoleMember()
		fields, holderOptions = append(fields, path), append(holderOptions, schema.EscrowRegister(path, c.p.seen.self, pending))
	}
	if len(fields) == 0 {
		return nil
	}
	// A definition that is only copied between a fabric and its child fabrics (regions) is not checked again.
	if collection := collectionChangedBy(c.p.schema, w); collection != nil && !schema.IsCopy(w.Document) {
		if err := c.checkFieldsUnused(collection, fields); err != nil {
			return err
		}
	}
	if w.Collection == schema.Private {
		return nil // the schema is that of an unreplicated collection, which has a single holder
	}
	extra, _ := w.Document.Get("extra")
	if extra.Kind() != value.KindObject {
		extra = value.Object()
	}
	for _, r := range holderOptions {
		extra = extra.With(r.Name, r.Value)
	}
	w.Document = w.Document.With("extra", extra)
	return nil
}

// collectionChangedBy returns the collection whose schema document a write changes, or nil for a new collection.
func collectionChangedBy(s *schema.Schema, w *Write) *schema.Collection {
	collection, _ := s.Described(w.Collection, w.Key)
	return collection
}

// isDeclared reports whether a field is already declared. A repeated declaration does not move its escrow.
func (c constraintCheck) isDeclared(w *Write, field value.Path) bool {
	collection := collectionChangedBy(c.p.schema, w)
	return collection != nil && collection.Declared.At(field).Type != crdt.Register // Register is the type of an undeclared field
}

// isSoleMember reports whether this location is the only member. It makes the transaction conflict with every concurrent commit, so
// that no location can join before it commits.
func (c constraintCheck) isSoleMember() bool {
	c.p.alone = true
	members := c.p.seen.members
	if c.p.inOrder { // the transaction is being prepared under the lock that orders commits
		members = c.members // includes the changes of the group commit in progress
	}
	return len(members.Counted()) == 1
}

// checkFieldsUnused refuses fields that documents of the collection already have.
func (c constraintCheck) checkFieldsUnused(collection *schema.Collection, fields []value.Path) error {
	c.p.alone = true // conflicts with every concurrent commit
	check := &fieldCheck{core: c.Core, collection: collection, fields: fields}
	switch {
	case c.p.fieldChecks != nil:
		return c.p.fieldChecks.run(check, c.p.inOrder)
	case c.p.inOrder:
		return c.eachRecord(collection.Number, check.inspect)
	}
	space := c.keys.DocumentSpace(collection.Number)
	return each(c.db, space, layout.End(space), check.inspect)
}
