package api

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// During the first build of a materialized query, its collection has only some of the rows. A deploy that changes the query begins
// such a build while clients are calling, and until then the collection has the rows of the old query. Reads wait for the build, and are
// refused if it takes longer or fails.

func unbuiltViewError(name string) error {
	return Fail(Overloaded, "the materialized query %s is still being built", quote(name)).
		WithHelp("Repeat the request when `upkeep.complete` of GET /collection/NAME is true. `upkeep.error` says why a build has failed.")
}

// viewSchemas is what a fabric knows of its materialized queries at one moment. A region also reads those of its parent, which has the definitions.
type viewSchemas struct{ own, parent *schema.Schema }

func viewSchemasOf(f *fabric.Fabric) viewSchemas {
	return viewSchemas{f.Schema(), cmp.Or(parentOf(f), f).Schema()}
}

func (s viewSchemas) collection(name string) (*fabric.Collection, bool) {
	if coll, exists := s.own.Collection(name); exists && name != matview.Catalogue {
		return coll, true
	}
	return s.parent.Collection(name)
}

// viewNumber returns the number of a materialized query's collection, which changes when a deploy replaces that. It is 0 for other names.
func (s viewSchemas) viewNumber(name string) uint32 {
	if coll, exists := s.collection(name); exists && coll.Derived {
		return coll.Number
	}
	return 0
}

func (s viewSchemas) checkBuilt(names ...string) error {
	option := func(collection, key string) string {
		if coll, exists := s.collection(collection); exists {
			return coll.Extra[key]
		}
		return ""
	}
	for _, name := range names {
		if _, exists := s.collection(name); matview.HoldsNoResult(option, name) || !exists && matview.IsDefined(option, name) {
			return unbuiltViewError(name)
		}
	}
	return nil
}

// refuseUnbuiltViews ends a wait for materialized queries of f.
func refuseUnbuiltViews(f *fabric.Fabric, names []string) error {
	return viewSchemasOf(f).checkBuilt(names...)
}

// refuseUnbuiltIn checks the snapshot from which a verb reads a collection, because a deploy can replace that after the verb's wait.
func refuseUnbuiltIn(v *fabric.View, c *Call, name string) error {
	if coll, exists := v.Collection(name); !exists || !coll.Derived || !waitsForViews(c) {
		return nil
	}
	s := viewSchemasOf(c.Fabric)
	if s.own = v.Ground().Schema; c.Fabric.Scope.Region == "" {
		s.parent = s.own
	}
	return s.checkBuilt(name)
}

// orMissingViews replaces the error about an unknown collection by a wait, if the query may name a materialized query whose collection this
// location had yet to create, as just after a rejoin.
func (q *queryReads) orMissingViews(err error, text string) error {
	if err == nil || len(q.staleViews) == 0 || AsError(err).Code != CollectionNotFound {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(q.staleViews), func(name string) bool {
		_, existed := q.before.collection(name)
		return existed || !strings.Contains(text, name)
	})
	if len(missing) == 0 {
		return err
	}
	return &staleSnapshotError{name: quote(missing[0]), views: missing}
}

// checkViews makes a query wait for the materialized queries among names. It cannot look into its snapshot. But a collection that was
// built before the snapshot, and has not been replaced by now, is built in it.
func (q *queryReads) checkViews(names ...string) error {
	c := q.call
	if c.joined != nil {
		return c.joined.checkViewsBuilt(names...)
	}
	if !waitsForViews(c) {
		return nil
	}
	var views []string
	now := viewSchemasOf(c.Fabric)
	for _, name := range names {
		switch number := now.viewNumber(name); {
		case slices.Contains(q.staleViews, name), number != q.before.viewNumber(name):
			views = append(views, name)
		case number == 0 || slices.Contains(q.builtBefore, name):
		case q.before.checkBuilt(name) == nil:
			q.builtBefore = append(q.builtBefore, name)
		case now.checkBuilt(name) == nil:
			views = append(views, name)
		default:
			return unbuiltViewError(name)
		}
	}
	if len(views) > 0 {
		return &staleSnapshotError{name: quote(views[0]), views: views}
	}
	return nil
}

// checkViewsBuilt refuses to read an unbuilt materialized query from the snapshot of a transaction. RunTx then waits and begins again.
func (t *transaction) checkViewsBuilt(names ...string) error {
	for _, name := range names {
		if _, exists := t.state.Collection(name); matview.HoldsNoResult(t.state.Option, name) || !exists && matview.IsDefined(t.state.Option, name) {
			t.needsBuild = true
			return unbuiltViewError(name)
		}
	}
	return nil
}
