package http_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// At the consistency level strong, a transaction that writes must also reach the owning locations (homes) of the collections
// that it has read. In this test they are unreachable.
func TestStrongCommitFailsIfHomeOfReadIsUnreachable(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.createRemoteStrongCollection("one", schema.HomeCollection)
		w.createRemoteStrongCollection("each", schema.HomeDocument)
		w.good(200, "POST", base+"/collection", `{"name":"plain"}`)
		w.good(200, "POST", base+"/collection", `{"name":"mine","strong":true}`)
		w.converge()
		heal := func(endCut func()) {
			endCut()
			w.planet.Pass(10 * time.Second) // until the locations have connected again
		}
		for _, level := range []string{"session", "strong"} {
			header := []string{"Selvedge-Consistency", level}
			check := func(what string, a answer, text string) {
				t.Helper()
				if refused := a.status >= 400; refused != (level == "strong") || refused && !strings.Contains(a.body, text) {
					t.Errorf("%s at the level %s: %d %s", what, level, a.status, a.body)
				}
			}
			cut := make(chan func(), 1)
			time.AfterFunc(time.Second, func() { cut <- w.planet.Cut("fra", "syd") }) // between the read and the commit
			check("a query", w.call("POST", base+"/cursor", queryOf("LET n = LENGTH(FOR d IN one RETURN 1) INSERT {n, pause: SLEEP(2)} INTO mine"), header...), "home-unreachable")
			heal(<-cut)

			begun := w.good(201, "POST", base+"/transaction/begin", `{"collections":{"read":["one"],"write":["plain"]}}`, header...)
			id := field(t, begun, "result.id").Str()
			inTx := []string{"x-gdn-trxid", id}
			w.bad(404, 1202, "GET", base+"/document/one/k", "", inTx...)
			w.good(202, "POST", base+"/document/plain", `{}`, inTx...)
			check("a read of what was not declared", w.call("GET", base+"/collection/each/count", "", inTx...), "not declared")
			endCut := w.loseSyd()
			check("a transaction", w.call("PUT", base+"/transaction/"+id, ""), "home-unreachable")
			heal(endCut)
		}
	})
}
