package node_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// In a sparse fabric (one without a full mesh), a location's writes spread along a tree, in which a member's parent is its
// feeder. The tree that the API reports must reach every member once, use only real links, and be the same at different
// locations.
func TestReplicationTreeReachesEachMemberOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const locations, path = 6, "/_fabric/_system/_api/mesh/tree"
		d := startSparse(t, locations, t.TempDir())
		get := func(at, query string) (int, string) {
			return sendRequest(t, d.Node(at), "apikey "+key, http.MethodGet, path+query, "")
		}
		var body string
		testplanet.Await(t, "the same tree of all members at two locations", func() bool {
			_, own := get("syd", "")
			_, body = get("fra", "?location=syd")
			return own == body && strings.Count(body, `"feeder"`) == locations-1
		})
		type member struct {
			Name, Feeder string
			Hops         int
			OneWayMs     float64
		}
		var tree struct {
			Location string
			Direct   bool
			Result   []member
		}
		if err := json.Unmarshal([]byte(body), &tree); err != nil || tree.Location != "syd" || tree.Direct {
			t.Fatalf("%s: %v", body, err)
		}
		reached, deepest := map[string]member{"syd": {}}, 0
		for _, m := range tree.Result {
			feeder, feederReached := reached[m.Feeder]
			if _, twice := reached[m.Name]; twice || !feederReached || m.Hops != feeder.Hops+1 || m.OneWayMs <= feeder.OneWayMs {
				t.Fatalf("%s in %s", m.Name, body)
			}
			testplanet.Await(t, "a link from "+m.Feeder+" to "+m.Name, func() bool { return d.Links().Link(m.Feeder, m.Name).Up })
			reached[m.Name], deepest = m, max(deepest, m.Hops)
		}
		if deepest < 2 {
			t.Errorf("no location relays writes: %s", body)
		}
		if status, text := get("fra", "?location=nowhere"); status != http.StatusNotFound || !strings.Contains(text, "not a member") {
			t.Errorf("a location that is no member: %d %s", status, text)
		}
	})
}
