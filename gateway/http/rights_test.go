package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestRights reads the escrow ("rights") of bounded counters: how far a location may change each without coordination. The only
// location holds all of it.
func TestRights(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"items","crdt":{"stock":{"type":"counter","min":0},"seats.free":{"type":"counter","min":0,"max":10},"views":{"type":"counter"}}}`)
		w.good(202, "POST", base+"/document/items", `{"_key":"a","stock":7,"seats":{"free":4},"views":1}`)
		counters := field(t, w.good(200, "GET", base+"/rights/items/a", ""), "counters")
		if want := `{"seats.free":{"locations":{"fra":{"down":4,"up":6}},"max":10,"min":0,"value":4},"stock":{"locations":{"fra":{"down":7}},"min":0,"value":7}}`; counters.String() != want {
			t.Errorf("rights: %s, want %s", counters, want)
		}
		w.bad(404, 1203, "GET", base+"/rights/none/a", "")
		w.bad(404, 404, "GET", base+"/rights/items", "")
		w.bad(405, 405, "PUT", base+"/rights/items/a", "{}")
	})
}
