package node

import (
	"context"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// HoldCopy keeps n from joining a fabric until join is called. After that n drops the fabric's replication traffic, so the
// initial copy stalls until the test lets that traffic through with n.Deafen(tenant, name, false).
func HoldCopy(n *Node, tenant, name string) (join func(context.Context) error) {
	id := listing.Key(tenant, name, 1)
	_, allowJoin := n.HoldJoin(tenant, name)
	return func(ctx context.Context) error {
		defer allowJoin()
		regs, err := n.members.Register(nil, registry.Registration{ID: id, Tenant: tenant, Name: name})
		if err != nil {
			return err
		}
		reply, err := n.members.AskToJoin(ctx, regs[0])
		if err != nil {
			return err
		}
		known, err := n.members.Admitted(&regs[0], reply)
		if err != nil {
			return err
		}
		_, err = n.host(regs[0], true, known, func(h *hosted) error { h.deaf.Store(true); return nil })
		n.nudge() // triggers a round of reconciliation
		return err
	}
}

// CopyAgain makes n forward a fabric's requests as if it were still copying the fabric. Calling installed signals that the snapshot is in place.
func CopyAgain(n *Node, tenant, name string) (installed func()) {
	h, err := n.find(tenant, name)
	if err != nil {
		panic(err)
	}
	h.startForwarding()
	return h.forwarder.Load().Installed
}
