package matview

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// UnbuiltOption is in the options (Extra) of a view's collection until its first build has ended. Before that, the rows are no result of
// the query. As an option it is part of each snapshot, and outlasts a restart.
const UnbuiltOption = "unbuilt"

// IsUnbuilt reports whether a collection of f has only some rows of a materialized query, because its first build has not ended.
func IsUnbuilt(f *fabric.Fabric, name string) bool {
	coll, exists := f.Collection(name)
	return exists && coll.Derived && coll.Extra[UnbuiltOption] != ""
}

// HoldsNoResult reports whether a collection belongs to a materialized query, but does not hold its result: the first build has not
// ended, or the rows are still those of the query that it replaces. option returns an entry of a collection's Extra, or "".
func HoldsNoResult(option func(collection, key string) string, name string) bool {
	fingerprint := option(name, schema.ExtraMaterialized)
	if fingerprint == "" {
		return false
	}
	var d Definition
	isDefined := json.Unmarshal([]byte(option(Catalogue, queryOption+name)), &d) == nil && d.Query != ""
	return option(name, UnbuiltOption) != "" || isDefined && d.fingerprint() != fingerprint
}

// IsDefined reports whether the catalogue has a query. A location creates its collection a moment later. For option, see HoldsNoResult.
func IsDefined(option func(collection, key string) string, name string) bool {
	return option(Catalogue, queryOption+name) != ""
}

// collectionSpec describes the unbuilt collection for the rows of a definition.
func (d *Definition) collectionSpec(name string) fabric.CollectionSpec {
	spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: "DOC", Local: true,
		Extra: map[string]string{schema.ExtraMaterialized: d.fingerprint(), UnbuiltOption: "1"}}
	if d.Placement != nil {
		spec.Extra[schema.ExtraPlacement] = d.placement()
	}
	return spec
}

// replaceCollection drops the collection of a changed query and creates the next one in the same commit. A snapshot with neither would
// answer a read by key with "not found", instead of making it wait for the build.
func replaceCollection(spec fabric.CollectionSpec) fabric.SchemaChange {
	return func(s *schema.Schema) ([]fabric.Write, error) {
		writes, err := fabric.DropCollection(spec.Name)(s)
		if _, collides := s.FindReplicated(spec.Name); err != nil || collides { // that collection keeps the name
			return writes, err
		}
		id := s.NewIdentity(&spec)
		return append(writes, fabric.NewWrite(fabric.Insert, schema.Private, schema.Key(id.Name, id.Generation), schema.DocumentOf(spec, id.Generation, nil))), nil
	}
}

// markBuilt removes UnbuiltOption. The rows must be a result of the query.
func (v *view) markBuilt(ctx context.Context) error {
	if !IsUnbuilt(v.fabric, v.name) {
		return nil
	}
	return v.fabric.SchemaUpdate(ctx, fabric.SetProperties(v.name, fabric.Properties{Extra: map[string]string{UnbuiltOption: ""}}))
}

// markCaughtUp is status.markCaughtUp after markBuilt.
func (v *view) markCaughtUp(ctx context.Context, core *fabric.Core, order uint64) error {
	err := v.markBuilt(ctx)
	if err == nil {
		v.status.markCaughtUp(core, order)
	}
	return err
}

// Unbuilt lists the materialized queries whose first build under their present definition has not ended here. In a region it also lists
// those that have not caught up since the start.
func (v *Views) Unbuilt() (names []string) {
	f := v.cfg.Fabric
	parent, err := scope.DefiningFabric(f)
	if err != nil {
		return nil
	}
	catalogue, _ := parent.Collection(Catalogue)
	if v.builtCatalogue.Load() == catalogue {
		return nil
	}
	defined, err := v.definitions()
	for name, d := range defined {
		coll, exists := f.Collection(name)
		isUnbuilt := !exists || coll.Derived && !d.owns(coll) || IsUnbuilt(f, name)
		if w := v.find(name); isUnbuilt || f != parent && (w == nil || !w.definition.hasSameRows(&d) || !w.status.get().Complete) {
			names = append(names, name)
		}
	}
	if names == nil && err == nil {
		v.builtCatalogue.Store(catalogue)
	}
	return names
}
