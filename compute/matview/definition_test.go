package matview_test

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
)

func TestRedefineDoesNotUndoDrop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newLocation(t)
		defer p.close()
		p.createCollection("orders")
		changed := matview.Definition{Query: `FOR o IN orders RETURN o.m`}
		redefine := func() error { return matview.Redefine(t.Context(), p.fabric, "sums", changed) }

		p.define("sums", `FOR o IN orders RETURN o.n`)
		p.check(redefine())
		if got := matview.Definitions(p.fabric)["sums"].Query; got != changed.Query {
			t.Errorf("the query is %q, want %q", got, changed.Query)
		}
		p.check(matview.Drop(t.Context(), p.fabric, "sums"))
		if err := redefine(); fabric.CodeOf(err) != fabric.CollectionNotFound {
			t.Errorf("after the drop: %v, want CollectionNotFound", err)
		}

		for range 20 { // in either order, the query ends up dropped
			p.define("sums", `FOR o IN orders RETURN o.n`)
			var wg sync.WaitGroup
			wg.Go(func() {
				if err := redefine(); err != nil && fabric.CodeOf(err) != fabric.CollectionNotFound {
					t.Error(err)
				}
			})
			p.check(matview.Drop(t.Context(), p.fabric, "sums"))
			wg.Wait()
			if d, defined := matview.Definitions(p.fabric)["sums"]; defined {
				t.Fatalf("the dropped query is defined as %q", d.Query)
			}
		}
	})
}
