package http_test

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A client repeats a request whose commit is still waiting for the disk.
func TestBulkRetryReplaysCommitInFlight(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		resume := w.disk.block()
		var answers [3]answer
		var wait sync.WaitGroup
		for i, body := range []string{`[{"_key":"other"}]`, `[{"_key":"a"},{"_key":"b"}]`, `[{"_key":"a"},{"_key":"b"}]`} {
			wait.Go(func() { answers[i] = w.call("POST", base+"/document/c", body, "Idempotency-Key", body) })
			synctest.Wait()
		}
		resume()
		wait.Wait()
		if answers[1].body != answers[2].body {
			t.Errorf("the first answer is %s, and the repeat's %s", answers[1].body, answers[2].body)
		}
	})
}

// The writes of a caller with a row filter run in an interactive transaction. Here the retry begins its transaction before the
// first commit is visible.
func TestRetryWithRowFilterReplaysCommitInFlight(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "PUT", base+"/role/clerk", `{"collections":{"c":["read","write"]},"rows":{"c":"d.open == true"}}`)
		ticket := field(t, w.good(201, "POST", base+"/ticket", `{"roles":["clerk"]}`), "ticket").Str()
		for _, c := range []struct{ name, method, path, body string }{
			{"generated", "POST", "/document/c", `{"open":true}`},
			{"insert", "POST", "/document/c", `{"_key":"a","open":true}`},
			{"update", "PATCH", "/document/c/a", `{"n":1}`},
			{"remove", "DELETE", "/document/c/a", ""},
		} {
			resume := w.disk.block()
			var answers [2]answer
			var wait sync.WaitGroup
			for i := range answers {
				wait.Go(func() {
					answers[i] = w.call(c.method, base+c.path, c.body, "Idempotency-Key", c.name, "Authorization", "bearer "+ticket)
				})
				synctest.Wait()
			}
			resume()
			wait.Wait()
			if answers[0].status != 202 || answers[0].body != answers[1].body {
				t.Errorf("%s: the first answer is %s, and the repeat's %s", c.name, answers[0].body, answers[1].body)
			}
		}
		w.expectCount("c", "1")
	})
}
