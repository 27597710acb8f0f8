package node_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A bulk insert in a transaction writes one document, and then fails with 503 because the owner of another is unreachable and
// cannot confirm that its key is taken. The transaction must abort, or a client that retries would insert the first document
// twice.
func TestFailedRequestInATransactionIsNotCommitted(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd", `{"name":"lamp","strong":true}`)
		fra.setLamp("taken", `{"on":true}`)
		syncAndPartition(t, p)
		id := syd.begin(`{"collections":{"write":["lamp"]}}`)
		syd.expect(503, "home-unreachable", "POST", "document/lamp", `[{"_key":"taken"},{"on":false}]`, inTransaction, id, "Selvedge-Deadline", "")
		p.Network.HealAll()
		if got := syd.exchange("PUT", "transaction/"+id, ""); !strings.Contains(got, "transaction-aborted") {
			t.Errorf("the commit answers %s", got)
		}
		syd.expect(200, `"count":1`, "GET", "collection/lamp/count", "")
	})
}

// TestDurabilityOutsideOfDataRoutes checks the Selvedge-Durability header (the required number of copies) on public functions,
// and on writes that go to the system fabric regardless of the fabric in the path.
func TestDurabilityOutsideOfDataRoutes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd", `{"name":"c"}`)
		fra.expect(200, "", "PUT", "functions/hook", `{"public":true,"code":"export default (event, db) => { db.insert('c', {}) }"}`)
		callPublicFunction := func(deadline string) int {
			r, err := http.NewRequestWithContext(p.Ctx(), "GET", fra.to.URL()+"/_fabric/shop/_api/web/hook", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Selvedge-Durability", "2")
			r.Header.Set("Selvedge-Deadline", deadline)
			reply, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			_ = reply.Body.Close()
			return reply.StatusCode
		}
		if status := callPublicFunction("20s"); status != 200 {
			t.Fatalf("the public function answers %d", status)
		}
		fra.expect(201, "", "POST", "key", `{"keyid":"old"}`, "Selvedge-Durability", "2")
		fra.expect(400, "lives at 2 locations", "POST", "key", `{"keyid":"new"}`, "Selvedge-Durability", "3")
		same(t, p.Fabric("fra", "_system"), p.Fabric("syd", "_system"))
		syncAndPartition(t, p)
		if status := callPublicFunction("300ms"); status != 504 {
			t.Errorf("during the partition the public function answers %d, want 504", status)
		}
		syd.expect(504, "", "DELETE", "key/old", "", "Selvedge-Durability", "2", "Selvedge-Deadline", "300ms")
	})
}
