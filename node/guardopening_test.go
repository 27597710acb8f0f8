package node

import (
	"context"
	"runtime"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testport"
)

// A starting location refuses writes (the "hold") until it has seen a peer's clock. If the hold ends while a fabric is being
// opened, that fabric must accept writes too.
func TestHoldThatEndsWhileAFabricOpens(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	places, err := ParsePlaces("fra")
	check(err)
	d, err := StartDev(t.Context(), DevConfig{Places: places, Port: testport.Take(t, 1), APIKey: "demo.root.secret", Data: t.TempDir(), Limits: DefaultConfig().Limits})
	check(err)
	defer func() { check(d.Close(context.Background())) }()
	n := d.Node("fra")
	check(n.CreateFabric(t.Context(), "demo", api.FabricSpec{Name: "shop"}))
	h, err := n.find("demo", "shop")
	check(err)
	_, end := n.HoldJoin("demo", "shop") // so that only this test opens it again
	defer end()
	check(h.close())

	n.guard.hold()
	h, err = n.host(*h.registered.Load(), false, nil, func(h *hosted) error {
		h.owner.mu.Lock() // blocks Promote, which runs after writes are disabled and before the fabric is listed
		go func() {
			defer h.owner.mu.Unlock()
			for h.fabric.WritesRefused() == nil {
				runtime.Gosched()
			}
			n.guard.release()
		}()
		return nil
	})
	check(err)
	check(h.fabric.WritesRefused())
}
