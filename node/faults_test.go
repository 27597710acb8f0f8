package node_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// TestFaultsAreRetriedOnceAtTwoLocations retries a function's faults (dead letters) at two locations concurrently, and then at
// one whose retry cursor is stale. Each fault must take effect once.
func TestFaultsAreRetriedOnceAtTwoLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		// await repeats a request until the response contains text exactly n times.
		await := func(at *node.Node, method, path, body, text string, n int) {
			t.Helper()
			p.Await(path+" has "+text, func() bool {
				status, got := sendRequest(t, at, "apikey "+key, method, "/_api"+path, body)
				return status < 300 && strings.Count(got, text) == n
			})
		}
		send := func(at *node.Node, method, path, body string) {
			t.Helper()
			await(at, method, path, body, `"error":true`, 0)
		}
		const retry, faults, out = "/functions/copy/faults/retry", "/streams/copy-faults/messages?after=earliest", "/streams/out/messages?after=earliest"
		send(fra, "POST", "/streams/in", "")
		send(fra, "POST", "/streams/out", "")
		send(fra, "PUT", "/functions/copy", `{"stream":"in","attempts":1,"code":"export default (event, db) => { if (event.attempt === 1) throw new Error('first attempt'); db.publish('out', event.value) }"}`)
		send(syd, "GET", "/functions/copy", "")
		send(fra, "POST", "/streams/in/messages", `[{"value":"handled"},{"value":"handled"},{"value":"handled"}]`)
		await(fra, "GET", faults, "", `"function":"copy"`, 3)
		await(syd, "GET", faults, "", `"function":"copy"`, 3)
		var both sync.WaitGroup
		for _, at := range []*node.Node{fra, syd} {
			both.Go(func() { send(at, "POST", retry, "") })
		}
		both.Wait()

		send(fra, "POST", "/streams/in/messages", `[{"value":"handled"}]`)
		await(fra, "GET", faults, "", `"function":"copy"`, 4)
		send(fra, "POST", retry, "") // fra becomes the owner of the retry cursor
		send(fra, "POST", "/streams/in/messages", `[{"value":"handled"}]`)
		await(fra, "GET", faults, "", `"function":"copy"`, 5)
		await(syd, "GET", faults, "", `"function":"copy"`, 5)
		heal := p.Cut("fra", "syd")
		send(fra, "POST", retry, "")
		if status, got := sendRequest(t, syd, "apikey "+key, "POST", "/_api"+retry, ""); status < 500 {
			t.Errorf("the location without the cursor answers %d %s", status, got)
		}
		heal()
		await(syd, "POST", retry, "", `"retried":0`, 1)
		send(syd, "POST", "/streams/out/messages", `[{"value":"last"}]`)
		await(fra, "GET", out, "", `"last"`, 1)
		if _, got := sendRequest(t, fra, "apikey "+key, "GET", "/_api"+out, ""); strings.Count(got, `"handled"`) != 5 {
			t.Errorf("five faults have given %s", got)
		}
	})
}
