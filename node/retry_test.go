package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/node"
)

// askAnchor repeats a request while the anchor counts as unreachable. On a busy machine a running anchor can miss the timeout of a call.
func askAnchor(t testing.TB, request func() error) (repeated bool, err error) {
	for ctx := within(t); ; repeated = true {
		if err = request(); err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "decides on its members, cannot be reached") {
			return repeated, err
		}
		t.Logf("asking again: %v", err)
		<-time.After(100 * time.Millisecond)
	}
}

// evictVia evicts a location through a node that may have to call the anchor.
func evictVia(t testing.TB, n *node.Node, fabric, location string) error {
	repeated, err := askAnchor(t, func() error { return n.Evict(within(t), "demo", fabric, location) })
	if repeated && err != nil && api.AsError(err).Code == api.LocationNotFound {
		return nil // the call that timed out was carried out
	}
	return err
}

// leavePlanet takes a location out of its planet, for which it has to call the anchors.
func leavePlanet(t testing.TB, n *node.Node) error {
	repeated, err := askAnchor(t, func() error { return n.Leave(within(t), "demo", "", false) })
	if repeated && err != nil && api.AsError(err).Code == api.LocationNotFound {
		return nil // the call that timed out was carried out
	}
	return err
}

// moveAnchorVia moves a running anchor through a node that may have to call it.
func moveAnchorVia(t testing.TB, n *node.Node, fabric, to string) error {
	_, err := askAnchor(t, func() error { return n.SetAnchor(within(t), "demo", fabric, to, false) })
	return err
}

// beginCurrent opens a transaction at the level strong whose homes have all answered. A location waits a second for them and then
// begins without them, so a transaction that took so long is aborted and begun again.
func (c caller) beginCurrent(body string) string {
	c.t.Helper()
	for ctx := within(c.t); ; {
		began := time.Now()
		id := c.begin(body, consistency, "strong")
		if time.Since(began) < time.Second {
			return id
		}
		if ctx.Err() != nil {
			c.t.Fatalf("the homes of %s do not answer", body)
		}
		c.wants(200, "aborted", "DELETE", "transaction/"+id, "")
	}
}
