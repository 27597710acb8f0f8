package node

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// oldCopyText says why a fabric with registration.OldCopy refuses reads and writes.
const oldCopyText = "this location has an old copy of it, which may have data of subjects that were erased since, and could not rejoin; " +
	"use another location, and follow the advice in the log of this one, or pass its data folder to `selvedge restore`"

func oldCopyError(name string) error {
	return api.Fail(api.ReadOnly, "fabric %q does not serve here: %s", name, oldCopyText)
}

// systemDataCheck returns api.Config.CheckSystemData.
func systemDataCheck(n *Node) func(tenant string) error {
	return func(tenant string) error {
		if h := n.named(registry.FabricName{Tenant: tenant, Name: registry.SystemID}); h != nil && h.isOldCopy() {
			return oldCopyError(registry.SystemID)
		}
		return nil
	}
}

// markOldCopy ends the reads of the fabric here, and refuses new ones until it has another incarnation, also after a restart.
func (h *hosted) markOldCopy() {
	n, reg := h.node, *h.registered.Load()
	reg.OldCopy = h.fabric.Status().Self
	h.registered.Store(&reg)
	n.catalog.Add(1) // the other machines look the fabric up again
	n.oldCopies.Add(h.fabric, oldCopyError(reg.Name))
	n.log.Error("a fabric refuses reads: "+oldCopyText, "fabric", reg.ID)
	if err := n.registry.Set(reg); err != nil {
		n.log.Error("after a restart the old copy will serve until it reaches another member", "fabric", reg.ID, "error", err)
	}
}

// isOldCopy reports whether the fabric still has the data that markOldCopy has closed.
func (h *hosted) isOldCopy() bool {
	old := h.registered.Load().OldCopy
	return old != 0 && old == h.fabric.Status().Self
}
