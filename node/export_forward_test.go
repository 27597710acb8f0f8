package node

import (
	"context"

	"github.com/selvedge-db/selvedge/cluster/listing"
)

// HoldCopy makes this location join a fabric, once join is called, without hearing anything of it. Deafen lets the copy go on.
func HoldCopy(n *Node, tenant, name string) (join func(context.Context) error) {
	id := listing.Key(tenant, name, 1)
	_, end := n.HoldJoin(tenant, name)
	return func(ctx context.Context) error {
		defer end()
		regs, err := n.register(nil, registration{ID: id, Tenant: tenant, Name: name})
		if err != nil {
			return err
		}
		reply, err := n.askToJoin(ctx, regs[0])
		if err != nil {
			return err
		}
		known, err := n.admitted(&regs[0], reply)
		if err != nil {
			return err
		}
		_, err = n.host(regs[0], true, known, func(h *hosted) error { h.deaf.Store(true); return nil })
		n.nudge()
		return err
	}
}

// CopyAgain makes a location forward as if the fabric were on its way. installed says that the snapshot is in place.
func CopyAgain(n *Node, tenant, name string) (installed func()) {
	h, err := n.find(tenant, name)
	if err != nil {
		panic(err)
	}
	h.startForwarding()
	return h.forwarder.Load().Installed
}
