package http_test

import (
	"net/http"
	"testing"

	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// newSetsWorld sends requests to the owner of a replica set that serves nothing.
func newSetsWorld(t *testing.T, options ...option) *machinesWorld {
	w := startMachines(t, []string{owner, "fra/b1"}, options...)
	w.server = w.gateway("fra/b1")
	return w
}

func TestReadMatrixAtAnotherSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSetsWorld(t, heldRunners)
		checkReadMatrix(t, newReadMatrix(t, w.world, w.first.Service()))
	})
}

func TestMatrixOfWritesAtAnotherSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := newMatrixIn(newSetsWorld(t, matrixOptions()...).world, matrixCallers())
		for _, o := range openapi.All() {
			if s := samples[o.ID]; o.MayGrowStorage() || o.FreesStorage {
				m.checkOperation(&o, &s)
			}
		}
	})
}

func TestRelayedRequestFollowsItsScopeToAnotherSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSetsWorld(t, only("fra/b1", siteDomain("localhost")))
		reply := w.server.ServeForwarded(t.Context(), &peer.Request{Method: "GET", Target: base + "/collection", From: "lon", Header: http.Header{"Authorization": {"apikey " + rootKey}}})
		if reply == nil || reply.Status != http.StatusOK {
			t.Errorf("%+v", reply)
		}
		if got := w.sendUnchecked("GET", base+"/collection", "", peer.RelayHeader, "1"); got.Code != http.StatusMisdirectedRequest {
			t.Errorf("the header of a client: %d", got.Code)
		}
		if got := browse(w.server, "GET", "_system.localhost/_api/collection", ""); got.Code != http.StatusMisdirectedRequest {
			t.Errorf("a set that does not know the site's host: %d %s", got.Code, got.Body)
		}
	})
}
