package http_test

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node"
)

// The machines of a machinesWorld. A follower that runs a fabric is its delegate.
const (
	owner     = "fra/a1"
	followerB = "fra/a2"
	followerC = "fra/a3"
)

var allMachines = []string{owner, followerB, followerC}

// machinesWorld is a location of several machines, whose transports it watches.
type machinesWorld struct {
	*world
	runner  string                 // the machine that runs the fabric
	lastHop atomic.Pointer[string] // the machine to which a request was last forwarded
	loses   atomic.Bool            // the replies to commands are lost on their way between machines
}

func startMachines(t *testing.T, names []string, options ...option) *machinesWorld {
	t.Helper()
	w := &machinesWorld{world: emptyWorld(t, append([]option{withLimits(api.Limits{BodyBytes: 8 << 20}), withoutBalancer}, options...)...), runner: owner}
	w.planet.Fixture.Seams = hopWatch{w}
	w.planet.Delay("fra", "fra", time.Millisecond) // so that a commit takes time, and requests are under way at each step of a move
	w.start(names...)
	w.planet.Eventually(func() error {
		for _, name := range names {
			if s, started := w.gateways.Load(name); !started || s.(*Server).Backend().Starting.Load() {
				return fmt.Errorf("%s does not serve", name)
			}
		}
		return nil
	})
	return w
}

var withoutBalancer = with(func(c *node.Config) { c.Machine.Balance = false })

// newMachinesWorld has one replica set. Requests go to followerC, and there to the fabric shop, because _system never leaves the owner.
func newMachinesWorld(t *testing.T, options ...option) *machinesWorld {
	t.Helper()
	w := startMachines(t, allMachines, options...)
	w.open("demo", "shop")
	w.shop, w.server = "shop", w.gateway(followerC)
	w.awaitFollowedShop()
	return w
}

// awaitFollowedShop waits until followerC has opened the fabric, which it does in the background.
func (w *machinesWorld) awaitFollowedShop() {
	w.t.Helper()
	w.planet.Eventually(func() error {
		w.lastHop.Store(nil)
		if w.sendUnchecked("POST", base+"/cursor", `{"query":"RETURN 'opened'"}`); w.lastHop.Load() != nil {
			return errors.New("the follower does not answer a query itself")
		}
		return nil
	})
}

func shortName(machine string) string { return path.Base(machine) }

func (w *machinesWorld) tryMove(machine string, force bool) error {
	body := fmt.Sprintf(`{"tenant":"demo","fabric":"shop","force":%t}`, force)
	if got := browse(w.gateway(owner), "POST", "localhost/_api/machines/"+shortName(machine)+"/fabrics", body, "Authorization", "apikey "+rootKey,
		deadlineHeader, "1m"); got.Code >= 300 {
		return errors.New(got.Body.String())
	}
	w.runner = machine
	return nil
}

// moveFabric lets a machine run the fabric shop.
func (w *machinesWorld) moveFabric(machine string, force bool) {
	w.t.Helper()
	w.must(w.tryMove(machine, force))
}

// hopWatch implements node.Seams.
type hopWatch struct{ world *machinesWorld }

func (hopWatch) DropsFrame(_, _, _ string) bool                          { return false }
func (hopWatch) WrapCalls(_ string, h mesh.CallHandler) mesh.CallHandler { return h }
func (hopWatch) WrapNet(_ string, network env.Net) env.Net               { return network }
func (h hopWatch) WrapTransport(t dispatch.Transport) dispatch.Transport {
	return watchedTransport{t, h.world}
}

type watchedTransport struct {
	dispatch.Transport
	world *machinesWorld
}

func (t watchedTransport) Peer(machine string) dispatch.Peer {
	p := t.Transport.Peer(machine)
	if p == nil {
		return nil
	}
	name := "fra/" + p.Name()
	t.world.lastHop.Store(&name)
	return lossyPeer{p, t.world}
}

type lossyPeer struct {
	dispatch.Peer
	world *machinesWorld
}

func (p lossyPeer) Call(ctx context.Context, message []byte) ([]byte, error) {
	reply, err := p.Peer.Call(ctx, message)
	if p.world.loses.Load() {
		return nil, dispatch.ErrInDoubt
	}
	return reply, err
}
