package http_test

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// memberRole has a membership: an attribute that is looked up in a collection. Here @owners lists the owners that the
// collection members assigns to the caller.
const memberRole = `{"collections":{"orders":["read","write"],"products":["read"],"members":["read","write"]},"rows":{"orders":"d.owner IN @owners"},
	"memberships":{"owners":{"collection":"members","where":{"user":"@user"},"select":"owner"}}}`

// memberShop returns the shop fixture and the authorization headers of kim and lee, who may both access ann's orders.
func memberShop(t *testing.T) (w *world, kim, lee []string) {
	w = newShopWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"members"}`)
	w.good(201, "POST", base+"/index?collection=members", `{"type":"persistent","fields":["user"]}`)
	w.good(201, "POST", base+"/index?collection=orders", `{"type":"persistent","fields":["owner"],"name":"byowner"}`)
	w.good(202, "POST", base+"/document/members", `[{"_key":"kim","user":"kim","owner":"ann"},{"_key":"lee","user":"lee","owner":"ann"}]`)
	return w, w.caller("kim", memberRole), w.caller("lee", memberRole)
}

func TestMembershipsDecideReadsAndWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, kim, lee := memberShop(t)
		w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..1000 INSERT {owner: i} INTO orders"}`)
		const query = `{"query":"FOR o IN orders SORT o.sum RETURN o._key"}`
		expect := func(caller []string, want string) {
			t.Helper()
			if got := field(t, w.good(201, "POST", base+"/cursor", query, caller...), "result").String(); got != want {
				t.Errorf("the query gives %s, want %s", got, want)
			}
		}
		expect(kim, `["a1","a2"]`)
		w.good(202, "PATCH", base+"/document/orders/a1", `{"sum":11}`, kim...)
		w.bad(403, 11, "PATCH", base+"/document/orders/a1", `{"owner":"bob"}`, kim...)
		w.bad(403, 11, "POST", base+"/document/orders", `{"owner":"bob"}`, kim...)
		w.bad(404, 1202, "DELETE", base+"/document/orders/b1", "", kim...)

		open := func(caller []string) (cursor, transaction, job string) {
			defer w.awaitJobs()
			return field(t, w.good(201, "POST", base+"/cursor", `{"query":"FOR o IN orders RETURN o","batchSize":1}`, caller...), "id").Str(),
				field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{"write":["orders","members"]}}`, caller...), "result.id").Str(),
				w.call("GET", base+"/document/orders/a1", "", append(caller, asyncHeader, "store")...).header.Get(asyncIDHeader)
		}
		cursor, transaction, job := open(kim)
		otherCursor, otherTransaction, otherJob := open(lee)
		w.good(202, "PATCH", base+"/document/members/kim", `{"owner":"bob"}`)
		w.bad(404, 1600, "PUT", base+"/cursor/"+cursor, "", kim...)
		w.bad(403, 11, "PUT", base+"/job/"+job, "", kim...)
		if a := w.call("PUT", base+"/transaction/"+transaction, "", kim...); a.status != 404 {
			t.Errorf("the transaction: %d %s", a.status, a.body)
		}
		w.bad(404, 1202, "GET", base+"/document/orders/a1", "", kim...)
		expect(kim, `["b1"]`)
		expect(lee, `["a1","a2"]`)
		w.good(200, "PUT", base+"/cursor/"+otherCursor, "", lee...)
		if a := w.sendUnchecked("PUT", base+"/job/"+otherJob, "", lee...); a.Code != 200 {
			t.Errorf("the job of another caller: %d %s", a.Code, a.Body)
		}
		w.good(202, "DELETE", base+"/document/members/lee", "", append(lee, "x-gdn-trxid", otherTransaction)...)
		for range 2 { // a commit that has changed the caller's memberships can be repeated
			w.good(200, "PUT", base+"/transaction/"+otherTransaction, "", lee...)
		}
		expect(lee, `[]`)

		w.good(202, "POST", base+"/document/members", `{"user":"function list","owner":"bob"}`)
		w.deploy("list", `export default (event, db) => db.query('FOR o IN orders RETURN o._key')`, `,"roles":["kim"]`)
		if a := w.call("POST", base+"/functions/list/call", "{}"); !strings.Contains(a.body, `["b1"]`) {
			t.Errorf("a function with the role: %d %s", a.status, a.body)
		}
		if plan := w.call("POST", base+"/explain", query, kim...); !strings.Contains(plan.body, "byowner") {
			t.Errorf("the plan uses no index: %s", plan.body)
		}
	})
}

func TestMembershipChangesUpdateLiveQueries(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, kim, lee := memberShop(t)
		address := w.listen()
		follow := func(caller []string) func(want string) {
			feed, _ := openLiveQuery(t, address, strings.TrimPrefix(caller[1], "apikey "), "query="+url.QueryEscape("FOR o IN orders SORT o.sum RETURN o.sum"))
			var rows liveRows
			return func(want string) {
				t.Helper()
				_, message := event(t, feed)
				if rows.apply(t, message); fmt.Sprintf("%s", rows) != want {
					t.Fatalf("the rows are %s, want %s", rows, want)
				}
			}
		}
		kimSees, leeSees := follow(kim), follow(lee)
		kimSees("[10 20]")
		leeSees("[10 20]")
		w.good(201, "POST", base+"/cursor", `{"query":"UPDATE 'kim' WITH {owner: 'bob'} IN members INSERT {owner: 'ann', sum: 25} INTO orders"}`)
		kimSees("[30]")
		leeSees("[10 20 25]")
		w.good(202, "POST", base+"/document/members", `{"user":"lee","owner":"bob"}`)
		leeSees("[10 20 25 30]")
		w.good(200, "DELETE", base+"/collection/members", "")
		kimSees("[]")
		leeSees("[]")
	})
}

func TestMembershipChangeInvalidatesFeedAndResumeToken(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, kim, lee := memberShop(t)
		var feeds sync.WaitGroup
		var revoked, kept, products string
		feeds.Go(func() { _, revoked = w.orderFeed("now", "later", kim) })
		feeds.Go(func() { _, kept = w.orderFeed("now", "later", lee) })
		feeds.Go(func() {
			products = (&matrix{world: w}).readUntil("GET", base+"/changes?collection=products", "", "later", kim).body
		})
		synctest.Wait()
		w.good(202, "PATCH", base+"/document/members/lee", `{"nickname":"l"}`)
		w.good(202, "DELETE", base+"/document/members/kim", "")
		w.good(202, "POST", base+"/document/orders", `{"_key":"later","owner":"ann"}`)
		w.good(202, "POST", base+"/document/products", `{"_key":"later"}`)
		feeds.Wait()
		resume := func(text string, caller []string) string {
			_, rest, _ := strings.Cut(text, "id: ")
			token, _, _ := strings.Cut(rest, "\n")
			_, text = w.orderFeed(token, "later", caller)
			return text
		}
		for _, text := range []string{revoked, resume(revoked, kim)} {
			if strings.Contains(text, "later") || !strings.Contains(text, `"code":410`) {
				t.Errorf("the feed of a former member: %s", text)
			}
		}
		for _, text := range []string{kept, resume(kept, lee), products} {
			if !strings.Contains(text, "later") {
				t.Errorf("a feed that the change does not concern: %s", text)
			}
		}
	})
}

func TestMembershipRecheckFailsAfterFabricIsReplaced(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, kim, _ := memberShop(t)
		var call api.Call
		envelope := api.Envelope{Authorization: kim[1]}
		if err := w.server.Service().Begin(t.Context(), &call, &envelope); err != nil {
			t.Fatal(err)
		}
		w.open("demo", "successor")
		call.Fabric = w.fabric("successor")
		if err := api.Reauthenticate(t.Context(), w.server.Service(), &call, envelope); err == nil || api.AsError(err).Status != 503 {
			t.Errorf("a call whose fabric was replaced: %v", err)
		}
	})
}
