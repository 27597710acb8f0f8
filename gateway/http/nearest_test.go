package http_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// Locations are sorted by round-trip time, and one that is down is omitted.
func TestNearest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, only("fra", with(func(c *node.Config) { c.Location.Latitude, c.Location.Longitude = 50.1, 8.7 })))
		defer w.planet.Delay("fra", "syd", 125*time.Millisecond)()
		w.planet.AddInMemory("syd", "tok")
		w.converge()
		w.planet.Stop("tok")
		w.planet.Pass(time.Minute)
		for query, first := range map[string]string{"": "fra", "?latitude=50&longitude=9": "fra", "?latitude=1&longitude=1": "syd"} {
			a := w.call("GET", "/_fabric/_system/_api/nearest"+query, "")
			_, names, _ := strings.Cut(a.body, `"name":`)
			if a.status != http.StatusOK || !strings.HasPrefix(names, `"`+first+`"`) || strings.Contains(names, "tok") {
				t.Errorf("%s: %d %s, want %s first", query, a.status, a.body, first)
			}
		}
		for _, wrong := range []string{"?latitude=50", "?latitude=91&longitude=0", "?latitude=NaN&longitude=0", "?latitude=x&longitude=0"} {
			if a := w.call("GET", "/_fabric/_system/_api/nearest"+wrong, ""); a.status != http.StatusBadRequest {
				t.Errorf("%s: %d %s", wrong, a.status, a.body)
			}
		}
		if a := w.call("GET", "/_fabric/nowhere/_api/nearest", ""); a.status != http.StatusNotFound {
			t.Errorf("a fabric that does not exist: %d %s", a.status, a.body)
		}
	})
}
