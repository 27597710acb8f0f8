package node

import (
	"runtime"

	"github.com/selvedge-db/selvedge/fabric"
)

// ReopenDuringRelease opens a fabric again while writes are held, and ends the hold in the middle of the opening.
func (n *Node) ReopenDuringRelease(tenant, name string) (*fabric.Fabric, error) {
	h, err := n.find(tenant, name)
	if err != nil {
		return nil, err
	}
	_, end := n.HoldJoin(tenant, name) // so that reconciliation does not open it
	defer end()
	if err := h.close(); err != nil {
		return nil, err
	}
	n.guard.hold()
	h, err = n.host(*h.registered.Load(), false, nil, func(h *hosted) error {
		h.owner.mu.Lock() // blocks the start of the fabric's background services, which lies in that middle
		go func() {
			defer h.owner.mu.Unlock()
			for h.fabric.WritesRefused() == nil {
				runtime.Gosched()
			}
			n.guard.release()
		}()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return h.fabric, nil
}
