package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// askAnchor repeats a request while the anchor (the location that coordinates a fabric's membership) is reported as
// unreachable. On a busy machine, even a call to a running anchor can time out.
func askAnchor(t testing.TB, request func() error) (repeated bool, err error) {
	for ctx := testplanet.Ctx(t); ; repeated = true {
		if err = request(); err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "decides on its members, cannot be reached") {
			return repeated, err
		}
		t.Logf("retrying: %v", err)
		<-time.After(100 * time.Millisecond)
	}
}

// evictVia evicts a location through a node that may have to call the anchor.
func evictVia(t testing.TB, n *node.Node, fabric, location string) error {
	repeated, err := askAnchor(t, func() error { return n.Evict(testplanet.Ctx(t), "demo", fabric, location) })
	if repeated && err != nil && api.AsError(err).Code == api.LocationNotFound {
		return nil // the call that timed out was carried out
	}
	return err
}

// leavePlanet removes a location from the cluster, which requires calls to the anchors of its fabrics.
func leavePlanet(t testing.TB, n *node.Node) error {
	repeated, err := askAnchor(t, func() error { return n.Leave(testplanet.Ctx(t), "demo", "", false) })
	if repeated && err != nil && api.AsError(err).Code == api.LocationNotFound {
		return nil // the call that timed out was carried out
	}
	return err
}

// moveAnchorVia moves a running anchor through a node that may have to call it.
func moveAnchorVia(t testing.TB, n *node.Node, fabric, to string) error {
	_, err := askAnchor(t, func() error { return n.SetAnchor(testplanet.Ctx(t), "demo", fabric, to, false) })
	return err
}

// beginStrong opens a transaction with strong consistency, for which all homes (the locations that own its documents) have
// replied. A location waits one second for them and then begins anyway, so a transaction that took that long to begin is
// aborted and retried.
func (c caller) beginStrong(body string) string {
	c.t.Helper()
	for ctx := testplanet.Ctx(c.t); ; {
		began := time.Now()
		id := c.begin(body, consistencyHeader, "strong")
		if time.Since(began) < time.Second {
			return id
		}
		if ctx.Err() != nil {
			c.t.Fatalf("the homes of %s do not answer", body)
		}
		c.expect(200, "aborted", "DELETE", "transaction/"+id, "")
	}
}
