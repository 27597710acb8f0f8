package node_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// startStrongShop starts a cluster with the fabric shop, and creates collections at fra from the given request bodies. That
// makes fra their home: the one location that may write their strong (linearizable) documents.
func startStrongShop(t *testing.T, locations string, collections ...string) (p *testplanet.Planet, fra, syd caller) {
	t.Helper()
	p = testplanet.NewConnected(t, strings.Split(locations, ",")...)
	if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	for name := range strings.SplitSeq(locations, ",") {
		p.Fabric(name, "shop")
	}
	fra, syd = caller{t, p.Node("fra")}, caller{t, p.Node("syd")}
	for _, body := range collections {
		fra.expect(200, "", "POST", "collection", body)
		for name := range strings.SplitSeq(locations, ",") {
			p.Await(body+" at "+name, func() bool {
				in, ok := p.Fabric(name, "shop").Collection(field(t, body, "name"))
				return ok && (!in.Promises.Strong() || in.Active(schema.StrongName))
			})
		}
	}
	return p, fra, syd
}

// exchange sends a request, and returns the status followed by the body. It never fails the test, so any goroutine may call it.
func (c caller) exchange(method, path, body string, headers ...string) string {
	r, err := http.NewRequestWithContext(testplanet.Ctx(c.t), method, c.to.URL()+"/_fabric/shop/_api/"+path, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	r.Header.Set("Authorization", "apikey "+key)
	r.Header.Set("Selvedge-Deadline", "20s")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = reply.Body.Close() }()
	data, err := io.ReadAll(reply.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(reply.StatusCode, " ", string(data))
}

// expectTimeout sends a request that times out waiting for another location, checks the reply for status and wantText, and
// returns it. If the deadline expires during the local work before that wait, the request is retried with a longer one.
func (c caller) expectTimeout(status int, wantText, method, path, body string, headers ...string) string {
	c.t.Helper()
	for deadline := 100 * time.Millisecond; ; deadline *= 2 {
		got := c.exchange(method, path, body, append([]string{"Selvedge-Deadline", deadline.String()}, headers...)...)
		if strings.HasPrefix(got, fmt.Sprint(status)) && strings.Contains(got, wantText) {
			return got
		}
		if early := strings.Contains(got, `"errorNum":30004`) || strings.Contains(got, "transaction-busy"); !early || deadline > testplanet.Patience/4 {
			c.t.Errorf("%s %s within %s: %s; want %d with %s", method, path, deadline, got, status, wantText)
			return got
		}
	}
}

// syncAndPartition waits until fra and syd have the same state, and then cuts the link between them.
func syncAndPartition(t *testing.T, p *testplanet.Planet) {
	t.Helper()
	same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	p.Cut("fra", "syd")
}

// staleWrite is a request at a location whose copy of lamp/KEY is stale. "" stands for an absent document.
type staleWrite struct {
	key, stale, current string
	method, path, body  string
	headers             []string
	status, result      string
}

// staleWrites returns the test cases. restricted is the credential of a caller whose role hides a field.
func staleWrites(restricted string) []staleWrite {
	const off, on = `{"on":false}`, `{"on":true}`
	query := func(key, stale, current, text, status, result string) staleWrite {
		return staleWrite{key, stale, current, "POST", "cursor", fmt.Sprintf(`{"query":%q}`, text), nil, status, result}
	}
	script := func(key, stale, current, code, status, result string) staleWrite {
		action := fmt.Sprintf(`{"collections":{"write":["lamp"]},"action":%q}`, "function () { const lamp = require('@arangodb').db.lamp; "+code+" }")
		return staleWrite{key, stale, current, "POST", "transaction", action, nil, status, result}
	}
	authHeader := []string{"Authorization", restricted}
	return []staleWrite{
		query("same", off, on, `UPDATE "same" WITH {on: false} IN lamp`, "201", off),
		query("half", off, on, `UPDATE "half" WITH {on: false} IN lamp INSERT {} INTO log`, "201", off),
		query("absent", "", on, `UPDATE "absent" WITH {on: false} IN lamp`, "201", off),
		query("gone", off, "", `INSERT {_key: "gone", on: true} INTO lamp`, "201", on),
		query("ignored", off, "", `INSERT {_key: "ignored", on: true} INTO lamp OPTIONS {overwriteMode: "ignore"}`, "201", on),
		query("quiet", "", on, `REMOVE "quiet" IN lamp OPTIONS {ignoreErrors: true}`, "201", ""),
		query("deleted", off, "", `UPDATE "deleted" WITH {on: false} IN lamp`, "404", ""),
		query("grown", `{"n":1}`, `{"n":5}`, `UPDATE "grown" WITH {n: DOCUMENT("lamp/grown").n + 1} IN lamp`, "201", `{"n":6}`),
		script("script", off, on, `lamp.update("script", {on: false})`, "200", off),
		script("thrown", "", on, `lamp.update("thrown", {on: false})`, "200", off),
		script("caught", "", on, `try { lamp.update("caught", {on: false}) } catch (e) {}`, "200", off),
		{"role", "", on, "PATCH", "document/lamp/role", off, authHeader, "202", off},
		{"role-same", off, on, "PATCH", "document/lamp/role-same", off, authHeader, "202", off},
		{"role-query", "", on, "POST", "cursor", `{"query":"UPDATE 'role-query' WITH {on: false} IN lamp"}`, authHeader, "201", off},
		{"vertex", "", on, "DELETE", "graph/g/vertex/lamp/vertex", "", nil, "202", ""},
		{"end", "", on, "POST", "graph/g/edge/wire", `{"_from":"lamp/end","_to":"lamp/end"}`, nil, "202", on},
	}
}

// setLamp writes doc to lamp/KEY, or deletes that document if doc is empty.
func (c caller) setLamp(key, doc string) {
	c.t.Helper()
	if doc == "" {
		c.exchange("DELETE", "document/lamp/"+key, "")
		return
	}
	c.expect(202, "", "POST", "document/lamp?overwrite=true", fmt.Sprintf(`{"_key":%q,%s`, key, doc[1:]))
}

// TestStrongWritesUseCurrentDocumentNotStaleCopy starts each request during a network partition, so that it runs on a stale copy.
func TestStrongWritesUseCurrentDocumentNotStaleCopy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd", `{"name":"lamp","strong":true,"invariants":{"increasing":["n"]}}`, `{"name":"log"}`)
		fra.expect(202, "", "POST", "graph", `{"name":"g","edgeDefinitions":[{"collection":"wire","from":["lamp"],"to":["lamp"]}]}`)
		fra.expect(200, "", "PUT", "role/partial", `{"collections":{"lamp":["read","write"]},"fields":{"lamp":{"hide":["secret"]}}}`)
		restricted := "apikey " + field(t, fra.expectFrom("fra", 201, "key", "POST", "/_api/key", `{"keyid":"partial"}`), "key")
		fra.expect(200, "", "PUT", "apikey/partial/roles", `["partial"]`)
		same(t, p.Fabric("fra", "_system"), p.Fabric("syd", "_system"))
		writes := staleWrites(restricted)
		for _, w := range writes {
			fra.setLamp(w.key, w.stale)
		}
		syncAndPartition(t, p)
		for _, w := range writes {
			fra.setLamp(w.key, w.current)
		}
		var requests sync.WaitGroup
		answered := make(chan struct{}, len(writes))
		for _, w := range writes {
			requests.Go(func() {
				if got := syd.exchange(w.method, w.path, w.body, w.headers...); !strings.HasPrefix(got, w.status) {
					t.Errorf("%s: %.300s; want %s", w.key, got, w.status)
				}
				answered <- struct{}{}
			})
		}
		shop := p.Fabric("syd", "shop")
		p.Await("each request is answered or waits for a home", func() bool {
			lamp, _ := shop.Collection("lamp")
			homes, err := shop.Promises().CountHomes(lamp)
			return err == nil && homes.Waiting[shop.Status().Self]+len(answered) >= len(writes)
		})
		p.Network.HealAll()
		requests.Wait()
		same(t, p.Fabric("fra", "shop"), shop)
		for _, w := range writes {
			if got := documentText(t, shop, "lamp", w.key); got != w.result {
				t.Errorf("%s is %q, want %q", w.key, got, w.result)
			}
		}
		fra.expect(200, `"count":1,`, "GET", "collection/log/count", "")
	})
}

// begin opens an interactive transaction and returns its id.
func (c caller) begin(body string, headers ...string) string {
	c.t.Helper()
	text, _ := c.expect(201, "running", "POST", "transaction/begin", body, headers...)
	return field(c.t, text, "result", "id")
}

const inTransaction = "X-Gdn-Trxid"

func TestInteractiveTransactionsOnAStaleCopyConflict(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd", `{"name":"lamp","strong":true}`, `{"name":"empty","strong":true}`)
		fra.setLamp("same", `{"on":false}`)
		fra.setLamp("gone", `{"on":false}`)
		syncAndPartition(t, p)
		fra.setLamp("same", `{"on":true}`)
		fra.setLamp("gone", "")
		fra.setLamp("new", `{"on":true}`)
		fra.expect(202, "", "POST", "document/empty", `{}`)
		var ids [6]string
		for i := range ids {
			ids[i] = syd.begin(`{"collections":{"write":["lamp","empty"]}}`)
		}
		syd.expect(202, "", "PATCH", "document/lamp/same", `{"on":false}`, inTransaction, ids[0])
		syd.expect(503, "home-unreachable", "PATCH", "document/lamp/new", `{}`, inTransaction, ids[1], "Selvedge-Deadline", "")
		syd.expectTimeout(503, "fra", "PUT", "collection/empty/truncate", "")
		p.Network.HealAll()

		const conflict = `"errorNum":1200`
		syd.expect(409, conflict, "PUT", "transaction/"+ids[0], "")
		syd.expect(409, conflict, "PATCH", "document/lamp/new", `{}`, inTransaction, ids[1])
		syd.expect(409, conflict, "POST", "document/lamp", `{"_key":"gone"}`, inTransaction, ids[2])
		syd.expect(409, conflict, "DELETE", "document/lamp", `["new"]`, inTransaction, ids[3])
		syd.expect(200, "", "PUT", "collection/empty/truncate", "", inTransaction, ids[4])
		syd.expect(409, conflict, "PUT", "transaction/"+ids[4], "")

		// If the owning location confirms the error (the document really is missing), the transaction stays usable.
		syd.expect(404, "", "PATCH", "document/lamp/never", `{}`, inTransaction, ids[5])
		syd.expect(202, "", "POST", "document/lamp", `{"_key":"never"}`, inTransaction, ids[5])
		syd.expect(200, "committed", "PUT", "transaction/"+ids[5], "")
	})
}

// TestRepeatedWritesMeetTheirDurability retries writes that require two copies at an isolated location. No retry may succeed
// until the link is restored.
func TestRepeatedWritesMeetTheirDurability(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd", `{"name":"c"}`)
		syd.expect(200, "", "POST", "collection", `{"name":"cache","isLocal":true}`)
		syd.expect(400, "is local", "POST", "document/cache", `{}`, "Selvedge-Durability", "2")
		fra.expect(202, "", "POST", "streams/s", "")
		fra.expect(200, "", "PUT", "functions/f", `{"code":"export default (e, db) => db.insert('c', {})"}`)
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
		const durability, collections = "Selvedge-Durability", `{"collections":{"write":["c"]}}`
		atCommit, atBegin, atWrite := syd.begin(collections), syd.begin(collections, durability, "2"), syd.begin(collections)
		syncAndPartition(t, p)
		syd.expect(202, "", "POST", "document/c", `{}`, inTransaction, atCommit)
		syd.expect(202, "", "POST", "document/c", `{}`, inTransaction, atBegin)
		syd.expect(202, "", "POST", "document/c", `{}`, inTransaction, atWrite, durability, "2")
		requests := [][]string{
			{"PUT", "transaction/" + atCommit, "", durability, "2"},
			{"PUT", "transaction/" + atBegin, ""},
			{"PUT", "transaction/" + atWrite, ""},
			{"POST", "document/c", `{}`, durability, "2", "Idempotency-Key", "one"},
			{"POST", "document/c?overwrite=true", `{"_key":"same"}`, durability, "2"},
			{"POST", "document/c?overwriteMode=ignore", `[{"_key":"a"},{"_key":"b"}]`, durability, "2"},
			{"POST", "import?collection=c&onDuplicate=ignore", `{"_key":"row"}`, durability, "2"},
			{"POST", "cursor", `{"query":"UPSERT {_key: 'q'} INSERT {_key: 'q'} UPDATE {} IN c"}`, durability, "2"},
			{"POST", "streams/s/messages", `[{"value":1}]`, durability, "2", "Idempotency-Key", "two"},
			{"POST", "functions/f/call", `{}`, durability, "2", "Idempotency-Key", "three"},
		}
		var all sync.WaitGroup
		for _, r := range requests {
			all.Go(func() {
				for range 2 {
					syd.expectTimeout(504, "waited for fra", r[0], r[1], r[2], r[3:]...)
				}
			})
		}
		all.Wait()
		syd.expectTimeout(504, "fra", "GET", "transaction/"+atCommit, "", durability, "2")
		p.Network.HealAll()
		for _, r := range requests {
			if got := syd.exchange(r[0], r[1], r[2], r[3:]...); !strings.HasPrefix(got, "20") {
				t.Errorf("%s %s after the partition healed: %.300s", r[0], r[1], got)
			}
		}
	})
}

// A no-op write at syd that requires three copies must wait until the original write, made at fra, has three copies.
func TestNoOpWriteAwaitsDurabilityOfOriginal(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd,tok", `{"name":"c"}`)
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"), p.Fabric("tok", "shop"))
		for _, other := range []string{"fra", "syd"} {
			p.Cut("tok", other)
		}
		fra.expect(202, "", "POST", "document/c", `{"_key":"k"}`)
		p.Await("the document at syd", func() bool { return has(t, p.Fabric("syd", "shop"), "c", "k") })
		syd.expectTimeout(504, "tok", "PUT", "document/c/k", `{}`, "Selvedge-Durability", "3")
		p.Network.HealAll()
		syd.expect(202, "", "PUT", "document/c/k", `{}`, "Selvedge-Durability", "3")
	})
}

// A WebSocket producer that requires two copies is acknowledged only after the second location has the message.
func TestProducerSocketMeetsItsDurability(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd")
		fra.expect(202, "", "POST", "streams/s", "")
		syncAndPartition(t, p)
		url := "ws" + strings.TrimPrefix(syd.to.URL(), "http") + "/_ws/ws/v2/producer/persistent/demo/c8global.shop/s"
		socket, _, err := websocket.Dial(p.Ctx(), url, &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + key}, "Selvedge-Durability": {"2"}}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = socket.CloseNow() }()
		shop := p.Fabric("syd", "shop")
		self := shop.Status().Self
		before := shop.Seen().At(self)
		if err := socket.Write(p.Ctx(), websocket.MessageText, []byte(`{"payload":"YQ=="}`)); err != nil {
			t.Fatal(err)
		}
		p.Await("the message at syd", func() bool { return shop.Seen().At(self) > before })
		p.Network.HealAll()
		_, reply, err := socket.Read(p.Ctx())
		if copied := p.Fabric("fra", "shop").Seen().At(self) > before; err != nil || !copied || field(t, string(reply), "result") != "ok" {
			t.Errorf("the reply is %s, %v; fra has the message: %v", reply, err, copied)
		}
	})
}
