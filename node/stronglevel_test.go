package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

const consistencyHeader = "Selvedge-Consistency"

// Two transactions each read what the other writes, and only one commits. A strong document's home is the one location that may write it.
func TestStrongTransactionsPreventWriteSkew(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd", `{"name":"lamp","strong":true,"invariants":{"unique":[["name"]]}}`)
		fra.setLamp("a", `{"on":true}`)
		fra.setLamp("b", `{"on":true}`)
		fraTx, sydTx := fra.beginStrong(`{"collections":{}}`), syd.beginStrong(`{"collections":{"write":["lamp"]}}`)
		readOnlyTx := syd.beginStrong(`{"collections":{"read":["lamp"]}}`)
		fra.expect(200, `"on":true`, "GET", "document/lamp/b", "", inTransaction, fraTx)
		syd.expect(200, `"on":true`, "GET", "document/lamp/a", "", inTransaction, sydTx)
		syd.expect(200, `"on":true`, "GET", "document/lamp/a", "", inTransaction, readOnlyTx)
		syd.expect(400, "by key", "GET", "collection/lamp/count", "", inTransaction, sydTx)
		syncAndPartition(t, p)
		fra.expect(202, "", "PATCH", "document/lamp/a", `{"on":false}`, inTransaction, fraTx)
		syd.expect(202, "", "PATCH", "document/lamp/b", `{"on":false}`, inTransaction, sydTx)
		fra.expect(200, "committed", "PUT", "transaction/"+fraTx, "")

		// While the home is unreachable, a transaction can begin but cannot read.
		isolated := syd.begin(`{"collections":{"read":["lamp"]}}`, consistencyHeader, "strong")
		syd.expect(503, "home-unreachable", "GET", "document/lamp/a", "", inTransaction, isolated, "Selvedge-Deadline", "")
		syd.expectTimeout(504, "fra", "POST", "cursor", `{"query":"RETURN DOCUMENT('lamp/a').on"}`, consistencyHeader, "strong")
		const script = `{"action":"function () { return require('@arangodb').db.lamp.document('a').on }"}`
		p.Network.HealAll()
		syd.expect(200, `"result":false`, "POST", "transaction", script, consistencyHeader, "strong")
		syd.expect(201, `"result":[false]`, "POST", "cursor", `{"query":"RETURN DOCUMENT('lamp/a').on"}`, consistencyHeader, "strong")
		syd.expect(409, `"errorNum":1200`, "PUT", "transaction/"+sydTx, "")
		syd.expect(409, `"errorNum":1200`, "PUT", "transaction/"+readOnlyTx, "")

		retryTx := syd.beginStrong(`{"collections":{"write":["lamp"]}}`)
		syd.expect(200, `"on":false`, "GET", "document/lamp/a", "", inTransaction, retryTx)
		syd.expect(202, "", "PATCH", "document/lamp/b", `{"seen":true}`, inTransaction, retryTx)
		syd.expect(202, "", "POST", "document/lamp", `{"name":"desk"}`, inTransaction, retryTx)
		syd.expect(200, "committed", "PUT", "transaction/"+retryTx, "")
		syd.expect(409, `"errorNum":1210`, "POST", "transaction", `{"action":"function () { require('@arangodb').db.lamp.insert({name: 'desk'}) }"}`, consistencyHeader, "strong")
	})
}

// The location that owns a strong document is evicted while it is stopped, and restarts with no peer to tell it so. It must
// refuse strong reads and writes until a peer has answered.
func TestRestartedHomeRefusesStrongRequestsUntilPeerAnswers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		fraShop := p.Fabric("fra", "shop")
		p.Fabric("syd", "shop")
		fra, syd := caller{t, p.Node("fra")}, caller{t, p.Node("syd")}
		syd.expect(200, "", "POST", "collection", `{"name":"lamp","strong":true}`)
		p.Await("the strong constraint is active", func() bool {
			in, ok := p.Fabric("syd", "shop").Collection("lamp")
			return ok && in.Active(schema.StrongName)
		})
		syd.setLamp("k", `{"on":false}`)
		same(t, fraShop, p.Fabric("syd", "shop"))
		p.Restart("syd")
		caller{t, p.Node("syd")}.expect(200, `"on":false`, "GET", "document/lamp/k", "")

		p.Stop("syd")
		if err := fra.to.Evict(p.Ctx(), "demo", "shop", "syd"); err != nil {
			t.Fatal(err)
		}
		fra.setLamp("k", `{"on":true}`)
		p.Stop("fra")
		p.Start("syd")
		syd = caller{t, p.Node("syd")}
		syd.expectTimeout(503, "since its start", "GET", "document/lamp/k", "")
		syd.expect(200, `"on":false`, "GET", "document/lamp/k", "", consistencyHeader, "session")
		p.Fabric("syd", "shop")
		syd.expectTimeout(503, "since its start", "PATCH", "document/lamp/k", `{"on":false}`)
	})
}

// sendInSession sends a request with a session token to the named fabric, and returns the status and the updated token.
func (c caller) sendInSession(token, method, name, path, body, deadline string) (status int, next string) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(testplanet.Ctx(c.t), method, c.to.URL()+"/_fabric/"+name+"/_api/"+path, strings.NewReader(body))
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
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd")
		names := []string{"shop"}
		for i := range 9 {
			names = append(names, fmt.Sprint("shop", i))
			if err := fra.to.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: names[i+1]}); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range names {
			makeCollection(t, p.Fabric("fra", name), "c")
			p.Await("the collection at syd", func() bool { _, ok := p.Fabric("syd", name).Collection("c"); return ok })
		}
		syncAndPartition(t, p)
		token := ""
		for _, name := range names {
			var status int
			if status, token = fra.sendInSession(token, "POST", name, "document/c", `{"_key":"k"}`, "20s"); status != 202 {
				t.Fatalf("writing to %s: %d", name, status)
			}
		}
		if status, _ := fra.sendInSession(token, "GET", "shop", "document/c/k", "", "20s"); status != 200 {
			t.Errorf("the location that has the write answers %d", status)
		}
		if status, _ := syd.sendInSession(token, "GET", "shop", "document/c/k", "", "100ms"); status != 504 {
			t.Errorf("the location that lacks the write answers %d, want 504", status)
		}
		p.Network.HealAll()
		if status, _ := syd.sendInSession(token, "GET", "shop", "document/c/k", "", "20s"); status != 200 {
			t.Errorf("after the partition healed, syd answers %d", status)
		}
	})
}
