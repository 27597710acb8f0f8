package api

import (
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
)

// During the first build of a materialized query, its collection has only some of the rows. A deploy that changes the query begins
// such a build while clients are calling. Their reads wait for it, and are refused if it takes longer.

func unbuiltViewError(name string) error {
	return Fail(Overloaded, "the materialized query %s is still being built", quote(name)).
		WithHelp("Repeat the request when `upkeep.complete` of GET /collection/NAME is true. `upkeep.error` says why a build has failed.")
}

// refuseUnbuiltViews ends a wait for materialized queries of f. views may be nil. A query reports a failed build by a warning instead.
func refuseUnbuiltViews(f *fabric.Fabric, views *matview.Views, names []string) error {
	for _, name := range names {
		if matview.IsUnbuilt(f, name) && (views == nil || !hasFailed(views, name)) {
			return unbuiltViewError(name)
		}
	}
	return nil
}

func hasFailed(views *matview.Views, name string) bool {
	state, _ := views.State(name)
	return state.Fault != ""
}

// checkViewsBuilt refuses to read an unbuilt materialized query from the snapshot of a transaction. RunTx then waits and begins again.
func (t *transaction) checkViewsBuilt(names ...string) error {
	for _, name := range names {
		if t.state.Option(name, matview.UnbuiltOption) != "" {
			t.needsBuild = true
			return unbuiltViewError(name)
		}
	}
	return nil
}
