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

	// Each read has its own writers. Otherwise the backlog would grow from read to read whenever they are faster than the query.
	const maxWrites = 20_000 // reached only if the reader waits until the writers finish
	for round := range 20 {
		var written atomic.Int64
		var writers sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		busy := make(chan struct{})
		begin := sync.OnceFunc(func() { close(busy) })
		for w := range 4 {
			writers.Go(func() {
				defer begin()
				for n := 0; n < maxWrites/4 && ctx.Err() == nil; n++ {
					write := fabric.NewWrite(fabric.Insert, "orders", fmt.Sprint(round, "-", w, "-", n), value.Object())
					if _, err := p.fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{write}}); err != nil {
						t.Error(err)
						return
					}
					if written.Add(1) == 100 {
						begin()
					}
				}
			})
		}
		<-busy
		p.check(views.Await(t.Context(), []string{"number"}))
		if written.Load() == maxWrites {
			t.Errorf("read %d returned only after the writers had finished", round)
		}
		stop()
		writers.Wait()
		p.check(views.Await(t.Context(), []string{"number"}))
	}
}
