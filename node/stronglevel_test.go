package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

const consistency = "Selvedge-Consistency"

// TestStrongTransactionsOverDocumentHomes has two transactions that each read what the other one writes.
func TestStrongTransactionsOverDocumentHomes(t *testing.T) {
	t.Parallel()
	d, fra, syd := strongShop(t, "fra,syd", `{"name":"lamp","strong":true,"invariants":{"unique":[["name"]]}}`)
	fra.setLamp("a", `{"on":true}`)
	fra.setLamp("b", `{"on":true}`)
	here, there := fra.beginCurrent(`{"collections":{}}`), syd.beginCurrent(`{"collections":{"write":["lamp"]}}`)
	reader := syd.beginCurrent(`{"collections":{"read":["lamp"]}}`)
	fra.wants(200, `"on":true`, "GET", "document/lamp/b", "", inTransaction, here)
	syd.wants(200, `"on":true`, "GET", "document/lamp/a", "", inTransaction, there)
	syd.wants(200, `"on":true`, "GET", "document/lamp/a", "", inTransaction, reader)
	syd.wants(400, "by key", "GET", "collection/lamp/count", "", inTransaction, there)
	cutOff(t, d)
	fra.wants(202, "", "PATCH", "document/lamp/a", `{"on":false}`, inTransaction, here)
	syd.wants(202, "", "PATCH", "document/lamp/b", `{"on":false}`, inTransaction, there)
	fra.wants(200, "committed", "PUT", "transaction/"+here, "")

	// Without its home a transaction begins, and cannot read.
	isolated := syd.begin(`{"collections":{"read":["lamp"]}}`, consistency, "strong")
	syd.wants(503, "home-unreachable", "GET", "document/lamp/a", "", inTransaction, isolated, "Selvedge-Deadline", "")
	syd.timesOut(504, "fra", "POST", "cursor", `{"query":"RETURN DOCUMENT('lamp/a').on"}`, consistency, "strong")
	const script = `{"action":"function () { return require('@arangodb').db.lamp.document('a').on }"}`
	d.Links().HealAll()
	syd.wants(200, `"result":false`, "POST", "transaction", script, consistency, "strong")
	syd.wants(201, `"result":[false]`, "POST", "cursor", `{"query":"RETURN DOCUMENT('lamp/a').on"}`, consistency, "strong")
	syd.wants(409, `"errorNum":1200`, "PUT", "transaction/"+there, "")
	syd.wants(409, `"errorNum":1200`, "PUT", "transaction/"+reader, "")

	again := syd.beginCurrent(`{"collections":{"write":["lamp"]}}`)
	syd.wants(200, `"on":false`, "GET", "document/lamp/a", "", inTransaction, again)
	syd.wants(202, "", "PATCH", "document/lamp/b", `{"seen":true}`, inTransaction, again)
	syd.wants(202, "", "POST", "document/lamp", `{"name":"desk"}`, inTransaction, again)
	syd.wants(200, "committed", "PUT", "transaction/"+again, "")
	syd.wants(409, `"errorNum":1210`, "POST", "transaction", `{"action":"function () { require('@arangodb').db.lamp.insert({name: 'desk'}) }"}`, consistency, "strong")
}

// TestRestartedLocationDoesNotActAsAHomeUntilItIsAnswered evicts a home while it is stopped, and starts it where nobody can tell it so.
func TestRestartedLocationDoesNotActAsAHomeUntilItIsAnswered(t *testing.T) {
	t.Parallel()
	s := newServed(t, 2, "fra", "syd")
	if err := s.nodes["fra"].CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	home := s.at("fra", "shop")
	s.at("syd", "shop")
	fra, syd := caller{t, s.nodes["fra"]}, caller{t, s.nodes["syd"]}
	syd.wants(200, "", "POST", "collection", `{"name":"lamp","strong":true}`)
	eventually(t, "the promise is active", func() bool {
		in, ok := s.at("syd", "shop").Collection("lamp")
		return ok && in.Active(schema.StrongName)
	})
	syd.setLamp("k", `{"on":false}`)
	same(t, home, s.at("syd", "shop"))
	s.stop("syd")
	caller{t, s.start("syd")}.wants(200, `"on":false`, "GET", "document/lamp/k", "")

	s.stop("syd")
	if err := fra.to.Evict(within(t), "demo", "shop", "syd"); err != nil {
		t.Fatal(err)
	}
	fra.setLamp("k", `{"on":true}`)
	s.stop("fra")
	syd = caller{t, s.start("syd")}
	syd.timesOut(503, "since its start", "GET", "document/lamp/k", "")
	syd.wants(200, `"on":false`, "GET", "document/lamp/k", "", consistency, "session")
	s.at("syd", "shop")
	syd.timesOut(503, "since its start", "PATCH", "document/lamp/k", `{"on":false}`)
}

// inSession sends a request about a fabric with a session token, and returns the status and the next token.
func (c caller) inSession(token, method, name, path, body, deadline string) (status int, next string) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(within(c.t), method, c.to.URL()+"/_fabric/"+name+"/_api/"+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("Authorization", "apikey "+key)
	r.Header.Set("Selvedge-Session", token)
	r.Header.Set("Selvedge-Deadline", deadline)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	_ = reply.Body.Close()
	return reply.StatusCode, reply.Header.Get("Selvedge-Session")
}

func TestSessionRemembersMoreThanEightFabrics(t *testing.T) {
	t.Parallel()
	d, fra, syd := strongShop(t, "fra,syd")
	names := []string{"shop"}
	for i := range 9 {
		names = append(names, fmt.Sprint("shop", i))
		if err := fra.to.CreateFabric(within(t), "demo", api.FabricSpec{Name: names[i+1]}); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range names {
		makeCollection(t, at(t, d, "fra", name), "c")
		eventually(t, "the collection at syd", func() bool { _, ok := at(t, d, "syd", name).Collection("c"); return ok })
	}
	cutOff(t, d)
	token := ""
	for _, name := range names {
		var status int
		if status, token = fra.inSession(token, "POST", name, "document/c", `{"_key":"k"}`, "20s"); status != 202 {
			t.Fatalf("writing to %s: %d", name, status)
		}
	}
	if status, _ := fra.inSession(token, "GET", "shop", "document/c/k", "", "20s"); status != 200 {
		t.Errorf("the location that has the write answers %d", status)
	}
	if status, _ := syd.inSession(token, "GET", "shop", "document/c/k", "", "100ms"); status != 504 {
		t.Errorf("the location that lacks the write answers %d, want 504", status)
	}
	d.Links().HealAll()
	if status, _ := syd.inSession(token, "GET", "shop", "document/c/k", "", "20s"); status != 200 {
		t.Errorf("after the cut it answers %d", status)
	}
}
