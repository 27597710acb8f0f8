package http

import (
	"context"
	"net/http"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// twoSets is enough for requests that need no call between sets.
type twoSets struct{ api.SetTransport }

func (twoSets) Count() int                                    { return 2 }
func (twoSets) SeveralSinceMs(context.Context) (int64, error) { return 0, nil }

func (twoSets) EachOther(func(string)) {}

// newSetsWorld sends requests to the owner of a replica set that serves nothing.
func newSetsWorld(t *testing.T) *machinesWorld {
	w := newMachinesWorld(t)
	w.server = w.startMachine(machineroute.OwnerOf("b")).server
	_, log := w.server.service.Accounting()
	log.StartRelay(new(audit.Backlog)) // only the first set commits audit entries
	w.owner.service.Sets.Transport = twoSets{}
	return w
}

func TestReadMatrixAtAnotherSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSetsWorld(t)
		checkReadMatrix(t, newReadMatrix(t, w.world, w.owner.service))
	})
}

func TestMatrixOfWritesAtAnotherSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := newMatrixIn(newSetsWorld(t).world, matrixCallers())
		for _, o := range openapi.All() {
			if s := samples[o.ID]; o.MayGrowStorage() || o.FreesStorage {
				m.checkOperation(&o, &s)
			}
		}
	})
}

func TestRelayedRequestFollowsItsScopeToAnotherSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSetsWorld(t)
		reply := w.server.ServeForwarded(t.Context(), &peer.Request{Method: "GET", Target: base + "/collection", From: "lon", Header: http.Header{"Authorization": {"apikey " + rootKey}}})
		if reply == nil || reply.Status != http.StatusOK {
			t.Errorf("%+v", reply)
		}
		if got := w.sendUnchecked("GET", base+"/collection", "", peer.RelayHeader, "1"); got.Code != http.StatusMisdirectedRequest {
			t.Errorf("the header of a client: %d", got.Code)
		}
		w.server.sites.domain = "localhost"
		if got := browse(w.server, "GET", "_system.localhost/_api/collection", ""); got.Code != http.StatusMisdirectedRequest {
			t.Errorf("a set that does not know the site's host: %d %s", got.Code, got.Body)
		}
	})
}
