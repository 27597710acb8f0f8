package node

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/internal/location/membership"
)

// startPlacing moves the rows that a concurrent creation without shards has left outside the shards.
func startPlacing(h *hosted) (stop func()) {
	if h.fabric.Scope.Region != "" {
		return func() {}
	}
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		api.PlaceShardedRows(ctx, h.node.web.service, &api.Call{Tenant: h.reg.Tenant, FabricName: h.reg.Name, Fabric: e.Fabric}, h.reportPlacing)
	})
}

func (h *hosted) reportPlacing(collection string, p api.Placing) {
	if p.Placed+p.Left == 0 {
		return
	}
	title, tenant := h.titled()
	text := fmt.Sprintf("in %s, a location had created %s without shards: %s moved into the shards", title, collection, membership.FormatCount(p.Placed, "document"))
	if p.Left > 0 {
		text += fmt.Sprintf(", and no query shows the other %d: run selvedge collection place %s", p.Left, collection)
	}
	h.node.log.Warn(text)
	h.node.note(api.EventWarn, "alarm", tenant, "%s", text)
}
