package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestPipelineStateAfterOwnerEviction evicts a location whose pipeline partition (slice) has counted 3 messages and has one more in its
// backlog. The next owner continues from replicated state, but starts again if the state was local.
func TestPipelineStateAfterOwnerEviction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "syd")
		deploy := func(location, active string) {
			for name, annotation := range map[string]string{"kept": "", "lost": "@App:state('local')"} {
				shopRequest(p, location, "PUT", "/pipelines/"+name,
					`{"active": `+active+`, "text": "`+annotation+` CREATE STREAM sales (sum LONG); INSERT INTO `+name+` SELECT count() AS n FROM sales;"}`)
			}
		}
		status := func(name string) string { return shopRequest(p, "fra", "GET", "/pipelines/"+name, "").String() }
		deploy("syd", "true")
		publishSales(p, "syd", 1, 2, 3)
		awaitMessages(p, "syd", "lost", runningCounts(3)...)
		awaitMessages(p, "syd", "kept", runningCounts(3)...)
		deploy("syd", "false")
		p.Stop("syd") // so the pipelines have ended before the next message
		p.Start("syd")
		p.Fabric("syd", "shop")
		publishSales(p, "syd", 4)
		awaitMessages(p, "fra", "sales", `{"sum":1}`, `{"sum":2}`, `{"sum":3}`, `{"sum":4}`)
		p.Stop("syd")
		deploy("fra", "true")
		if code, reply := sendRequest(t, p.Node("fra"), "apikey "+key, "DELETE", "/_api/mesh/locations/syd", ""); code >= 300 {
			t.Fatalf("evicting syd: %d %s", code, reply)
		}
		awaitMessages(p, "fra", "kept", runningCounts(4)...)
		awaitMessages(p, "fra", "lost", append(runningCounts(3), runningCounts(1)...)...)
		if kept, lost := status("kept"), status("lost"); strings.Contains(kept, `"stateLost":true`) || !strings.Contains(lost, `"stateLost":true`) || !strings.Contains(lost, `"events":4`) {
			t.Errorf("the pipelines report\n%s\n%s", kept, lost)
		}
	})
}
