package matview_test

import (
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/compute/matview"
)

// A reader would take a missing collection for one without the key that it reads.
func TestChangedQueryAlwaysHasACollection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newLocation(t)
		defer p.close()
		p.createCollection("orders")
		p.put("orders", "a", `{"n":1}`)
		p.define("numbers", `FOR o IN orders RETURN {n: o.n}`)
		awaitIdle()
		observe := func() {
			if _, exists := p.fabric.Collection("numbers"); !exists {
				t.Error("a commit has left the materialized query without a collection")
			}
		}
		p.onDurable.Store(&observe)

		p.define("numbers", `FOR o IN`) // as if only a later version understood it
		awaitIdle()
		if rows, _ := p.rows("numbers"); len(rows) > 0 || !matview.IsUnbuilt(p.fabric, "numbers") {
			t.Errorf("a query that cannot start is not marked as unbuilt, or has the rows %v", rows)
		}
		const text = `FOR o IN orders RETURN {twice: o.n * 2}`
		p.define("numbers", text)
		awaitIdle()
		p.onDurable.Store(nil)
		p.crash(0)
		awaitIdle()
		p.wantUpToDate(map[string]string{"numbers": text}, "the change")
		if matview.IsUnbuilt(p.fabric, "numbers") {
			t.Error("the changed query stays unbuilt")
		}
	})
}
