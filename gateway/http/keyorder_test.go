package http_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Later messages of a key wait for one that failed or whose lease ended. Other keys go on.
func TestKeySharedKeepsOrderAfterFailure(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"local", "global"} {
		for _, leaseEnds := range []bool{false, true} {
			t.Run(fmt.Sprint(scope, ", lease ends ", leaseEnds), func(t *testing.T) {
				testnet.Run(t, func(t *testing.T) {
					w := newWorld(t)
					w.good(202, "POST", ordersStream, "")
					const mail = ordersStream + "/subscriptions/mail"
					w.good(200, "PUT", mail, `{"type":"key-shared","retryDelay":10000,"scope":"`+scope+`"}`)
					w.good(202, "POST", ordersStream+"/messages", `[{"value":1,"key":"a"},{"value":2,"key":"a"},{"value":3,"key":"a"}]`)
					order := ""
					for i := range 5 {
						got := w.good(200, "POST", mail+"/pull?limit=1&lease=1&wait=60", "")
						m := field(t, got, "result").Items()[0]
						order += field(t, m, "value").Digits()
						outcome := "ids"
						if i == 0 {
							outcome = "failed"
							w.good(202, "POST", ordersStream+"/messages", `[{"value":9,"key":"b"}]`)
						}
						if i > 0 || !leaseEnds {
							w.good(200, "POST", mail+"/ack", `{"lease":"`+field(t, got, "lease").Str()+`","`+outcome+`":["`+field(t, m, "id").Str()+`"]}`)
						}
					}
					if order != "19123" {
						t.Errorf("%s, lease ends %v: the order is %s, want 19123", scope, leaseEnds, order)
					}
				})
			})
		}
	}
}
