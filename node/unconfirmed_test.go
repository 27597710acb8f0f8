package node_test

import (
	"net/http"
	"strings"
	"testing"
)

// TestFailedRequestInATransactionIsNotCommitted has a request that writes one document and cannot confirm the refusal of another.
// Its caller repeats it after the 503, which must not leave the first document twice.
func TestFailedRequestInATransactionIsNotCommitted(t *testing.T) {
	t.Parallel()
	d, fra, syd := strongShop(t, "fra,syd", `{"name":"lamp","strong":true}`)
	fra.setLamp("taken", `{"on":true}`)
	cutOff(t, d)
	id := syd.begin(`{"collections":{"write":["lamp"]}}`)
	syd.wants(503, "home-unreachable", "POST", "document/lamp", `[{"_key":"taken"},{"on":false}]`, inTransaction, id, "Selvedge-Deadline", "")
	d.Links().HealAll()
	if got := syd.exchange("PUT", "transaction/"+id, ""); !strings.Contains(got, "transaction-aborted") {
		t.Errorf("the commit answers %s", got)
	}
	syd.wants(200, `"count":1`, "GET", "collection/lamp/count", "")
}

// TestDurabilityOutsideOfDataRoutes covers writes that go to the system fabric whatever the path names, and public functions.
func TestDurabilityOutsideOfDataRoutes(t *testing.T) {
	t.Parallel()
	d, fra, syd := strongShop(t, "fra,syd", `{"name":"c"}`)
	fra.wants(200, "", "PUT", "functions/hook", `{"public":true,"code":"export default (event, db) => { db.insert('c', {}) }"}`)
	visit := func(deadline string) int {
		r, err := http.NewRequestWithContext(within(t), "GET", fra.to.URL()+"/_fabric/shop/_api/web/hook", nil)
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
	if status := visit("20s"); status != 200 {
		t.Fatalf("the public function answers %d", status)
	}
	fra.wants(201, "", "POST", "key", `{"keyid":"old"}`, "Selvedge-Durability", "2")
	fra.wants(400, "lives at 2 locations", "POST", "key", `{"keyid":"new"}`, "Selvedge-Durability", "3")
	same(t, at(t, d, "fra", "_system"), at(t, d, "syd", "_system"))
	cutOff(t, d)
	if status := visit("300ms"); status != 504 {
		t.Errorf("during the cut the public function answers %d, want 504", status)
	}
	syd.wants(504, "", "DELETE", "key/old", "", "Selvedge-Durability", "2", "Selvedge-Deadline", "300ms")
}
