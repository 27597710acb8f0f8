package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/placed"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// PromisesRequest holds the members "strong" and "invariants" of a request,
// which declare promises (constraints of a collection). A nil member is
// unchanged, and JSON null withdraws the promise.
type PromisesRequest struct {
	Strong     *value.Value // true, false or {"home": ...}: whether only one location at a time, its home, may write a document
	Invariants *value.Value // {"unique": ..., "check": ..., "reference": ..., "increasing": ...}
}

// declare parses the request. It returns nil if the request changes no promise.
func (r *PromisesRequest) declare(ctx context.Context, c *Call, collection string) (*fabric.Declaration, error) {
	if r.Strong == nil && r.Invariants == nil {
		return nil, nil
	}
	d, err := c.Fabric.Promises().Declare(r.Strong, r.Invariants)
	if err != nil {
		return nil, AsError(err)
	}
	if err := checkReferenceRights(c, &d, collection); err != nil {
		return nil, err
	}
	if declared := new(schema.Promises).Declared(d); !declared.Empty() { // withdrawals alone work with every version
		if err := c.Fabric.Require(ctx, feature.Promises); err != nil {
			return nil, AsError(err)
		}
	}
	return &d, nil
}

// checkReferenceRights refuses references to collections that the caller may not read. Writes would reveal which documents
// exist there, and would block their removal.
func checkReferenceRights(c *Call, d *fabric.Declaration, collection string) error {
	if c.Rights == nil || d.Invariants == nil {
		return nil
	}
	for _, r := range d.Invariants.Reference {
		if !c.exists(r.Collection) { // the same error as for a collection that does not exist
			return AsError(&fabric.Error{Code: fabric.BadArgument, Index: -1, Collection: collection,
				Message: fmt.Sprintf("invariants.reference: %s refers to collection %q, which does not exist: create it first", r.Field, r.Collection)})
		}
		if err := c.may(r.Collection, policy.Read); err != nil {
			return err
		}
	}
	return nil
}

// PromisesInfo lists the constraints of a collection and their activation states.
type PromisesInfo struct {
	Strong, Invariants value.Value // in the syntax of requests
	IsStrong           bool
	States             []schema.State
	Regions            map[string]placed.Promise // for a collection whose rows are stored in regions, by the names in States
}

func promisesOf(c *fabric.Collection) PromisesInfo {
	return PromisesInfo{Strong: c.Promises.StrongValue(), Invariants: c.Promises.Invariants(), IsStrong: c.Promises.Strong(), States: c.States()}
}

// SetPropertiesAndWarn is Service.SetProperties with a warning for each promise that the change withdraws. It names only promises that
// the caller may see.
func SetPropertiesAndWarn(ctx context.Context, s *Service, c *Call, name string, p PropertiesChange) (info CollectionInfo, warnings []string, err error) {
	before, found := c.Fabric.Collection(name)
	if info, err = s.SetProperties(ctx, c, name, p); err != nil || !found || p.Promises == (PromisesRequest{}) {
		return info, nil, err
	}
	for _, state := range c.describeCollection(before).Promised.States {
		switch promise := state.Name; {
		case slices.ContainsFunc(info.Promised.States, func(kept schema.State) bool { return kept.Name == promise }):
		case promise == schema.StrongName:
			warnings = append(warnings, promise+" is withdrawn: every location writes the documents, and concurrent writes merge")
		default:
			warnings = append(warnings, promise+" is withdrawn: the request replaces all promises of this kind and does not list it")
		}
	}
	return info, warnings, nil
}

// addPromises adds the requested promises to the spec of a new collection.
func (r *CollectionRequest) addPromises(ctx context.Context, c *Call, spec *fabric.CollectionSpec) error {
	d, err := r.Promises.declare(ctx, c, r.Name)
	if err != nil || d == nil {
		return err
	}
	promises := new(schema.Promises).Declared(*d) // applies the declaration to an empty set of promises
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
