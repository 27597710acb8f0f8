package fabric

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A location changes a bounded counter without asking anybody, as far as its rights go (package crdt). They are part of the
// document's record, so that two transactions of this location which spend them meet as any two writers of a document do.
// What a closed incarnation had counts for its heir.

// shortage is a change of a bounded counter for which this location has too few rights.
type shortage struct {
	doc     *writing
	path    value.Path
	side    crdt.Sides
	wanted  int64 // rights that the change takes
	missing int64 // of these
	others  []holding
	after   int64 // what the counter would hold
	bounds  crdt.Bounds
	scale   int
}

// beyond says whether the counter itself would leave its bounds, wherever the rights are.
func (s *shortage) beyond() bool {
	return s.side == crdt.Down && s.after < s.bounds.Min || s.side == crdt.Up && s.after > s.bounds.Max
}

// refusal is for a change that no location could make.
func (s *shortage) refusal() *Error {
	decimal := func(n int64) value.Value { return crdt.Decimal(n, s.scale) }
	if s.side == crdt.Down {
		return failure(OutOfBounds, "%s is %s and would go below %s: %s cannot be subtracted", s.path, decimal(s.after+s.wanted), decimal(s.bounds.Min), decimal(s.wanted)).
			in(s.doc.collection.Name, s.doc.key)
	}
	return failure(OutOfBounds, "%s is %s and would go above %s: %s cannot be added", s.path, decimal(s.after-s.wanted), decimal(s.bounds.Max), decimal(s.wanted)).
		in(s.doc.collection.Name, s.doc.key)
}

// spend checks the changes of bounded counters, which are merged into the document, against the rights of this location.
func (c promising) spend(d *writing, doc *crdt.Document, ops []crdt.Op) {
	for i := range ops {
		op := &ops[i]
		if op.Kind != crdt.OpCount || op.Number == 0 {
			continue
		}
		c.p.needs.spends = true
		s := shortage{doc: d, path: op.Path, side: crdt.Up, wanted: op.Number}
		if op.Number < 0 {
			s.side, s.wanted = crdt.Down, -op.Number
		}
		if op.Sides&s.side == 0 {
			continue
		}
		a, self := accountOf(doc, d.collection, op.Path), c.p.seen.self
		if a.own(self, s.side)+a.own(crdt.Pending.Origin, s.side) >= 0 {
			continue // nobody is left less than nothing, so what it may have inherited need not be looked at
		}
		left := a.here(c.Core, self, s.side)
		if left >= 0 {
			continue
		}
		s.missing, s.after, s.bounds, s.scale = min(-left, s.wanted), a.Sum, a.bounds, d.collection.CRDT.At(op.Path).Scale
		s.others = c.holdersOf(&a, s.side)
		c.p.needs.short = append(c.p.needs.short, s)
	}
}

// account is a bounded counter and where it is.
type account struct {
	*crdt.Bounded
	in     *schema.Collection
	bounds crdt.Bounds
	from   clock.Origin // has the initial rights, 0 when there are none or nobody may spend them yet
}

func accountOf(doc *crdt.Document, in *schema.Collection, path value.Path) account {
	counter := doc.Bounded(path)
	a := account{Bounded: &counter, in: in, bounds: in.CRDT.At(path).Bounds}
	if a.bounds.Initial() != (crdt.Rights{}) {
		a.from = in.InitialRightsOf(path)
	}
	return a
}

// own is what an origin may subtract or add without what it inherited.
func (a *account) own(o clock.Origin, side crdt.Sides) int64 {
	sum := int64(0)
	if o != crdt.Pending.Origin && (a.from == o || a.in.Local) {
		sum = a.bounds.Initial().Of(side)
	}
	for i := range a.Rights {
		if r := a.Rights[i].Origin; r == o || a.in.Local && r != crdt.Pending.Origin && o != crdt.Pending.Origin {
			sum += a.Rights[i].Of(side)
		}
	}
	return sum
}

// here is what this location may subtract or add after what a transaction without a stamp does.
func (a *account) here(c *Core, self clock.Origin, side crdt.Sides) int64 {
	return a.of(c, self, side) + a.own(crdt.Pending.Origin, side)
}

// of is what an origin may subtract or add, with what closed incarnations left to it.
func (a *account) of(c *Core, o clock.Origin, side crdt.Sides) int64 {
	sum := a.own(o, side)
	if a.in.Local {
		return sum
	}
	if a.from != o && a.from != 0 && c.owners.heir(a.from) == o {
		sum += a.bounds.Initial().Of(side)
	}
	for i := range a.Rights {
		if r := &a.Rights[i]; r.Origin != o && r.Origin != crdt.Pending.Origin && c.owners.heir(r.Origin) == o {
			sum += r.Of(side)
		}
	}
	return sum
}

// AllowBounds is AllowPromises for crdt declarations that have bounds. Others need nothing.
func AllowBounds(ctx context.Context, f *Fabric, declarations map[string]value.Value) error {
	for text, shape := range declarations {
		path, err := value.ParsePath(text)
		if err != nil {
			continue // the declaration itself is refused
		}
		if d, err := crdt.ParseDeclaration(path, shape); err == nil && d.Sides != 0 {
			return AllowPromises(ctx, f)
		}
	}
	return nil
}

// declaresBounds prepares a schema change for the bounded counters that it declares. The rights that exist from the start belong to
// the location that declares. While there are others, they are pending (settleRights): another location may declare the same field
// at this moment. A field that documents have already is refused: what they hold there came about without rights.
func (c promising) declaresBounds(w *Write) error {
	declared, _ := w.Document.Get("crdt")
	var fields []value.Path
	var registers []value.Member
	for _, m := range declared.Members() {
		path, err := value.ParsePath(m.Name)
		if err != nil {
			return failure(BadArgument, "crdt declaration: %v", err).from(err)
		}
		d, err := schema.ReadDeclaration(path, m.Value)
		if err != nil || d.Sides == 0 || c.declared(w, path) {
			continue
		}
		pending := d.Initial() != (crdt.Rights{}) && !c.aloneHere()
		fields, registers = append(fields, path), append(registers, schema.RightsRegister(path, c.p.seen.self, pending))
	}
	if len(fields) == 0 {
		return nil
	}
	if collection := changedBy(c.p.schema, w); collection != nil {
		if err := c.unused(collection, fields); err != nil {
			return err
		}
	}
	if w.Collection == schema.Private {
		return nil // all rights are here
	}
	extra, _ := w.Document.Get("extra")
	if extra.Kind() != value.KindObject {
		extra = value.Object()
	}
	for _, r := range registers {
		extra = extra.With(r.Name, r.Value)
	}
	w.Document = w.Document.With("extra", extra)
	return nil
}

// changedBy finds the collection whose schema document a write changes, nil for a new one.
func changedBy(s *schema.Schema, w *Write) *schema.Collection {
	collection, _ := s.Described(w.Collection, w.Key)
	return collection
}

// declared says whether a field is declared already. Then the rights have their owner, whoever repeats the declaration.
func (c promising) declared(w *Write, field value.Path) bool {
	collection := changedBy(c.p.schema, w)
	return collection != nil && collection.Declared.At(field).Type != crdt.Register
}

// aloneHere says whether no other location can have written anything that is not here. Nobody may join before the transaction is
// sequenced: whoever joins later begins with what it writes.
func (c promising) aloneHere() bool {
	c.p.alone = true
	members := c.p.seen.members
	if c.p.inOrder {
		members = c.members // with those of the open group
	}
	return len(members.Counted()) == 1
}

// unused refuses fields that documents of the collection have.
func (c promising) unused(collection *schema.Collection, fields []value.Path) error {
	c.p.alone = true
	look := func(dkey, record []byte) error {
		if codec.RecordHidden(record) {
			return nil
		}
		doc := value.Lazy(codec.RecordText(record))
		i := slices.IndexFunc(fields, func(path value.Path) bool { _, there := doc.At(path); return there })
		if i < 0 {
			return nil
		}
		key := string(dkey[layout.PrefixLen+5:])
		return failure(BadArgument, "crdt declaration of %q: documents have this field already, such as %s, and a counter with min or max must begin with its declaration: declare a new field, and copy the values", fields[i], key).
			in(collection.Name, key)
	}
	if c.p.inOrder {
		return c.eachRecord(collection.Number, look)
	}
	space := c.keys.DocumentSpace(collection.Number)
	return each(c.db, space, layout.End(space), look)
}
