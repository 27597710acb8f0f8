package apply

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
)

// Failover is a setting of the fabric, and no managed object: a definition without it leaves it as it is.

func normalizeFailover(found *problems, d *definition.Definition) {
	if d.Failover == "" {
		return
	}
	afterMs, err := api.ParseFailover(d.Failover)
	found.add(err, kindFailover)
	d.Failover = api.FormatFailover(afterMs)
}

func (t *target) failover() (api.FailoverStatus, error) {
	state, err := t.service.Planet().MeshState(t.call.Tenant, t.call.FabricName)
	return state.Failover, err
}

// planFailover changes the setting after all other steps, so that a migration does not begin to wait for deputies halfway.
func (p *plan) planFailover() {
	if p.want.Failover == "" {
		return
	}
	have, err := p.target.failover()
	if err != nil {
		p.problems.add(err, kindFailover)
		return
	}
	afterMs, _ := api.ParseFailover(p.want.Failover) // it is in normal form
	c, tooFew := p.target.call, api.TooFewForFailover(have.Locations)
	switch {
	case afterMs == 0:
	case c.FabricName == api.SystemFabric:
		p.warnings = append(p.warnings, "failover is not set: the fabric _system has none")
		return
	case tooFew != "" && afterMs != have.AfterMs && !c.Identity.Root():
		p.warnings = append(p.warnings, "failover is not set: only the user root may change it, and "+tooFew)
		return
	case tooFew != "":
		p.warnings = append(p.warnings, "failover has no effect yet: "+tooFew)
	}
	if afterMs == have.AfterMs {
		return
	}
	s := p.add(definition.Update, object(kindFailover, p.want.Failover), []string{kindFailover}, []string{"it was " + api.FormatFailover(have.AfterMs)})
	s.liveOnly, s.check = true, func(ctx context.Context) error { return p.target.service.CheckFailover(ctx, c, afterMs) }
	s.setRun(phaseFinalRoles, "setFailover", func(ctx context.Context, t *target) error {
		_, err := t.service.SetFailover(ctx, t.call, afterMs)
		return err
	})
}

// keepFailover leaves the setting alone, because an operator may have changed it for reasons that have nothing to do with the code.
func (r *rollback) keepFailover(t *target) {
	if r.want.Failover == "" {
		return
	}
	have, err := t.failover()
	if present := api.FormatFailover(have.AfterMs); err == nil && present != r.want.Failover {
		r.keepf(kindFailover, present, "a rollback does not change the failover")
		r.want.Failover = ""
	}
}
