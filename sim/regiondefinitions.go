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

// This simulator workload changes the schemas of geo-partitioned collections while clients write to them and faults occur. Their
// rows live in regions, child fabrics that only some locations store. A *site is one location's replica of the parent or of a
// region, and its core is that replica's state machine.
//
// Suppose that a client adds a unique key in the parent. Each replica of a region copies the change asynchronously. The region later
// reports the constraint as active, or as broken if existing rows violate it. Settings are also copied back, because removing a
// location by force (eviction) can lose a change in the parent that a region already has.

const (
	accountsName   = "accounts" // gains and loses a unique key, a check and a bounded counter
	paymentsName   = "payments" // gains and loses a foreign key to accounts, and single-writer mode
	visitsName     = "visits"   // is created with different partitioning rules or none, expires, and is dropped
	placementByKey = `{"by":"_key"}`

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

// schemaDriver runs the workload. It checks that the schemas converge, that no setting reverts to an older value, and that every
// constraint holds wherever it is reported as active.
type schemaDriver struct {
	p             *planet                     // the simulation run
	lastNote      int                         // the last value of noteOption
	versions      map[string]string           // by value of noteOption: the version of the change that set it
	newestVersion map[*fabric.Core]string     // the highest of those versions that each replica has had
	copied        map[*site][2]*schema.Schema // the schemas of parent and region when there was last nothing to copy
}

func newSchemaDriver(p *planet) *schemaDriver {
	return &schemaDriver{p: p, versions: map[string]string{}, newestVersion: map[*fabric.Core]string{}, copied: map[*site][2]*schema.Schema{}}
}

func schemaOf(core *fabric.Core) *schema.Schema {
	v := core.NewView(wallBase)
	defer func() { _ = v.Close() }()
	return v.Ground().Schema
}

// plan schedules three actions that repeat for as long as faults are injected: random schema changes, new values of noteOption, and
// writes in the regions. The numbers are mean intervals in microseconds.
func (d *schemaDriver) plan() {
	p := d.p
	p.repeatUntilHealed(700_000, func() {
		kind := p.rng.below(8)
		for range 1 + p.rng.below(2) { // two changes of one kind are concurrent
			if s := p.pickIdle(p.parent); s != nil {
				s.submitSchema(d.randomChange(s, kind))
			}
		}
	})
	p.repeatUntilHealed(400_000, func() {
		if s := p.pickIdle(p.parent); s != nil {
			d.lastNote++
			options := map[string]string{noteOption: strconv.Itoa(d.lastNote)}
			// Sometimes evict the location. It is cut off in the parent at once and in its regions 0.8 s later, so that this change,
			// marked with an option of its own, can survive only by being copied back.
			if p.rng.chance(20) && p.evict(s.name, 800_000) {
				options["last of "+s.book()] = "true"
			}
			s.submitSchema(fabric.SetProperties(accountsName, fabric.Properties{Extra: options}))
		}
	})
	p.repeatUntilHealed(60_000, func() {
		if s := p.pickIdle(pick(&p.rng, p.regions())); s != nil {
			d.checkConstraints(s)
			p.commit(s, &fabric.Transaction{Writes: []fabric.Write{d.randomWrite(s)}}, nil)
		}
	})
}

// randomChange returns a random schema change. kind, from 0 to 7, selects the part of the schema that it affects.
func (d *schemaDriver) randomChange(s *site, kind int) fabric.SchemaChange {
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
		return fabric.CreateCollection(placedSpec(visitsName, pick(rng, []string{"", placementByKey, `{"here":["eu"]}`, `{"here":["us","ap"]}`})), nil)
	}
	return pick(rng, []fabric.SchemaChange{fabric.DropCollection(visitsName), fabric.DropIndex(visitsName, "by_at", &index),
		fabric.CreateIndex(visitsName, fabric.IndexSpec{Name: "by_at", Type: schema.TTL, Fields: []string{"at"}, ExpireAfter: 1}, &index),
		fabric.CreateIndex(visitsName, fabric.IndexSpec{Name: "by_at", Type: schema.Persistent, Fields: []string{"at"}}, &index)})
}

// declare returns the change that sets a collection's constraints, given as JSON, and whether each of its documents has a single writer (strong).
func (d *schemaDriver) declare(s *site, collection string, strong bool, constraints string) fabric.SchemaChange {
	declaration, err := schema.Declare(new(value.Bool(strong)), new(parse(constraints)))
	if d.p.ok(s, err) {
		d.p.ok(s, fabric.RecordCheckFields(&declaration, s.compileCheck))
	}
	// Number identifies the declaration. It must be nonzero, and has 52 bits so as to be exact in JSON.
	declaration.By, declaration.Number = s.self, d.p.rng.next()>>12|1
	return fabric.SetProperties(collection, fabric.Properties{Declaration: &declaration})
}

// randomWrite returns a write that may violate a constraint unless the replica enforces it.
func (d *schemaDriver) randomWrite(s *site) fabric.Write {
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
		// Write credit only after it has been declared as a counter.
		if c, ok := schemaOf(s.core).Collection(accountsName); ok && c.Declared.At(value.Path{"credit"}).Type != crdt.Register {
			return patch(accountsName, "credit", value.Int(rng.between(minCredit, -3)))
		}
	}
	return patch(accountsName, "email", value.Int(rng.between(1, 5)))
}

// copySchema does one round of regionschema.Copier at a replica of a region. It reports whether the region's schema was up to date.
func (d *schemaDriver) copySchema(s *site) bool {
	p, parent := d.p, d.p.parent.siteNamed(s.name)
	if !parent.serves() {
		return false
	}
	parentSchema, regionSchema := schemaOf(parent.core), schemaOf(s.core)
	if d.copied[s] == [2]*schema.Schema{parentSchema, regionSchema} {
		return true
	}
	d.checkNote(parent, parentSchema)
	d.checkNote(s, regionSchema)
	toRegion := regionschema.ToRegion(parentSchema, regionSchema, s.w.scope.region)
	toParent := regionschema.ToParent(parentSchema, regionSchema)
	toRegion, toParent = p.tamperSchemaCopies(parentSchema, regionSchema, toRegion, toParent) // applies an injected bug, if any
	if toRegion != nil {
		p.count.Copies++
		s.submitSchema(toRegion)
	}
	if toParent != nil {
		p.count.CopiesBack++
		parent.submitSchema(toParent)
	}
	if toRegion == nil && toParent == nil {
		d.copied[s] = [2]*schema.Schema{parentSchema, regionSchema}
	}
	return toRegion == nil
}

// checkNote fails if a setting returns to the value of an earlier change.
func (d *schemaDriver) checkNote(s *site, current *schema.Schema) {
	c, ok := current.Collection(accountsName)
	if !ok {
		return
	}
	note := c.Extra[noteOption]
	if _, known := d.versions[note]; !known { // the parent shows each note before any copy of it
		d.versions[note] = c.Definition.Versions()["extra/"+noteOption]
	}
	if d.versions[note] < d.newestVersion[s.core] {
		d.p.fail(check.Definitions, s, "a setting went back to change %s", note)
	}
	d.newestVersion[s.core] = d.versions[note]
}

// checkConstraints verifies that a replica's documents satisfy its active constraints and the counter's bound.
func (d *schemaDriver) checkConstraints(s *site) {
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	checkAll := func(collection, constraint string, holds func(doc value.Value) bool) {
		if c, ok := v.Collection(collection); !ok || constraint != "" && !c.Active(constraint) {
			return
		} else if constraint != "" {
			d.p.count.ActiveReads++
		}
		d.p.ok(s, v.Each(collection, "", false, func(doc fabric.Document) bool {
			if !holds(parse(string(doc.Text))) {
				d.p.fail(check.Invariants, s, "%s is %s, which violates the active constraint %s", doc.ID(), doc.Text, constraint)
			}
			return true
		}))
	}
	field := func(doc value.Value, name string) value.Value {
		member, _ := doc.Get(name)
		return member
	}
	emailUses := map[int64]int{}
	checkAll(accountsName, schema.NameOf(schema.Unique, "email"), func(doc value.Value) bool {
		email, set := field(doc, "email").Int64()
		emailUses[email]++
		return !set || emailUses[email] == 1
	})
	checkAll(accountsName, schema.NameOf(schema.Check, accountCheck), func(doc value.Value) bool {
		low, _ := field(doc, "low").Int64()
		high, set := field(doc, "high").Int64()
		return !set || low <= high
	})
	checkAll(accountsName, "", func(doc value.Value) bool {
		credit, _ := field(doc, "credit").Int64()
		return credit >= minCredit
	})
	checkAll(paymentsName, schema.NameOf(schema.ReferenceKind, "account"), func(doc value.Value) bool {
		_, found, err := v.Get(accountsName, field(doc, "account").Str())
		return found && err == nil
	})
}

// pendingWork describes how the schema at a replica of a region differs from the parent's, or which constraint is not activated
// yet. It returns "" if nothing is pending.
func (d *schemaDriver) pendingWork(s *site) string {
	parentSchema, regionSchema := schemaOf(d.p.parent.live()[0].core), schemaOf(s.core)
	for key, def := range parentSchema.Definitions() {
		if !def.Dropped && def.Placement.Includes(s.w.scope.region) && regionSchema.Definition(key) == nil {
			return key + " was not copied"
		}
	}
	for key, def := range regionSchema.Definitions() {
		if other := parentSchema.Definition(key); other == nil || other.Dropped != def.Dropped || !def.Dropped && !maps.Equal(def.Versions(), other.Versions()) {
			return "the definition of " + key + " differs from the parent's"
		}
	}
	for _, c := range regionSchema.All() {
		for _, state := range c.States() {
			if !state.Active && state.Broken.Count == 0 { // Broken counts the existing documents that violate the constraint
				return state.Name + " of " + c.Name + " is neither active nor broken"
			}
		}
		if len(c.PendingEscrow) > 0 { // no location has been given a new bounded counter's allowance yet
			return "no member holds the escrow of " + c.Name
		}
	}
	return ""
}

// checkFinal verifies that the parent's schema routes to every regional collection, and that the parent stores no regional data.
func (d *schemaDriver) checkFinal() {
	p := d.p
	for _, w := range p.regions() {
		s := w.live()[0]
		d.checkConstraints(s)
		for _, c := range schemaOf(s.core).All() {
			inParent, ok := schemaOf(p.parent.live()[0].core).Collection(c.Name)
			if c.Definition != nil && (!ok || inParent.Placement == nil || inParent.Generation != c.Generation || !inParent.Placement.Includes(w.scope.region)) {
				p.fail(check.Definitions, s, "the parent's schema does not route to the rows of %s", c.Key())
			}
		}
	}
	for _, s := range p.parent.live() {
		// Every key that randomWrite uses contains canaryPrefix.
		if key, found := p.searchStore(s, canaryPrefix); found {
			p.fail(check.Residency, s, "regional data is stored under %q", key)
		}
	}
}
