package node

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// Seams lets a test in another package inject faults between the parts of an installation.
type Seams interface {
	// DropsFrame reports whether a location loses a replication frame that has arrived for a fabric.
	DropsFrame(location, tenant, fabric string) bool
	// WrapCalls wraps the handler with which a location answers the calls of others.
	WrapCalls(location string, handler mesh.CallHandler) mesh.CallHandler
	// WrapNet wraps the network of the machine that the others reach at an address.
	WrapNet(address string, network env.Net) env.Net
	// WrapTransport wraps what a machine's dispatcher knows of the location.
	WrapTransport(dispatch.Transport) dispatch.Transport
}

func (f *Fixture) hasSeams() bool { return f != nil && f.Seams != nil }

func (f *Fixture) dropsFrame(h *hosted) bool {
	return f.hasSeams() && f.Seams.DropsFrame(h.node.cfg.Location.Name, h.reg.Tenant, h.reg.Name)
}

func (f *Fixture) callHandler(n *Node) mesh.CallHandler {
	if f.hasSeams() {
		return f.Seams.WrapCalls(n.cfg.Location.Name, n.answer)
	}
	return n.answer
}

func (f *Fixture) wrapMachine(c machine.Config) machine.Config {
	if f.hasSeams() {
		c.Env.Net, c.WrapTransport = f.Seams.WrapNet(c.Address, c.Env.Net), f.Seams.WrapTransport
	}
	return c
}

// SetFeatureLevel makes a machine report the level of an older version.
func (*Fixture) SetFeatureLevel(c *Config, level uint32) { c.Machine.level = level }

// Transport returns the transport of the owner of a location, or of a further set.
func (f *Fixture) Transport(endpoint string) *mesh.Transport { return f.Owner(endpoint).transport }

// Connect makes OpenRepository reach the object store over a network.
func (*Fixture) Connect(o *ObjectStoreConfig, network env.Net) { o.network = network }

func (f *Fixture) linkShape() plan.Shape {
	shape := plan.Default()
	if f != nil && f.FullMesh > 0 {
		shape.Mesh = f.FullMesh
	}
	return shape
}

// RunOn moves a scope to a machine of the set that serves it.
func (f *Fixture) RunOn(ctx context.Context, endpoint, tenant, scope, machine string) error {
	return f.Owner(endpoint).delegator.balancer.Move(ctx, tenant, scope, machine, true)
}

// HasRedoLog reports whether the set that serves a scope keeps a log of it for other sets.
func (f *Fixture) HasRedoLog(endpoint, tenant, scope string) bool {
	n := f.Owner(endpoint)
	h := n.named(registry.FabricName{Tenant: tenant, Name: scope})
	return h != nil && n.sets.Copies().Copy(h.reg.Number).Status().Logs()
}

// SimulatePause makes the owner of a set believe that its process has stood still for a minute.
func (f *Fixture) SimulatePause(endpoint string) {
	f.Owner(endpoint).sets.SimulatePause(time.Minute)
}
