package node_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// applyIncrementMigration applies a migration that adds 1 to each counter, a document per batch, and fails at the key failAt. It returns the
// status, code and message of the last reply.
func applyIncrementMigration(t *testing.T, n *node.Node, failAt string) string {
	t.Helper()
	query := "FOR d IN c FILTER d._key > @after AND @limit > 0 SORT d._key LIMIT 1 UPDATE d WITH {n: d._key == '" + failAt + "' ? FAIL(d._key) : d.n + 1} IN c RETURN d._key"
	for token := ""; ; {
		body := fmt.Sprintf(`{"token":%q,"definition":{"migrations":[{"name":"001","language":"c8ql","code":%q}]}}`, token, query)
		r, err := http.NewRequestWithContext(testplanet.Ctx(t), "POST", n.URL()+"/_fabric/shop/_api/application/apply", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "apikey "+key)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		var reply struct {
			ErrorCode, ErrorMessage string
			Result                  struct{ Token string }
		}
		if err := errors.Join(json.NewDecoder(response.Body).Decode(&reply), response.Body.Close()); err != nil {
			t.Fatal(err)
		}
		if token = reply.Result.Token; token == "" {
			return fmt.Sprint(response.StatusCode, " ", reply.ErrorCode, " ", reply.ErrorMessage)
		}
	}
}

// A migration changes each document exactly once, despite network partitions and the eviction of the location that ran it. It
// runs in checkpointed batches during an apply, the deployment of an application's definition, under a lock that one location
// holds at a time. Its counters merge by addition, so a batch that took effect twice would show as a 2.
func TestMigrationRunsOnceDespitePartitionsAndEviction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		check := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		fra, syd := p.Node("fra"), p.Node("syd")
		// A location needs a moment to notice that a link is back, so an apply is repeated until it has the expected result.
		apply := func(n *node.Node, failAt, want string) {
			t.Helper()
			p.Await(want, func() bool {
				got := applyIncrementMigration(t, n, failAt)
				t.Log(got)
				return strings.Contains(got, want)
			})
		}
		wantCounters := func(n *node.Node, want string) {
			t.Helper()
			caller{t, n}.expect(201, want, "POST", "cursor", `{"query":"FOR d IN c SORT d._key RETURN d.n"}`)
		}
		check(fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}))
		fraShop, sydShop := p.Fabric("fra", "shop"), p.Fabric("syd", "shop")
		caller{t, fra}.expect(200, "", "POST", "collection", `{"name":"c","crdt":{"n":{"type":"counter"}}}`)
		check(sydShop.Await(p.Ctx(), fraShop.Seen())) // waits until syd has caught up with fra

		awaitLevel(t, fraShop)
		machine := env.Real()
		lock, _, err := applylock.Acquire(p.Ctx(), applylock.Request{Fabric: fraShop, Clock: machine.Clock, Rand: machine.Rand, User: "ada", Location: "fra"})
		check(err)
		apply(syd, "", "ada is applying at fra")
		lock.Close()
		check(sydShop.Await(p.Ctx(), fraShop.Seen()))

		// The migration must not begin without the documents that only syd has.
		p.Cut("fra", "syd")
		caller{t, syd}.expect(201, "", "POST", "cursor", `{"query":"FOR k IN ['a', 'b', 'c', 'd'] INSERT {_key: k, n: 0} INTO c"}`)
		apply(fra, "", "there is no answer from syd")
		p.Network.HealAll()
		apply(fra, "b", "001, batch 2")
		apply(syd, "c", "001, batch 3")
		check(fraShop.Await(p.Ctx(), sydShop.Seen()))

		// Only the location that owns the apply lock can continue.
		p.Cut("fra", "syd")
		apply(fra, "", "503 home-unreachable")
		apply(syd, "", "200 ")
		wantCounters(syd, "[1,1,1,1]")
		wantCounters(fra, "[1,1,0,0]")

		// After the eviction, fra repeats the lost batches. Those that syd commits again when it rejoins (salvage) are refused.
		check(fra.Evict(p.Ctx(), "demo", "shop", "syd"))
		apply(fra, "", "200 ")
		p.Network.HealAll()
		p.Await("the fabric gone from syd", func() bool { _, err := syd.Fabric("demo", "shop"); return err != nil })
		check(fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "syd"}, false))
		p.Await("the salvage", func() bool { return told(syd, "salvage", "refused") })
		apply(syd, "", "200 ")
		wantCounters(syd, "[1,1,1,1]")
	})
}
