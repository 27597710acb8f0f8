package node_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// keepQuerying keeps inserting into collection c and reading the insert back, with queries through each client. No query may
// fail or miss the preceding write.
func keepQuerying(t *testing.T, clients ...*client.Client) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for _, c := range clients {
		running.Go(func() {
			for more := true; more; more = env.Sleep(ctx, env.RealClock(), 20*time.Millisecond) == nil {
				var written, read []string
				err := c.QueryAll(t.Context(), client.Query{Text: "INSERT {} INTO c RETURN NEW._key"}, &written)
				if err == nil {
					err = c.QueryAll(t.Context(), client.Query{Text: "FOR d IN c FILTER d._key IN @keys RETURN d._key", Bind: map[string]any{"keys": written}}, &read)
				}
				if err != nil || !slices.Equal(read, written) {
					t.Errorf("%s: read %q after %q was written: %v", c.URL(), read, written, err)
					return
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func TestFollowerAnswersShortQueriesItself(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Machine.SetQueryBudget(900 * time.Millisecond) }
		tapped := newTap(p)
		p.Add("fra/a1", "fra/a2", "fra/a3")
		createFabric(p, "shop")
		owner := p.Owner("fra")
		delegate, other := p.Peers(owner)[0], p.Peers(owner)[1]
		createLocalCollection(p, owner)
		send := func(at, method, path, body string) string {
			t.Helper()
			status, text := sendTo(p, at, rootAuth, method, "/_fabric/"+path, body)
			if status >= http.StatusMultipleChoices {
				t.Fatalf("%s %s: %d %s", method, path, status, text)
			}
			return text
		}
		attempts := 0 // makes each query text unique, so that one slow run does not get later ones forwarded
		awaitLocalAnswer := func(at, fabric string) {
			t.Helper()
			p.Await("the result does not come from another machine", func() bool {
				attempts++
				before := tapped.received.Load()
				text := send(at, "POST", fabric+"/_api/cursor", fmt.Sprintf(`{"query":"FOR i IN 1..50 RETURN [%d, LENGTH(c), '%s']"}`, attempts, strings.Repeat("x", 2000)))
				return tapped.received.Load()-before < int64(len(text))
			})
		}
		awaitLocalAnswer(other, "_system")
		moveFabric(p, "shop", delegate)
		awaitLocalAnswer(owner, "shop")

		send(other, "PUT", "shop/_api/query/properties", `{"slowQueryThreshold":0}`)
		for _, m := range p.Find("") {
			send(m.Name, "POST", "shop/_api/cursor", `{"query":"RETURN 1"}`)
		}
		if slow := send(other, "GET", "shop/_api/query/slow", ""); strings.Count(slow, "RETURN 1") != 3 {
			t.Errorf("slow queries: %s", slow)
		}
		send(other, "PUT", "shop/_api/query/properties", `{"slowQueryThreshold":10}`)
		awaitLocalAnswer(other, "shop")

		defer keepQuerying(t, p.Client(other, ""), p.Client(other, "shop"), p.Client(delegate, "shop"))()
		for _, to := range []string{other, owner, delegate} {
			moveFabric(p, "shop", to)
		}
		p.Stop(owner)
		keepQuerying(t, p.Client(other, "shop"))()
	})
}
