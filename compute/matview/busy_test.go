package matview_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Continuous writes do not starve a reader that waits for a materialized query to catch up.
func TestContinuousWritesDoNotStarveReaders(t *testing.T) {
	t.Parallel()
	p := newLocation(t)
	defer p.close()
	p.createCollection("orders")
	p.define("number", `FOR o IN orders COLLECT WITH COUNT INTO n RETURN n`)
	views := p.views.Load()
	views.Notify()
	p.check(views.AwaitBuilt(t.Context(), "number"))

	const maxWrites = 20_000 // reached only if the reader waits until the writers finish
	var written atomic.Int64
	var writers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for w := range 4 {
		writers.Go(func() {
			for n := 0; n < maxWrites/4 && ctx.Err() == nil; n++ {
				write := fabric.NewWrite(fabric.Insert, "orders", fmt.Sprint(w, "-", n), value.Object())
				if _, err := p.fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{write}}); err != nil {
					t.Error(err)
					return
				}
				written.Add(1)
			}
		})
	}
	for range 20 {
		p.check(views.Await(t.Context(), []string{"number"}))
	}
	if n := written.Load(); n == maxWrites {
		t.Errorf("the reads returned only after the writers had finished")
	}
	stop()
	writers.Wait()
}
