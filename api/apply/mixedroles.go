package apply

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/errcode"
)

// While a location may run 0.4.0, a deploy sets roles as if by hand. Those writes can overtake the switch on their way to another
// location. So a role loses permissions before the switch, and gains them when every member that answers has the switch.

// warnAboutRunningActions warns of each role that gains permissions while an action of the old version may be using it.
func (p *plan) warnAboutRunningActions() {
	for _, s := range p.steps {
		if !p.target.mixed || !p.widensRole(s) {
			continue
		}
		for _, name := range sortedKeys(p.have.Functions) {
			if f := p.have.Functions[name]; f.Action && (f.RunAs == runAsCaller || slices.Contains(f.Roles, s.Name)) {
				s.warnf("a location runs 0.4.0, so running calls of the action %s get what this role gains: to prevent that, give the new code a role with a new name", name)
			}
		}
	}
}

// narrowRoles takes from the roles what the new version withdraws.
func (v *versionSwitch) narrowRoles(ctx context.Context) error {
	c := v.target.call
	return v.lock.Fenced(ctx, func(ctx context.Context) error {
		for _, s := range v.members {
			if s.role == nil || s.Action != definition.Update {
				continue
			}
			if err := v.target.service.Access().NarrowRole(ctx, c.Tenant, c.FabricName, access.Role{Name: s.Name, Rules: valueOf(*s.role)}); err != nil {
				return api.AsError(err)
			}
		}
		return nil
	})
}

// widenRoles gives the existing roles their new rules, or removes them.
func (v *versionSwitch) widenRoles(ctx context.Context) (err error) {
	var unreachable string
	var waitErr error
	if slices.ContainsFunc(v.members, v.widensRole) {
		unreachable, waitErr = v.awaitMembers(ctx)
	}
	for _, s := range v.members {
		if s.Kind != kindRole || s.Action == definition.Create || waitErr != nil && v.widensRole(s) {
			continue
		}
		if unreachable != "" && v.widensRole(s) {
			s.warnf("a location runs 0.4.0, and there is no answer from %s, where the earlier version can have what this role gains until the deploy arrives: "+
				"to prevent that, keep clients away from there until `selvedge status --wait` returns", unreachable)
		}
		err = cmp.Or(err, v.lock.Fenced(ctx, func(ctx context.Context) error { return v.storeRecordOf(ctx, s) }))
	}
	return cmp.Or(err, waitErr)
}

// storeRecordOf sets or removes a role whose step has been checked.
func (v *versionSwitch) storeRecordOf(ctx context.Context, s *step) error {
	a, c := v.target.service.Access(), v.target.call
	if s.role == nil {
		return errcode.OrNil(a.DropRole(ctx, c.Tenant, c.FabricName, s.Name))
	}
	return errcode.OrNil(a.SetRole(ctx, c.Tenant, c.FabricName, access.Role{Name: s.Name, Rules: valueOf(*s.role)}))
}

// changeRoleRecord runs a step that changes a role before or after the switch.
func (e *execution) changeRoleRecord(ctx context.Context, s *step) error {
	if s.phase == phaseFinalRoles { // a member may still have the collections that the role is denied
		unreachable, err := e.awaitMembers(ctx)
		if unreachable != "" {
			s.warnf("a location runs 0.4.0, and there is no answer from %s, so the role is still denied the removed collections: apply again when all locations are back", unreachable)
		}
		if unreachable != "" || err != nil {
			return err
		}
	}
	if err := e.lock.Fenced(ctx, func(ctx context.Context) error { return e.target.perform(ctx, s) }); err != nil {
		return err
	}
	return e.publishRoles(ctx)
}

// widensRole reports whether a step may let the holders of a role do more. A removal lifts the role's denials.
func (p *plan) widensRole(s *step) bool {
	if s.Kind != kindRole || s.Action == definition.Create {
		return false
	}
	old, oldErr := policy.ParseRole(valueOf(p.have.Roles[s.Name]))
	next, err := policy.ParseRole(valueOf(*cmp.Or(s.role, &definition.Role{})))
	return oldErr != nil || err != nil || len(policy.Widenings(old, next)) > 0
}

// awaitMembers waits until every member that answers has the commits of this location, and names the others.
func (e *execution) awaitMembers(ctx context.Context) (unreachable string, err error) {
	return api.SynchronizeAnswering(ctx, e.target.service, e.target.call, catchUpTimeout)
}
