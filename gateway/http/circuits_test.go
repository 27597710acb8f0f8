package http_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// followIncrementally opens a live query with over 1 MB of state, and writes until the query is maintained incrementally, by a
// circuit. The returned function writes once more, and reports whether the query was re-executed in full.
func followIncrementally(w *world, t *testing.T) (write func() (ran bool)) {
	w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
	w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..1001 INSERT {} INTO orders"}`)
	query := fmt.Sprintf("FOR o IN orders COLLECT AGGREGATE n = COUNT_DISTINCT(CONCAT(o._key, '%01000d')) RETURN n", 0)
	feed, _ := openLiveQuery(t, w.listen(), rootKey, "query="+url.QueryEscape(query))
	event(t, feed)
	write = func() bool {
		runs := w.server.Service().Figures().Started
		w.good(202, "POST", base+"/document/orders", `{}`)
		event(t, feed)
		return w.server.Service().Figures().Started > runs
	}
	for n := 0; write(); n++ {
		if n == 400 {
			t.Fatal("the query did not become incremental")
		}
	}
	return write
}

func TestLiveQueriesTakeNoStorageOfTheTenant(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		followIncrementally(w, t)
		w.most.Store(&api.TenantLimits{StoredBytes: 500_000}) // sets the limits of every tenant
		w.server.Service().MeasureTenants()
		w.good(202, "POST", base+"/document/orders", `{}`)
	})
}

// Under bounded staleness a live query must be re-executed, because incremental updates do not wait for the location to catch up.
func TestBoundedStalenessReexecutesLiveQueries(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		write := followIncrementally(w, t)
		w.good(200, "PUT", base+"/collection/orders/properties", `{"consistency":"bounded=1h"}`)
		write() // a result that was begun before the change may include this write
		if !write() {
			t.Error("the result was updated incrementally, want a full execution")
		}
	})
}

// The metrics for the inputs and outputs (connections) of functions and pipelines do not count data that the caller cannot read.
func TestConnectionMetricsOmitUnreadableData(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, heldRunners)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(200, "PUT", base+"/functions/f", `{"code":"export default (event, db) => { db.insert('orders', {}) }"}`)
		w.good(200, "POST", base+"/functions/f/call", `{}`)
		w.deployPipeline("p", "CREATE STREAM a (n LONG); CREATE STREAM b (n LONG); INSERT INTO c SELECT n FROM a; INSERT INTO c SELECT n FROM b;")
		for _, stream := range []string{"a", "b"} {
			w.good(202, "POST", base+"/streams/"+stream+"/messages", `[{"value":{"n":1}}]`)
		}
		w.good(200, "PUT", base+"/role/clerk", `{"collections":{"orders":["read"],"a":["read"]},"rows":{"orders":"d.open == true"},"workers":{"*":["read"]}}`)
		clerk := field(t, w.good(201, "POST", "/_api/key", `{"keyid":"till"}`), "key").Str()
		w.good(200, "PUT", base+"/key/till/roles", `["clerk"]`)
		for key, want := range map[string]string{
			rootKey: "[{output collection orders 1 0}] [{input stream a 0 1} {input stream b 0 1} {output stream c 0 0}]",
			clerk:   "[] [{input stream a 0 1} {input stream b 0 0} {output stream c 0 0}]",
		} {
			var functions []struct {
				Figures struct{ Connections []client.Connection }
			}
			var pipeline client.Pipeline
			for path, into := range map[string]any{"/functions?figures=true": &functions, "/pipelines/p": &pipeline} {
				result := field(t, w.good(200, "GET", base+path, "", "Authorization", "apikey "+key), "result")
				if err := json.Unmarshal([]byte(result.String()), into); err != nil {
					t.Fatal(err)
				}
			}
			if got := fmt.Sprint(functions[0].Figures.Connections, pipeline.Connections); got != want {
				t.Errorf("the connections are %s, want %s", got, want)
			}
		}
	})
}
