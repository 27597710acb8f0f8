package http_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// noUpkeepClock postpones all timers, so that no background maintenance runs. Otherwise a read could wait for a maintenance
// commit that the stalled sequencer never makes durable.
type noUpkeepClock struct{ env.Clock }

func (c noUpkeepClock) Timer(time.Duration) env.Timer { return c.Clock.Timer(time.Hour) }

// TestOverloadRefusesOnlyNewWrites stalls the sequencer, the single writer of a fabric, whose queue has room for one commit. To
// stall it, the test blocks Config.Trust, the clock check that runs before commits get their timestamps.
func TestOverloadRefusesOnlyNewWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var stall waitlock.Mutex
		trust := func() string {
			stall.Lock()
			defer stall.Unlock()
			return ""
		}
		w := newWorld(t, with(func(c *fabric.Config) {
			if c.Name == "busy" {
				c.Env.Clock, c.QueueLimit, c.Trust = noUpkeepClock{c.Env.Clock}, 1, trust
			}
		}))
		w.open("demo", "busy")
		f := w.fabric("busy")
		const busy = "/_fabric/busy/_api"
		w.good(200, "POST", busy+"/collection", `{"name":"c"}`)

		stall.Lock()
		resume := sync.OnceFunc(stall.Unlock)
		defer resume()
		queued := make(chan error, 1)
		go func() {
			queued <- f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "d", Type: fabric.DocumentCollection}, nil))
		}()
		for f.Admission.Check() == nil && len(queued) == 0 {
			runtime.Gosched()
		}
		// The key is invalid, so 503 proves that the write was refused before it was validated.
		if a := w.call("POST", busy+"/document/c", `{"_key":"a/b"}`); a.status != 503 || a.header.Get("Retry-After") != "1" {
			t.Errorf("a write gets %+v", a)
		}
		w.good(404, "GET", busy+"/document/c/k", "")
		resume()
		if err := <-queued; err != nil {
			t.Fatal(err)
		}
		if a := w.call("POST", busy+"/document/c", `{}`); a.status/100 != 2 {
			t.Errorf("a later write gets %+v", a)
		}
	})
}
