package node

import (
	"context"
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/membership"
)

// startPlacing handles what concurrent creations of placed collections have left.
func startPlacing(h *hosted) (stop func()) {
	if h.fabric.Scope.Region != "" {
		return func() {}
	}
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		var rivals sync.WaitGroup
		defer rivals.Wait()
		rivals.Go(func() { h.reportRivalPlacements(ctx, e.Fabric) })
		api.PlaceShardedRows(ctx, h.node.web.service, &api.Call{Tenant: h.reg.Tenant, FabricName: h.reg.Name, Fabric: e.Fabric}, h.reportPlacing)
	})
}

// reportRivalPlacements warns once of each collection with several placements, because a bare key finds only the rows of the first.
func (h *hosted) reportRivalPlacements(ctx context.Context, f *fabric.Fabric) {
	changed, reported := make(chan struct{}, 1), map[string]bool{}
	defer f.Observers().Watch(fabric.ReservationsCollection, changed)() // any change of the schema signals it
	for ctx.Err() == nil {
		for key, d := range f.Schema().Definitions() {
			if d.Dropped || d.Placement == nil || len(d.Placement.Concurrent) == 0 || reported[key] {
				continue
			}
			reported[key] = true
			title, tenant := h.titled()
			text := fmt.Sprintf("in %s, locations have created %s with different placements: %s applies, and the rows that were written under %s stay where they are; "+
				"scans show them, but lookups need their whole keys", title, d.Name, d.Placement, d.Placement.Concurrent)
			h.node.log.Warn(text)
			h.node.note(api.EventWarn, "alarm", tenant, "%s", text)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (h *hosted) reportPlacing(collection string, p api.Placing) {
	if p.Placed+p.Left == 0 {
		return
	}
	title, tenant := h.titled()
	text := fmt.Sprintf("in %s, a location had created %s without shards: %s moved into the shards", title, collection, membership.FormatCount(p.Placed, "document"))
	if p.Left > 0 {
		text += fmt.Sprintf(", and no query shows the other %d: run selvedge collection place %s, which inserts them again, also for triggers", p.Left, collection)
	}
	h.node.log.Warn(text)
	h.node.note(api.EventWarn, "alarm", tenant, "%s", text)
}
