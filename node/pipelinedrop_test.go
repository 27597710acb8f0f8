package node_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// A subscription from fra without a definition looks to syd like a deployment in progress. Only fra knows that there is none.
// The pipeline is stopped, because stored state would tell syd too.
func TestDropSparesARecentSubscriptionOfAnotherLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		send := func(want int, location, method, body string) {
			t.Helper()
			if status, text := sendRequest(t, p.Node(location), "apikey "+key, method, "/_api/pipelines/p", body); status != want {
				t.Fatalf("%s at %s: %d %s", method, location, status, text)
			}
		}
		fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		send(200, "fra", "PUT", `{"active":false,"text":"CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;"}`)
		removal := fabric.NewWrite(fabric.Remove, pipelinerunner.Collection, "p", value.Null())
		receipt, err := fra.Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{removal}})
		if err != nil {
			t.Fatal(err)
		}
		p.Await("the removal at syd", func() bool { return syd.Seen().Covers(receipt.Stamp) })
		send(404, "syd", "DELETE", "")
		send(200, "fra", "DELETE", "")
		send(404, "fra", "DELETE", "")
	})
}
