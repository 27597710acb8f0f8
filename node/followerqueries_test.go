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
		g := newMachineGroup(t, func(c *node.Config) { c.Machine.SetQueryBudget(900 * time.Millisecond) })
		g.start(0, 1, 2)
		g.createFabric("shop")
		owner := g.awaitOwner(0, 1, 2)
		delegate, other := (owner+1)%3, (owner+2)%3
		g.createCollection(owner)
		send := func(at int, method, path, body string) string {
			t.Helper()
			status, text := g.send(at, rootAuth, method, "/_fabric/"+path, body)
			if status >= http.StatusMultipleChoices {
				t.Fatalf("%s %s: %d %s", method, path, status, text)
			}
			return text
		}
		attempts := 0 // makes each query text unique, so that one slow run does not get later ones forwarded
		awaitLocalAnswer := func(at int, fabric string) {
			t.Helper()
			eventually(t, "the result does not come from another machine", func() bool {
				attempts++
				before := g.replyBytes.Load()
				text := send(at, "POST", fabric+"/_api/cursor", fmt.Sprintf(`{"query":"FOR i IN 1..50 RETURN [%d, LENGTH(c), '%s']"}`, attempts, strings.Repeat("x", 2000)))
				return g.replyBytes.Load()-before < int64(len(text))
			})
		}
		awaitLocalAnswer(other, "_system")
		g.moveFabric("shop", delegate)
		awaitLocalAnswer(owner, "shop")

		send(other, "PUT", "shop/_api/query/properties", `{"slowQueryThreshold":0}`)
		for at := range 3 {
			send(at, "POST", "shop/_api/cursor", `{"query":"RETURN 1"}`)
		}
		if slow := send(other, "GET", "shop/_api/query/slow", ""); strings.Count(slow, "RETURN 1") != 3 {
			t.Errorf("slow queries: %s", slow)
		}
		send(other, "PUT", "shop/_api/query/properties", `{"slowQueryThreshold":10}`)
		awaitLocalAnswer(other, "shop")

		defer keepQuerying(t, g.client(other), g.client(other).InFabric("shop"), g.client(delegate).InFabric("shop"))()
		for _, to := range []int{other, owner, delegate} {
			g.moveFabric("shop", to)
		}
		g.stop(owner)
		keepQuerying(t, g.client(other).InFabric("shop"))()
	})
}
