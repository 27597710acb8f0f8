package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/regionschema"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/value"
)

// PromisesRequest is the part of a request that sets a collection's constraints, which the API calls promises. By default all locations
// accept writes and merge them later, so two could register the same email address. A unique constraint prevents that.
// A nil field leaves its constraints unchanged, and JSON null drops (withdraws) them.
type PromisesRequest struct {
	Strong     *value.Value // true, false or {"home": ...}: whether only one location at a time, its home, may write a document
	Invariants *value.Value // {"unique": ..., "check": ..., "reference": ..., "increasing": ...}
	// Base holds the invariants that the caller has read. With it, only the differences between Base and Invariants are applied.
	Base *value.Value
}

// declare parses the request. It returns nil if the request changes no constraint.
func (r *PromisesRequest) declare(c *Call, collection string) (*fabric.Declaration, error) {
	if r.Strong == nil && r.Invariants == nil {
		return nil, nil
	}
	d, err := c.Fabric.Promises().Declare(r.Strong, r.Invariants)
	if err != nil {
		return nil, AsError(err)
	}
	if r.Base != nil {
		base, err := schema.ParseInvariants(*r.Base)
		if err != nil {
			return nil, Fail(BadParameter, "baseInvariants: %v", err)
		}
		d.Base = &base
	}
	if err := checkReferenceRights(c, &d, collection); err != nil {
		return nil, err
	}
	if err := checkAnalyzers(c, &d, collection); err != nil {
		return nil, err
	}
	if err := checkAcrossRegions(c, &d, collection); err != nil {
		return nil, err
	}
	return &d, nil
}

// checkAnalyzers refuses a new check that names a custom analyzer, whose definition can differ between times and locations.
func checkAnalyzers(c *Call, d *fabric.Declaration, collection string) error {
	if d.Invariants == nil {
		return nil
	}
	coll, exists := c.Fabric.Collection(collection)
	for _, text := range d.Invariants.Check {
		e, err := parse.Expression(text, parse.Limits{})
		if err != nil {
			return Fail(BadParameter, "invariants.check: %v", err)
		}
		if name := check.CustomAnalyzer(e); name != "" && !(exists && slices.Contains(coll.Promises.Check, text)) {
			return Fail(BadParameter, "invariants.check: %s is no built-in analyzer: use one that is, or store the terms in a field and check that", quote(name))
		}
	}
	return nil
}

// checkAcrossRegions refuses to turn that option on without a unique key.
func checkAcrossRegions(c *Call, d *fabric.Declaration, collection string) error {
	var current schema.Promises
	if coll, ok := c.Fabric.Collection(collection); ok {
		current = coll.Promises
	}
	switch {
	case d.Invariants == nil || !d.Invariants.AcrossRegions || current.AcrossRegions:
		return nil
	case len(current.WithDeclaration(*d).Unique) == 0:
		return Fail(BadParameter, "invariants.%v", schema.ErrNoUniqueKeys)
	}
	return nil
}

// checkReferenceRights refuses foreign keys to collections that the caller may not read. Writing a referring document would reveal
// whether its target exists, and would block the target's removal.
func checkReferenceRights(c *Call, d *fabric.Declaration, collection string) error {
	if c.Rights == nil || d.Invariants == nil {
		return nil
	}
	for _, r := range d.Invariants.Reference {
		if !c.exists(r.Collection) { // the caller has no rights on it, so answer as if it did not exist
			return AsError(&fabric.Error{Code: fabric.BadArgument, Index: -1, Collection: collection,
				Message: fmt.Sprintf("invariants.reference: %s refers to collection %q, which does not exist: create it first", r.Field, r.Collection)})
		}
		if err := c.may(r.Collection, policy.Read); err != nil {
			return err
		}
	}
	return nil
}

// PromisesInfo lists the constraints of a collection. A new one becomes active once all locations know it and no document violates it.
type PromisesInfo struct {
	Strong, Invariants value.Value // in the syntax of requests
	IsStrong           bool
	States             []schema.State                  // whether each constraint is active
	Regions            map[string]regionschema.Promise // only for a geo-partitioned collection; keyed by the names in States
	Progress           map[string]int64                // in percent, of the pending ones that this location works on; keyed likewise
}

func promisesOf(c *fabric.Collection) PromisesInfo {
	return PromisesInfo{Strong: c.Promises.StrongValue(), Invariants: c.Promises.Invariants(), IsStrong: c.Promises.Strong(), States: c.States()}
}

// SetPropertiesAndWarn is Service.SetProperties with a warning for each dropped constraint that the caller may see. Dropping one by
// accident is easy: a request that lists one unique key replaces all unique keys.
func SetPropertiesAndWarn(ctx context.Context, s *Service, c *Call, name string, p PropertiesChange) (info CollectionInfo, warnings []string, err error) {
	before, found := c.Fabric.Collection(name)
	if found && p.Promises.Invariants != nil && p.Promises.Base == nil && c.may(name, policy.Admin) == nil {
		if err := c.Refuse(edition.PromiseWithdrawal, p.Promises.omissions(c, before)...); err != nil {
			return info, nil, err
		}
	}
	if info, err = s.SetProperties(ctx, c, name, p); err != nil || !found || p.Promises == (PromisesRequest{}) {
		return info, nil, err
	}
	for _, state := range c.describeCollection(before).Promised.States {
		switch promise := state.Name; {
		case slices.ContainsFunc(info.Promised.States, func(kept schema.State) bool { return kept.Name == promise }): // not dropped
		case promise == schema.StrongName:
			warnings = append(warnings, promise+" is withdrawn: every location writes the documents, and concurrent writes merge")
		default:
			warnings = append(warnings, promise+" is withdrawn: the request replaces all promises of this kind and does not list it")
		}
	}
	return info, warnings, nil
}

// omissions describes the lists of the request that lack a constraint of the collection. An empty list withdraws on purpose.
func (r *PromisesRequest) omissions(c *Call, coll *fabric.Collection) (found []string) {
	d, err := r.declare(c, coll.Name)
	if err != nil { // the change reports it
		return nil
	}
	next := coll.Promises.WithDeclaration(*d)
	for _, kind := range coll.Promises.Invariants().Members() {
		listed, _ := next.Invariants().Get(kind.Name)
		lacksItem := func(item value.Value) bool {
			return !slices.ContainsFunc(listed.Items(), func(other value.Value) bool { return value.Equal(item, other) })
		}
		lacksField := func(m value.Member) bool {
			_, kept := listed.Get(m.Name)
			return !kept
		}
		if listed.Len() > 0 && (slices.ContainsFunc(kind.Value.Items(), lacksItem) || slices.ContainsFunc(kind.Value.Members(), lacksField)) {
			found = append(found, "invariants."+kind.Name+" replaces the whole list, and omits a constraint that the collection has: "+
				"list that too, or send the present invariants as baseInvariants to withdraw it")
		}
	}
	return found
}

// addPromises adds the requested constraints to the spec of a new collection.
func (r *CollectionRequest) addPromises(ctx context.Context, c *Call, spec *fabric.CollectionSpec) error {
	if r.Promises.Base != nil {
		return Fail(BadParameter, "baseInvariants applies to a change of an existing collection: leave it out")
	}
	d, err := r.Promises.declare(c, r.Name)
	if err != nil || d == nil {
		return err
	}
	// A write at any location can create a database of Redis, and a read must know whom to ask. So all agree on its first home.
	if c.Has(edition.StrongRedis) && redis.IsDatabase(r.Name) {
		_, members := c.Fabric.Membership()
		d.By = members.Anchor()
	}
	promises := new(schema.Promises).WithDeclaration(*d) // applies the change to an empty set of constraints
	if promises.Empty() {
		return nil
	}
	if r.Unsynced && promises.RequiresSync() {
		return Fail(BadParameter, "waitForSync is false: strong documents and unique values are acknowledged when they are on disk, so leave it out or send true")
	}
	if spec.Extra == nil {
		spec.Extra = map[string]string{}
	}
	spec.Extra[schema.ExtraPromises] = promises.Text()
	return nil
}
