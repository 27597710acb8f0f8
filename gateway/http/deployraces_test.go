package http_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A function's Since field identifies its subscription. A deployment that changed it would skip the backlog of the previous subscription.
func TestConcurrentDeploymentsKeepTheSubscription(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/s", "")
		for round := range 10 {
			name := fmt.Sprint("f", round)
			var since atomic.Int64
			var deployments sync.WaitGroup
			for range 4 {
				deployments.Go(func() {
					answer := w.call("PUT", base+"/functions/"+name, `{"code":"export default () => 1","stream":"s"}`)
					fn, err := function.Find(t.Context(), w.fabric("_system"), name)
					if other := since.Swap(fn.Since); err != nil || other != 0 && other != fn.Since {
						t.Errorf("%s reads since %d and since %d: %v, %s", name, other, fn.Since, err, answer.body)
					}
				})
			}
			deployments.Wait()
		}
	})
}

func TestOneOfConcurrentCreationsOfAViewSucceeds(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		for round := range 5 {
			var created atomic.Int32
			var requests sync.WaitGroup
			for i := range 4 {
				requests.Go(func() {
					body := fmt.Sprintf(`{"name":"v%d","materialized":"FOR o IN orders FILTER o.n > %d COLLECT k = o.k WITH COUNT INTO n RETURN {k, n}"}`, round, i)
					if answer := w.call("POST", base+"/collection", body); answer.status == 200 {
						created.Add(1)
					} else if answer.status != 409 {
						t.Errorf("%s: %s", body, answer.body)
					}
				})
			}
			if requests.Wait(); created.Load() != 1 {
				t.Fatalf("%d requests have created the view", created.Load())
			}
		}
	})
}
