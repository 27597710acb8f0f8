package apptest

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/multiplex"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestMultiplexingAtEveryMachine sends multiplexed requests (parts) to the three machines of a location: its leader, the
// machine that runs the fabric, and a follower. It revokes their API key while the connections are open.
func TestMultiplexingAtEveryMachine(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	p := newMachinePlanet(t, nil, "fra")
	admin := p.client(0)
	key, err := admin.CreateKey(t.Context(), "parts")
	must(t, err)
	p.useFabric("shop")
	p.moveFabric((p.owner(0) + 1) % 3)
	_, err = p.client(0).CreateCollection(t.Context(), client.CollectionSpec{Name: "c"})
	must(t, err)
	pool := multiplex.NewPool(&http.Transport{}, http.Header{"Authorization": {"apikey " + key.Key}}, env.RealClock())
	defer pool.CloseIdle()
	wantStatusEverywhere := func(status int, method, target, body string) {
		t.Helper()
		part := multiplex.Request{Fields: multiplex.Fields{multiplex.Method: method, multiplex.Target: target}, Body: []byte(body)}
		if target == "/document/c" {
			part.Fields[multiplex.IdempotencyKey] = "once"
		}
		for _, i := range p.all() {
			until(t, fmt.Sprint("machine ", i, " answers ", target), func() string {
				var reply multiplex.Reply
				err := pool.Enter(url(p.port+i), "shop").Do(t.Context(), &part, &reply) // without Leave the calls overlap
				return describeMismatch(reply.Status, status, err)
			})
		}
	}
	wantStatusEverywhere(202, "POST", "/document/c", `{"_key":"a:b"}`)
	wantStatusEverywhere(200, "GET", "/document/c/a%3Ab", "")
	wantStatusEverywhere(404, "HEAD", "/document/c/none", "")
	wantStatusEverywhere(201, "POST", "/cursor", `{"query":"FOR d IN c RETURN d"}`)
	wantStatusEverywhere(201, "POST", "/cursor", `{"query":"INSERT {} INTO c RETURN 1..10000"}`)
	must(t, admin.RemoveKey(t.Context(), "parts"))
	wantStatusEverywhere(401, "DELETE", "/document/c/a%3Ab", "")
	until(t, "the refusal is in the audit log", func() string {
		entries, err := admin.Audit(t.Context(), client.AuditQuery{Operation: "removeDocument"})
		return describeMismatch(len(entries) > 0 && entries[0].Address == "127.0.0.1", true, err)
	})
}
