package node

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// DevTest lets the test of an application control a dev planet whose locations have one machine each. They share one clock, which
// Fixture.Hardware gives them, and which jumps ahead. The wall time and the monotonic time jump together, so the clock guard sees no fault.
type DevTest struct {
	// Controls answers the requests for the controls, and returns false for others.
	Controls func(http.ResponseWriter, *http.Request) bool
	// Outgoing returns the transport for the HTTP requests of a location's functions and pipelines.
	Outgoing func(location string, direct http.RoundTripper) http.RoundTripper
}

// listenAddress returns the address of location i for clients.
func (d *Dev) listenAddress(i int) string {
	if d.cfg.Test == nil {
		return d.cfg.clientAddress(i, 0)
	}
	if l := d.taken[d.cfg.Places[i].ID]; l != nil {
		return l.Addr().String()
	}
	return "127.0.0.1:0"
}

// Copies returns the fabrics, regions and shards of all locations, by their ID and then by location.
func (d *Dev) Copies() map[string]map[string]*fabric.Fabric {
	copies := map[string]map[string]*fabric.Fabric{}
	for _, n := range d.Nodes() {
		for _, h := range n.all() {
			if copies[h.reg.ID] == nil {
				copies[h.reg.ID] = map[string]*fabric.Fabric{}
			}
			copies[h.reg.ID][n.cfg.Location.Name] = h.fabric
		}
	}
	return copies
}

// IsCut reports whether a direction of the link between two locations is cut.
func (d *Dev) IsCut(a, b string) bool {
	return d.shared.links.Get(a, b).Cut || d.shared.links.Get(b, a).Cut
}

// meshClock returns the clock of the links. It ignores the jumps of a test, which would look like lost connections.
func (n *Node) meshClock() env.Clock {
	if n.shared.test != nil {
		return env.RealClock()
	}
	return n.env.Clock
}

// hearClock passes the offset of a peer's clock to the guard. In a test all locations have the same clock, but a measurement that
// spans a jump would show an offset.
func (n *Node) hearClock(peer string, offsetMs, agoMs int64) {
	if n.shared.test != nil {
		offsetMs = 0
	}
	n.guard.heard(peer, offsetMs, agoMs)
}

// devRoutes returns the handler of the routes that only a dev planet has, or nil.
func (n *Node) devRoutes() func(http.ResponseWriter, *http.Request) bool {
	test, issuer := n.shared.test, n.shared.devIssuer
	if test == nil {
		return issuer
	}
	return func(w http.ResponseWriter, r *http.Request) bool { return test.Controls(w, r) || issuer(w, r) }
}

func (n *Node) interceptRequests(service *api.Service) {
	if test := n.shared.test; test != nil {
		service.Compute.Sender.Intercept(func(direct http.RoundTripper) http.RoundTripper { return test.Outgoing(n.cfg.Location.Name, direct) })
	}
}
