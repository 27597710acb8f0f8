package node_test

import (
	"strings"
	"testing"
)

// TestPipelineStateAfterOwnerEviction evicts a location whose pipeline partition (slice) has counted 3 messages and has one more in its
// backlog. The next owner continues from replicated state, but starts again if the state was local.
func TestPipelineStateAfterOwnerEviction(t *testing.T) {
	t.Parallel()
	s := newShop(t, "fra", "syd")
	deploy := func(location, active string) {
		for name, annotation := range map[string]string{"kept": "", "lost": "@App:state('local')"} {
			s.shopRequest(location, "PUT", "/pipelines/"+name,
				`{"active": `+active+`, "text": "`+annotation+` CREATE STREAM sales (sum LONG); INSERT INTO `+name+` SELECT count() AS n FROM sales;"}`)
		}
	}
	status := func(name string) string { return s.shopRequest("fra", "GET", "/pipelines/"+name, "").String() }
	deploy("syd", "true")
	s.publishSales("syd", 1, 2, 3)
	s.awaitMessages("syd", "lost", runningCounts(3)...)
	s.awaitMessages("syd", "kept", runningCounts(3)...)
	deploy("syd", "false")
	s.stop("syd") // so the pipelines have ended before the next message
	s.start("syd")
	s.at("syd", "shop")
	s.publishSales("syd", 4)
	s.awaitMessages("fra", "sales", `{"sum":1}`, `{"sum":2}`, `{"sum":3}`, `{"sum":4}`)
	s.stop("syd")
	deploy("fra", "true")
	if code, reply := sendRequest(t, s.nodes["fra"], "apikey "+key, "DELETE", "/_api/mesh/locations/syd", ""); code >= 300 {
		t.Fatalf("evicting syd: %d %s", code, reply)
	}
	s.awaitMessages("fra", "kept", runningCounts(4)...)
	s.awaitMessages("fra", "lost", append(runningCounts(3), runningCounts(1)...)...)
	if kept, lost := status("kept"), status("lost"); strings.Contains(kept, `"stateLost":true`) || !strings.Contains(lost, `"stateLost":true`) || !strings.Contains(lost, `"events":4`) {
		t.Errorf("the pipelines report\n%s\n%s", kept, lost)
	}
}
