package matview_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// A commit wakes only the materialized queries that it can affect, and readers wait only for those.
func TestCommitWakesOnlyAffectedQueries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newLocation(t)
		defer p.close()
		p.createCollection("orders")
		p.createCollection("others")
		queries := map[string]string{"open": `FOR o IN orders FILTER o.state == "open" RETURN o.n`, "every": `FOR o IN orders RETURN o.n`}
		for name, text := range queries {
			p.define(name, text)
		}
		awaitIdle()
		views := p.views.Load()
		commit := func(collection, state string, woken ...string) {
			t.Helper()
			before := map[string]uint64{}
			for name := range queries {
				before[name] = views.ReadUpTo(name)
			}
			p.put(collection, "a", fmt.Sprintf(`{"state":%q,"n":%d}`, state, time.Now().UnixNano()))
			began := time.Now()
			p.check(views.Await(t.Context(), []string{"open", "every"}))
			if waited := time.Since(began); waited > 0 { // virtual time advances only if the reader had to wait for a timer
				t.Errorf("a reader waited %s after a write of the state %s to %s", waited, state, collection)
			}
			p.wantUpToDate(queries, "a write to "+collection)
			synctest.Wait()
			for _, name := range woken {
				if views.ReadUpTo(name) == before[name] {
					t.Errorf("a write of the state %s to %s did not wake %s", state, collection, name)
				}
				delete(before, name)
			}
			for name, order := range before {
				if views.ReadUpTo(name) != order {
					t.Errorf("a write of the state %s to %s woke %s", state, collection, name)
				}
			}
		}
		commit("others", "open")
		commit("orders", "new", "every")
		commit("orders", "open", "every", "open")
		commit("orders", "done", "every", "open")
		commit("orders", "gone", "every")

		before := views.ReadUpTo("open")
		for n := range 200 { // unaffected queries must still advance their log position
			p.put("others", fmt.Sprint(n), `{}`)
		}
		synctest.Wait()
		if views.ReadUpTo("open") == before {
			t.Error("an unaffected query falls behind the log")
		}
	})
}
