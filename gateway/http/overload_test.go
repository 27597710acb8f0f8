package http

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	members "github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// noUpkeepClock postpones all timers, so that no background maintenance runs. Otherwise a read could wait for a maintenance
// commit that the stalled sequencer never makes durable.
type noUpkeepClock struct{ env.Clock }

func (c noUpkeepClock) Timer(time.Duration) env.Timer { return c.Clock.Timer(time.Hour) }

// TestOverloadRefusesOnlyNewWrites stalls the sequencer, the single writer of a fabric, whose queue has room for one commit. To
// stall it, the test blocks Config.Trust, the clock check that runs before commits get their timestamps.
func TestOverloadRefusesOnlyNewWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		var stall waitlock.Mutex
		trust := func() string {
			stall.Lock()
			defer stall.Unlock()
			return ""
		}
		e := env.Real()
		e.Clock = noUpkeepClock{e.Clock}
		f, err := fabric.Open(fabric.Config{Name: "busy", DB: memory.New(memory.Options{}), Env: e, Options: fabric.Options{Number: 77}, QueueLimit: 1, Trust: trust})
		if err == nil {
			err = f.Create(t.Context(), members.Change{Kind: members.Create, Origin: 1, Fabric: "demo/busy", Name: "fra"})
		}
		if err != nil {
			t.Fatal(err)
		}
		w.mu.Lock()
		w.fabrics["demo/busy"] = f
		w.mu.Unlock()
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
