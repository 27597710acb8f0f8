package api

import (
	"cmp"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
)

// During the first build of a materialized query, its collection has only some of the rows. A deploy that changes the query begins
// such a build while clients are calling, and until then the collection has the rows of the old query. Reads wait for the build, and are
// refused if it takes longer or fails.

func unbuiltViewError(name string) error {
	return Fail(Overloaded, "the materialized query %s is still being built", quote(name)).
		WithHelp("Repeat the request when `upkeep.complete` of GET /collection/NAME is true. `upkeep.error` says why a build has failed.")
}

// refuseUnbuiltViews ends a wait for materialized queries of f.
func refuseUnbuiltViews(f *fabric.Fabric, names []string) error {
	option := func(collection, key string) string {
		holder := f
		if collection == matview.Catalogue {
			holder = cmp.Or(parentOf(f), f)
		}
		if coll, exists := holder.Collection(collection); exists {
			return coll.Extra[key]
		}
		return ""
	}
	for _, name := range names {
		if matview.HoldsNoResult(option, name) {
			return unbuiltViewError(name)
		}
	}
	return nil
}

// checkViewsBuilt refuses to read an unbuilt materialized query from the snapshot of a transaction. RunTx then waits and begins again.
func (t *transaction) checkViewsBuilt(names ...string) error {
	for _, name := range names {
		if matview.HoldsNoResult(t.state.Option, name) {
			t.needsBuild = true
			return unbuiltViewError(name)
		}
	}
	return nil
}
