package failovertest_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// The position of a subscription is kept in memory, and stored later. An acknowledgement that has got 503 must not be in it.
func TestOnlyAcknowledgementsInDoubtTakeEffectLater(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerShopAt(t, "fra", "lon", "iad")
		s.call(`POST /streams/orders?global=true`)
		s.switchOn("shop")
		const path = "/streams/orders/subscriptions/"
		names := []string{"alone", "keyed", "batch", "transaction"}
		for _, name := range names {
			s.call(`PUT ` + path + name + ` {"scope": "global"}`)
		}
		s.call(`POST /streams/orders/messages [{"value": 1}, {"value": 2}]`)
		pull := func(name string) (lease string, messages []value.Value) {
			pulled := s.call("POST " + path + name + "/pull?wait=1&lease=60&max=2")
			result, _ := pulled.Get("result")
			return answerText(pulled, "lease"), result.Items()
		}
		held := map[string][]string{}
		for _, name := range names {
			lease, messages := pull(name)
			for _, m := range messages {
				held[name] = append(held[name], fmt.Sprintf(`"lease": %q, "ids": [%q]`, lease, answerText(m, "id")))
			}
		}
		ack := func(name string, i int) string { return "POST " + path + name + "/ack {" + held[name][i] + "}" }
		transaction := answerText(s.call(`POST /transaction/begin {"collections": {}}`), "result", "id")
		s.call(ack("transaction", 0), "x-gdn-trxid: "+transaction)

		heal := s.loseDeputies("shop", false)
		const long = "Selvedge-Deadline: 15s" // the first attempt to store the position fails before that
		var all sync.WaitGroup
		all.Go(func() { s.want(s.ask(ack("alone", 0), long), 504) })
		all.Go(func() { s.want(s.ask(ack("keyed", 0), long, "Idempotency-Key: 1"), 504) })
		all.Go(func() { s.want(s.ask(`PUT /transaction/`+transaction, long), 503, "deputy-unreachable") })
		s.want(s.ask(`POST /batch/atomic {"operations": [{"op": "ack", "stream": "orders", "subscription": "batch", `+held["batch"][0]+`}]}`, long), 503, "deputy-unreachable")
		all.Wait()
		heal()
		for _, name := range names {
			s.call(ack(name, 1))
		}
		s.Pass(70 * time.Second) // the leases end
		for name, want := range map[string]int{"alone": 0, "keyed": 0, "batch": 1, "transaction": 1} {
			if _, messages := pull(name); len(messages) != want {
				t.Errorf("the subscription %s has %d messages left, want %d", name, len(messages), want)
			}
		}
	})
}
