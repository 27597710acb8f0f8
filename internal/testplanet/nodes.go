package testplanet

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/node"
)

// Nodes returns the Node of each running location, in the order of their definition.
func (p *Planet) Nodes() (nodes []*node.Node) {
	found := map[string]bool{}
	for _, m := range p.Find("") {
		if location := m.Config.Location.Name; !found[location] && (m.Running != nil || m.Single != nil) {
			found[location], nodes = true, append(nodes, p.Node(location))
		}
	}
	return nodes
}

// AwaitContact waits until each running location lists all running ones as up.
func (p *Planet) AwaitContact() {
	p.Helper()
	p.Eventually(func() error {
		nodes := p.Nodes()
		for _, n := range nodes {
			states := map[string]string{}
			for _, l := range n.AllLocations() {
				states[l.Name] = l.State
			}
			for _, other := range nodes {
				if name := other.Local().Name; states[name] != "up" {
					return fmt.Errorf("%s does not hear %s", n.Local().Name, name)
				}
			}
		}
		return nil
	})
}

// Fabric waits until a location has a copy of a scope that takes writes, and returns it.
func (p *Planet) Fabric(location, name string) *fabric.Fabric {
	p.Helper()
	return awaitFabric(p.T, p.Node, location, name)
}

func awaitFabric(tb testing.TB, find func(string) *node.Node, location, name string) (f *fabric.Fabric) {
	tb.Helper()
	eventually(tb, func() (err error) {
		n := find(location)
		if n == nil {
			return fmt.Errorf("%s does not run", location)
		}
		if f, err = n.Fabric(Tenant, name); err == nil {
			err = f.WritesRefused()
		}
		if err != nil {
			return fmt.Errorf("%s at %s: %w", name, location, err)
		}
		return nil
	})
	return f
}
