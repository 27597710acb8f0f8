package node

import (
	"context"
	"runtime"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testport"
)

// A starting location refuses writes until it has seen a peer's clock: guard.hold begins that state, and guard.release ends it.
// The test releases it while a fabric is being opened, after the fabric has begun to refuse writes but before it is among the
// node's open fabrics. That fabric must accept writes too.
func TestGuardReleaseReachesFabricBeingOpened(t *testing.T) {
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
		h.owner.mu.Lock() // blocks the start of the fabric's background services, which lies between those two points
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
