package apply

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// An application declares its collections in a definition, and applying that makes the fabric match. This file plans the steps, which
// run later, ordered by phase. To replace a constraint, for example, one step drops the old one (phaseLoosen), the application's data
// migrations run, and another step adds the new one (phaseTighten).
//
// The code calls constraints promises. A definition declares them in two fields: Invariants, such as unique keys, checks and foreign
// keys, and Strong, which lets only one location at a time write a document. normalPromises parses both into a schema.Promises, and
// setPromises writes them back.

// planCollections plans the steps that turn the existing collections, p.have, into the declared ones, p.want.
func (p *plan) planCollections() {
	created := map[string]bool{}
	for _, name := range sortedKeys(p.want.Collections) {
		p.checkKind(kindCollection, "collections", name)
		want := p.want.Collections[name]
		have, exists := p.have.Collections[name]
		if exists {
			p.alterCollection(name, have, want)
		} else {
			p.createCollection(name, created)
		}
		p.planIndexes("collections", name, have.Indexes, want.Indexes, phaseStructure)
	}
	removed := map[string]bool{}
	for _, s := range planRemovals(p, kindCollection, "collections", p.have.Collections, p.want.Collections) {
		removed[s.Name], s.Destructive = true, "all its documents are lost"
		s.setRun(phaseRemoveData, operationFor(p.have.Collections[s.Name], "dropCollection", "dropKeyValueCollection"), func(ctx context.Context, t *target) error {
			return dropCollection(ctx, t, s.Name, removed)
		})
	}
}

// operationFor chooses the operation for the type of a collection.
func operationFor(c definition.Collection, general, keyValue string) string {
	if c.Type == definition.KeyValue {
		return keyValue
	}
	return general
}

// dropCollection drops a collection. It first removes the foreign keys of the other removed collections that refer to it,
// because they may form a cycle.
func dropCollection(ctx context.Context, t *target, name string, removed map[string]bool) error {
	// A null value for schema.ReferenceKind removes all foreign keys of a collection.
	dropReferences := api.PropertiesChange{Promises: api.PromisesRequest{Invariants: new(value.Object(value.Member{Name: schema.ReferenceKind}))}}
	for _, child := range t.call.Fabric.Schema().Referring(name) {
		if child.Name != name && removed[child.Name] {
			if _, err := t.service.SetProperties(ctx, t.call, child.Name, dropReferences); err != nil {
				return err
			}
		}
	}
	return errorOf(t.service.DropCollection(ctx, t.call, name))
}

// errorOf discards the first result of a call.
func errorOf[T any](_ T, err error) error { return err }

// createCollection plans a collection after those that it refers to. A reference that closes a cycle is added later. In created,
// a collection is false while the recursion is visiting it, and true once it is planned.
func (p *plan) createCollection(name string, created map[string]bool) {
	if hasKey(created, name) {
		return
	}
	created[name] = false
	want := p.want.Collections[name]
	want.Indexes = nil
	initial, promises := want, normalPromises(want)
	promises.Reference = slices.DeleteFunc(promises.Reference, func(r schema.Reference) bool {
		if r.Collection == name || hasKey(p.have.Collections, r.Collection) || !hasKey(p.want.Collections, r.Collection) {
			return false
		}
		p.createCollection(r.Collection, created)
		return !created[r.Collection]
	})
	setPromises(&initial, promises)
	s := p.add(definition.Create, object(kindCollection, name), []string{"collections", name}, placementDetails(want.Placement))
	s.setRun(phaseCollections, operationFor(want, "createCollection", "createKeyValueCollection"), func(ctx context.Context, t *target) error {
		r := collectionRequest(name, initial)
		r.RestoreSchema = t.copying != nil
		return errorOf(t.service.CreateCollection(ctx, t.call, r))
	})
	created[name] = true
	p.setProperties(phaseTighten, name, initial, want)
}

// alterCollection plans the stages of a changed collection: loosen constraints before the migrations, tighten them afterwards, switch the
// schema and the checks together with the code, and turn off change events once their consumers are removed.
func (p *plan) alterCollection(name string, have, want definition.Collection) {
	have.Indexes, want.Indexes = nil, nil
	if equalJSON(have, want) {
		return
	}
	checkUnaltered(p, []string{"collections", name}, have, want, "type", "isLocal", "placement", "expiration", "blobs", "keyOptions", "timeseries")
	checkUnaltered(p, []string{"collections", name, "crdt"}, have.CRDT, want.CRDT, sortedKeys(have.CRDT)...)
	checked := want
	checked.Events = have.Events || want.Events
	loose, promises := checked, normalPromises(want)
	kept := p.keptConstraints(name, normalPromises(have), promises)
	loose.Schema, promises.Check = have.Schema, kept.Check
	tight, switched := loose, checked
	setPromises(&loose, kept)
	setPromises(&tight, promises)
	// A new check is compared with all documents, which takes too long for the hold in which the last ones are migrated.
	if coll, _ := p.target.call.Fabric.Collection(name); p.hasMigrations || coll != nil && coll.Transition != nil {
		setPromises(&switched, promises)
	}
	p.setProperties(phaseLoosen, name, have, loose)
	p.setProperties(phaseTighten, name, loose, tight)
	p.setProperties(phaseSchemas, name, tight, switched)
	p.setProperties(phaseChecks, name, switched, checked)
	p.setProperties(phaseRemoveData, name, checked, want)
}

// keptConstraints returns the constraints of have that want also has; they stay in force during the migrations. It reports a
// problem for each that cannot be altered in place. Home is the rule that picks the location that may write a document.
func (p *plan) keptConstraints(name string, have, want schema.Promises) schema.Promises {
	const twoApplies = "cannot be altered: withdraw it in one apply, and declare it again in the next"
	if !want.Strong() {
		have.Home = ""
	} else if have.Strong() && have.Home != want.Home {
		p.problems.addf([]string{"collections", name, "strong"}, "the home %q %s", have.Home, twoApplies)
	}
	declared := setOf(want.Names())
	have.Unique = slices.DeleteFunc(have.Unique, func(fields []string) bool { return !declared[schema.NameOf(schema.Unique, fields...)] })
	have.AcrossRegions = have.AcrossRegions && want.AcrossRegions
	have.Check = slices.DeleteFunc(have.Check, func(text string) bool { return !declared[schema.NameOf(schema.Check, text)] })
	have.Reference = slices.DeleteFunc(have.Reference, func(r schema.Reference) bool { return !declared[schema.NameOf(schema.ReferenceKind, r.Field)] })
	for _, r := range have.Reference {
		if !slices.ContainsFunc(want.Reference, r.Same) {
			p.problems.addf([]string{"collections", name, "invariants", "reference", r.Field}, "the reference to %q %s", r.Collection, twoApplies)
		}
	}
	for _, field := range have.Increasing {
		if !slices.Contains(want.Increasing, field) {
			p.problems.addf([]string{"collections", name, "invariants", "increasing"}, "%s is increasing, which cannot be altered: keep it, and use another field", field)
		}
	}
	return have
}

// setProperties plans a step that changes the properties of a collection, unless from and to are equal.
func (p *plan) setProperties(stepPhase phase, name string, from, to definition.Collection) {
	if equalJSON(from, to) {
		return
	}
	change := propertiesChange(from, to)
	s := p.add(definition.Update, object(kindCollection, name), []string{"collections", name}, differences(from, to))
	s.setRun(stepPhase, "setCollectionProperties", func(ctx context.Context, t *target) error {
		return errorOf(t.service.SetProperties(ctx, t.call, name, change))
	})
	before, after := normalPromises(from), normalPromises(to)
	kept := setOf(after.Names())
	if withdrawn := slices.DeleteFunc(before.Names(), func(promise string) bool { return kept[promise] }); len(withdrawn) > 0 {
		s.Destructive = "it withdraws " + strings.Join(withdrawn, ", ")
	}
	if from.Events && !to.Events {
		s.Destructive = "the messages and subscriptions of " + rows.EventsOf(name) + " are lost"
	}
	if len(to.CRDT) > len(from.CRDT) {
		s.check = func(ctx context.Context) error { return p.checkNewCRDTFields(ctx, name, to) }
	} else if stepPhase >= phaseTighten && !p.hasMigrations && change.Promises.Invariants != nil {
		s.check = func(ctx context.Context) error { return p.checkDocuments(ctx, name, after) }
	}
}

// checkNewCRDTFields refuses a new counter with a min or max in a field that documents already have. It prepares the schema change and
// discards it.
func (p *plan) checkNewCRDTFields(ctx context.Context, name string, to definition.Collection) error {
	f, promises := p.target.call.Fabric, promisesRequest(to)
	d, err := f.Promises().Declare(promises.Strong, promises.Invariants)
	if err != nil {
		return err
	}
	if err := p.target.service.Declarations.Check(ctx, p.target.call, name, fabric.Properties{CRDT: to.CRDT}); err != nil {
		return err
	}
	return errorOf(f.Core().PrepareSchema(fabric.SetProperties(name, fabric.Properties{CRDT: to.CRDT, Declaration: &d}), p.target.service.Now()))
}

// checkDocuments refuses constraints that existing documents violate.
func (p *plan) checkDocuments(ctx context.Context, name string, next schema.Promises) (err error) {
	defer func() {
		if err != nil && api.AsError(err).Status < http.StatusInternalServerError && p.mayHaveLateRows(name) {
			err = nil // the migrations will still change them, and the declaration checks again
		}
	}()
	// Skip the references whose targets the seed data may still insert.
	next.Reference = slices.DeleteFunc(next.Reference, func(r schema.Reference) bool { return p.seeds[r.Collection] > 0 })
	f := p.target.call.Fabric
	for _, r := range next.Reference {
		if hasKey(p.have.Collections, r.Collection) || !p.target.mayHoldData(name) {
			continue
		}
		// The referenced collection will be new and empty, so any reference to it would dangle. The check below cannot see that.
		path, _ := value.ParsePath(r.Field) // it is in normal form
		if err := eachDocument(ctx, f, name, func(key string, doc value.Value) error {
			if v, _ := doc.At(path); !v.IsNull() {
				return api.Fail(api.BadParameter, "%s of the document %q refers to the new collection %q: populate that collection in a migration", r.Field, key, r.Collection)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	d, err := f.Promises().Declare(new(next.StrongValue()), new(next.Invariants()))
	if err != nil {
		return err
	}
	return p.target.service.Declarations.Check(ctx, p.target.call, name, fabric.Properties{Declaration: &d})
}

// eachDocument stops at the first error. The scan does not count towards the default deadline.
func eachDocument(ctx context.Context, f *fabric.Fabric, collection string, visit func(key string, doc value.Value) error) (failure error) {
	defer deadline.Suspend(ctx)()
	v := f.View()
	defer func() { _ = v.Close() }()
	err := v.Each(collection, "", false, func(d fabric.Document) bool {
		failure = cmp.Or(ctx.Err(), visit(d.Key, value.Lazy(d.Text)))
		return failure == nil
	})
	return cmp.Or(failure, err)
}
