package node

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// drop takes a fabric away from this location, with its data.
func (n *Node) drop(h *hosted) {
	n.making.Lock()
	defer n.making.Unlock()
	if n.fabricByID(h.reg.ID) == h && !h.passive.Load() { // a passive copy follows the directory by itself
		h.dropNow()
	}
}

func (h *hosted) dropNow() {
	n := h.node
	n.dropping.Store(h.reg.ID, true)
	defer n.dropping.Delete(h.reg.ID)
	n.log.Info("fabric leaves this location", "fabric", h.reg.ID)
	title, tenant := h.titled()
	n.note(api.EventInfo, "fabric", tenant, "%s leaves this location, with its data", title)
	if err := n.erasure.KeepErasures(h.asCopy()); err != nil { // a damaged copy must not block its own drop
		n.log.Error("the erasures of dropped regions could not be updated", "fabric", h.reg.ID, "error", err)
	}
	// A parent can have values of its regions. An outdated copy in a set can have those of regions that were dropped since.
	mayHaveSubjects := h.fabric.Scope.Region != "" || h.isParent() || n.sets.HasOthers()
	if err := h.close(); err != nil {
		n.log.Warn("closing a fabric", "fabric", h.reg.ID, "error", err)
	}
	n.members.EndAbsence(h.reg.FabricName())
	err := n.destroy(h.reg.Number)
	if err == nil && mayHaveSubjects {
		files := n.files
		err = n.registry.MarkDeparted(h.reg.Number)
		n.go_(files.PurgeDeparted)
	}
	if err == nil && h.creating.Load() {
		err = n.registry.Remove(h.reg.ID) // nobody has heard of it
	} else if err == nil {
		err = n.registry.Drop(h.reg.ID, n.members.IdentityIn(*h.registered.Load()))
	}
	if err != nil {
		n.log.Error("dropping a fabric", "fabric", h.reg.ID, "error", err)
		return
	}
	n.forget(h.reg.ID, h.reg.Number)
	if n.routes != nil {
		n.routes.Forget(h.reg.Route())
		n.memories.forget(h.reg.ID)
	}
	if h.reg.Name == registry.SystemID { // it goes with its tenant alone
		n.usage.forget(n, h.reg.Tenant)
	}
}
