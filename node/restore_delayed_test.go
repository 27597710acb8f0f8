package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// The partition of the new incarnation inherits the state only of a program with windows or totals. A delayed message survives either way.
func TestRestoreKeepsDelayedMessagesOfPipelines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		deployCounting(p, "fra")
		shopRequest(p, "fra", "PUT", "/pipelines/copy", `{"text": "CREATE STREAM sales (sum LONG); FROM sales INSERT INTO copies;"}`)
		due := time.Now().Add(5 * time.Second).UnixMilli()
		shopRequest(p, "fra", "POST", "/streams/sales/messages", fmt.Sprintf(`[{"value": {"sum": 1}, "due": %d}]`, due))
		publishSales(p, "fra", 1)
		for _, output := range []string{"totals", "copies"} { // a first row shows that the pipeline has read the delayed message
			shopRequest(p, "fra", "GET", "/streams/"+output+"/messages?after=earliest&wait=20", "")
		}
		restoreFrom(p, backUp(p, "fra"), "fra", false)
		publishSales(p, "fra", 1)
		awaitMessages(p, "fra", "totals", runningCounts(3)...)
		awaitMessages(p, "fra", "copies", `{"sum":1}`, `{"sum":1}`, `{"sum":1}`)
	})
}
