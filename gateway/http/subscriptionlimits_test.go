package http_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestDeadLetterStreamsCountForThePlan(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, scope := range []string{"local", "global"} {
			w := newWorld(t)
			other := []string{"Authorization", "apikey other.root.secret"}
			w.good(200, "PUT", base+"/plan/team", `{"limits":{"collections":2}}`)
			w.good(200, "PATCH", base+"/tenant/other", `{"plan":"team"}`)
			w.good(202, "POST", ordersStream, "", other...)
			declaration := `{"scope":"` + scope + `","type":"shared","attempts":3}`
			w.good(200, "PUT", ordersStream+"/subscriptions/first", declaration, other...)
			w.bad(429, 30046, "PUT", ordersStream+"/subscriptions/second", declaration, other...)
			w.good(200, "PUT", ordersStream+"/subscriptions/second", `{"scope":"`+scope+`","type":"shared"}`, other...)
			w.bad(429, 30046, "PUT", ordersStream+"/subscriptions/second", declaration, other...)
			w.good(200, "PUT", ordersStream+"/subscriptions/second", `{"attempts":3,"deadLetter":"orders-first-DLQ"}`, other...)
		}
	})
}

// The backlog listing flags a pipeline's subscription with "worker", but not one that only has a similar name.
func TestSubscriptionsOfWorkersAreMarked(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/pipelines/copy", `{"text":"CREATE STREAM orders (n LONG); CREATE TABLE ledger (n LONG); INSERT INTO ledger SELECT n FROM orders;"}`)
		w.good(200, "PUT", ordersStream+"/subscriptions/pipeline-like", "")
		marked := map[string]bool{}
		for _, one := range field(t, w.good(200, "GET", ordersStream+"/backlog", ""), "result").Items() {
			_, marked[field(t, one, "name").Str()] = one.Get("worker")
		}
		if got := fmt.Sprint(marked); got != "map[pipeline-copy:true pipeline-like:false]" {
			t.Errorf("marked as that of a worker: %s", got)
		}
	})
}
