package sim

import (
	"fmt"
	"maps"
	"strconv"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

const (
	accountsName = "accounts" // gains and loses a unique key, a check and a bounded counter
	paymentsName = "payments" // gains and loses a reference to accounts, and the declaration of strong (single-writer) documents
	visitsName   = "visits"   // is created with different placements or none, expires, and is dropped
	byKey        = `{"by":"_key"}`

	noteOption   = "note" // a setting of accounts that each change gives a new value
	accountCheck = "low <= high"
	minCredit    = -6
)

// placedSpec describes a collection whose rows are stored in regions. placement is the JSON rule that chooses the region;
// if it is empty, the rows stay in the parent fabric.
func placedSpec(name, placement string) fabric.CollectionSpec {
	spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}
	if placement != "" {
		spec.Extra = map[string]string{schema.ExtraPlacement: placement}
	}
	return spec
}

// definitionWork changes schemas in the parent fabric while clients write to its regions, and copies the changes to the regions.
// It checks that every constraint (promise) that a member reports as active holds.
type definitionWork struct {
	p        *planet
	notes    int                         // the last value of noteOption
	versions map[string]string           // by value of noteOption: the version of the change that set it
	newest   map[*fabric.Core]string     // the highest of them that a core has shown
	copied   map[*site][2]*schema.Schema // the schemas of parent and region when there was last nothing to copy
}

func newDefinitionWork(p *planet) *definitionWork {
	return &definitionWork{p: p, versions: map[string]string{}, newest: map[*fabric.Core]string{}, copied: map[*site][2]*schema.Schema{}}
}

func schemaOf(core *fabric.Core) *schema.Schema {
	v := core.NewView(wallBase)
	defer func() { _ = v.Close() }()
	return v.Ground().Schema
}

func (d *definitionWork) plan() {
	p := d.p
	p.untilCalm(700_000, func() {
		kind := p.rng.below(8)
		for range 1 + p.rng.below(2) { // two changes of one kind are concurrent
			if s := p.anyIdle(p.parent); s != nil {
				s.submitSchema(d.change(s, kind))
			}
		}
	})
	p.untilCalm(400_000, func() {
		if s := p.anyIdle(p.parent); s != nil {
			d.notes++
			options := map[string]string{noteOption: strconv.Itoa(d.notes)}
			if p.rng.chance(20) && p.evict(s.name, 800_000) {
				options["last of "+s.book()] = "true" // only its regions get this change
			}
			s.submitSchema(fabric.SetProperties(accountsName, fabric.Properties{Extra: options}))
		}
	})
	p.untilCalm(60_000, func() {
		if s := p.anyIdle(pick(&p.rng, p.regions())); s != nil {
			d.checkPromises(s)
			p.commit(s, &fabric.Transaction{Writes: []fabric.Write{d.write(s)}}, nil)
		}
	})
}

// change returns a random schema change. kind, from 0 to 7, selects the part of the schema that it affects.
func (d *definitionWork) change(s *site, kind int) fabric.SchemaChange {
	rng := &d.p.rng
	var index fabric.Index
	switch kind {
	case 0, 1:
		return d.declare(s, accountsName, false, pick(rng, []string{`{"unique":[["email"]]}`, `{"check":["` + accountCheck + `"]}`,
			`{"unique":[["email"]],"check":["` + accountCheck + `"]}`, `{"unique":null}`, `{"check":null}`}))
	case 2:
		return d.declare(s, paymentsName, rng.chance(30), pick(rng, []string{`{"reference":{"account":"accounts"}}`, `{"reference":{"account":"accounts"}}`, `null`}))
	case 3:
		return fabric.SetProperties(accountsName, fabric.Properties{CRDT: map[string]value.Value{"credit": parse(fmt.Sprintf(`{"type":"counter","min":%d}`, minCredit))}})
	case 4, 5:
		return fabric.CreateCollection(placedSpec(visitsName, pick(rng, []string{"", byKey, `{"here":["eu"]}`, `{"here":["us","ap"]}`})), nil)
	}
	return pick(rng, []fabric.SchemaChange{fabric.DropCollection(visitsName), fabric.DropIndex(visitsName, "by_at", &index),
		fabric.CreateIndex(visitsName, fabric.IndexSpec{Name: "by_at", Type: schema.TTL, Fields: []string{"at"}, ExpireAfter: 1}, &index),
		fabric.CreateIndex(visitsName, fabric.IndexSpec{Name: "by_at", Type: schema.Persistent, Fields: []string{"at"}}, &index)})
}

func (d *definitionWork) declare(s *site, collection string, strong bool, invariants string) fabric.SchemaChange {
	declaration, err := schema.Declare(new(value.Bool(strong)), new(parse(invariants)))
	if d.p.ok(s, err) {
		d.p.ok(s, fabric.NameFields(&declaration, s.compileCheck))
	}
	declaration.By, declaration.Number = s.self, d.p.rng.next()>>12|1 // nonzero, and exact as a JSON number
	return fabric.SetProperties(collection, fabric.Properties{Declaration: &declaration})
}

// write returns a write that may break a promise unless the member enforces it.
func (d *definitionWork) write(s *site) fabric.Write {
	rng := &d.p.rng
	anyKey := func() string { return fmt.Sprintf("%s:%s%d", s.w.scope.region, canaryPrefix, rng.below(3)) }
	key := anyKey()
	patch := func(collection, field string, v value.Value) fabric.Write {
		return fabric.NewWrite(fabric.UpsertPatch, collection, key, value.Object().With(field, v))
	}
	switch rng.below(8) {
	case 0:
		return patch(visitsName, "at", value.Int(s.wall()/1000))
	case 1:
		return patch(paymentsName, "account", value.String(anyKey()))
	case 2:
		return fabric.NewWrite(fabric.Remove, pick(rng, []string{accountsName, paymentsName}), key, value.Null())
	case 3, 4:
		return patch(accountsName, pick(rng, []string{"low", "high", "high"}), value.Int(rng.between(0, 3)))
	case 5:
		if c, ok := schemaOf(s.core).Collection(accountsName); ok && c.Declared.At(value.Path{"credit"}).Type != crdt.Register {
			return patch(accountsName, "credit", value.Int(rng.between(minCredit, -3)))
		}
	}
	return patch(accountsName, "email", value.Int(rng.between(1, 5)))
}

// copy does one round of regionschema.Copier at a member of a region. It reports whether the region's schema was up to date.
func (d *definitionWork) copy(s *site) bool {
	p, parent := d.p, d.p.parent.siteNamed(s.name)
	if !parent.serves() {
		return false
	}
	above, below := schemaOf(parent.core), schemaOf(s.core)
	if d.copied[s] == [2]*schema.Schema{above, below} {
		return true
	}
	d.checkNote(parent, above)
	d.checkNote(s, below)
	down, up := p.tamperCopies(above, below, regionschema.ToRegion(above, below, s.w.scope.region), regionschema.ToParent(above, below))
	if down != nil {
		p.count.Copies++
		s.submitSchema(down)
	}
	if up != nil {
		p.count.CopiesBack++
		parent.submitSchema(up)
	}
	if down == nil && up == nil {
		d.copied[s] = [2]*schema.Schema{above, below}
	}
	return down == nil
}

// checkNote fails if a setting returns to the value of an earlier change.
func (d *definitionWork) checkNote(s *site, current *schema.Schema) {
	c, ok := current.Collection(accountsName)
	if !ok {
		return
	}
	note := c.Extra[noteOption]
	if _, known := d.versions[note]; !known { // the parent shows each note before any copy of it
		d.versions[note] = c.Definition.Versions()["extra/"+noteOption]
	}
	if d.versions[note] < d.newest[s.core] {
		d.p.fail(check.Definitions, s, "a setting went back to change %s", note)
	}
	d.newest[s.core] = d.versions[note]
}

func (d *definitionWork) checkPromises(s *site) {
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	each := func(collection, promise string, holds func(doc value.Value) bool) {
		if c, ok := v.Collection(collection); !ok || promise != "" && !c.Active(promise) {
			return
		} else if promise != "" {
			d.p.count.ActiveReads++
		}
		d.p.ok(s, v.Each(collection, "", false, func(doc fabric.Document) bool {
			if !holds(parse(string(doc.Text))) {
				d.p.fail(check.Invariants, s, "%s is %s, which breaks the active promise %s", doc.ID(), doc.Text, promise)
			}
			return true
		}))
	}
	field := func(doc value.Value, name string) value.Value {
		member, _ := doc.Get(name)
		return member
	}
	holders := map[int64]int{}
	each(accountsName, schema.NameOf(schema.Unique, "email"), func(doc value.Value) bool {
		email, set := field(doc, "email").Int64()
		holders[email]++
		return !set || holders[email] == 1
	})
	each(accountsName, schema.NameOf(schema.Check, accountCheck), func(doc value.Value) bool {
		low, _ := field(doc, "low").Int64()
		high, set := field(doc, "high").Int64()
		return !set || low <= high
	})
	each(accountsName, "", func(doc value.Value) bool {
		credit, _ := field(doc, "credit").Int64()
		return credit >= minCredit
	})
	each(paymentsName, schema.NameOf(schema.Referring, "account"), func(doc value.Value) bool {
		_, found, err := v.Get(accountsName, field(doc, "account").Str())
		return found && err == nil
	})
}

// unsettled says how the definitions at the member of a region differ from the parent's, or what is not activated yet.
func (d *definitionWork) unsettled(s *site) string {
	above, below := schemaOf(d.p.parent.live()[0].core), schemaOf(s.core)
	for key, def := range above.Definitions() {
		if !def.Dropped && def.Placement.Includes(s.w.scope.region) && below.Definition(key) == nil {
			return key + " was not copied"
		}
	}
	for key, def := range below.Definitions() {
		if other := above.Definition(key); other == nil || other.Dropped != def.Dropped || !def.Dropped && !maps.Equal(def.Versions(), other.Versions()) {
			return "the definition of " + key + " differs from the parent's"
		}
	}
	for _, c := range below.All() {
		for _, state := range c.States() {
			if !state.Active && state.Broken.Count == 0 {
				return state.Name + " of " + c.Name + " is neither active nor broken"
			}
		}
		if len(c.PendingEscrow) > 0 {
			return "no member holds the escrow of " + c.Name
		}
	}
	return ""
}

// checkEnd verifies that the parent's schema routes to every regional collection, and that the parent stores no regional data.
func (d *definitionWork) checkEnd() {
	p := d.p
	for _, w := range p.regions() {
		s := w.live()[0]
		d.checkPromises(s)
		for _, c := range schemaOf(s.core).All() {
			above, ok := schemaOf(p.parent.live()[0].core).Collection(c.Name)
			if c.Definition != nil && (!ok || above.Placement == nil || above.Generation != c.Generation || !above.Placement.Includes(w.scope.region)) {
				p.fail(check.Definitions, s, "the parent does not lead to the rows of %s", c.Key())
			}
		}
	}
	for _, s := range p.parent.live() {
		if key, found := p.search(s, canaryPrefix); found {
			p.fail(check.Residency, s, "regional data is stored under %q", key)
		}
	}
}
