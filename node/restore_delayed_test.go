package node_test

import (
	"fmt"
	"testing"
	"time"
)

// The partition of the new incarnation inherits the state only of a program with windows or totals. A delayed message survives either way.
func TestRestoreKeepsDelayedMessagesOfPipelines(t *testing.T) {
	t.Parallel()
	s := newShop(t, "fra")
	s.deployCounting("fra")
	s.shopRequest("fra", "PUT", "/pipelines/copy", `{"text": "CREATE STREAM sales (sum LONG); FROM sales INSERT INTO copies;"}`)
	due := time.Now().Add(5 * time.Second).UnixMilli()
	s.shopRequest("fra", "POST", "/streams/sales/messages", fmt.Sprintf(`[{"value": {"sum": 1}, "due": %d}]`, due))
	s.publishSales("fra", 1)
	for _, output := range []string{"totals", "copies"} { // a first row shows that the pipeline has read the delayed message
		s.shopRequest("fra", "GET", "/streams/"+output+"/messages?after=earliest&wait=20", "")
	}
	s.restoreFrom(s.backUp("fra"), "fra", false)
	s.publishSales("fra", 1)
	s.awaitMessages("fra", "totals", runningCounts(3)...)
	s.awaitMessages("fra", "copies", `{"sum":1}`, `{"sum":1}`, `{"sum":1}`)
}
