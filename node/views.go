package node

import (
	"context"
	"math"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
)

// upkeepEngine creates the query engine that computes the rows of materialized views.
func upkeepEngine(n *Node) *query.Engine {
	return query.New(query.Config{Clock: n.env.Clock, Random: n.env.Rand, Limits: query.Limits{Memory: min(n.cfg.Limits.Query.Memory, maxViewStepBytes),
		Workers: 1, SlowAfter: math.MaxInt64}})
}

// matviewConfig configures the maintenance of the materialized views of the open fabric h. All fabrics of the location share one query
// engine (n.upkeep), and one limit on concurrent full refreshes (n.whole). Turn makes the work wait for a CPU slot, whose time is charged
// to the tenant.
func matviewConfig(h *hosted) matview.Config {
	n := h.node
	return *showPart(n, &matview.Config{Fabric: h.fabric, Area: h.reg.ID, Queries: n.upkeep, Hidden: reserved.Hidden, RefreshSlots: n.whole, Clock: n.env.Clock, Log: n.log,
		Scopes:      func() matview.Scopes { return api.ViewScopes(n.web.service, h.reg.Tenant, h.reg.Name, h.fabric) },
		CheckGrowth: n.web.growthCheck(h.reg.Tenant),
		Turn: func(ctx context.Context) (rows.Turn, func(time.Duration)) {
			return api.BeginBackgroundWork(ctx, n.web.service, h.reg.Tenant)
		}})
}

// growthCheck returns the check of a tenant's storage limit. It reads w.service only when the check runs, so that may still be nil now.
func (w *web) growthCheck(tenant string) func() error {
	return func() error { return w.service.CheckGrowth(tenant) }
}

// maxViewStepBytes limits the memory of one step that updates a materialized view.
const maxViewStepBytes = 128 << 20

// viewsOf returns a function that finds the materialized views of a fabric.
func viewsOf(n *Node) func(tenant, name string) (*matview.Views, error) {
	return func(tenant, name string) (*matview.Views, error) {
		h, err := n.find(tenant, name)
		if err != nil {
			return nil, err
		}
		return h.views.Load(), nil
	}
}

// notifyViews makes the materialized views reload their definitions, unless the store is read-only.
func (h *hosted) notifyViews() {
	if views := h.views.Load(); views != nil && h.node.db.ReadOnly() == nil {
		views.Notify()
	}
}
