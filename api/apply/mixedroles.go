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
// location. So a role loses permissions before the switch, and gains them only when every member has the switch.

// narrowRoles takes from the roles what the new version withdraws. It fails first if widenRoles would have to wait for a member.
func (v *versionSwitch) narrowRoles(ctx context.Context) error {
	changesMore := slices.ContainsFunc(v.members, func(s *step) bool { return s.Kind != kindRole })
	v.waitsToWiden = slices.ContainsFunc(v.members, v.widensRole) && (changesMore || len(v.target.notSwitched(ctx, statusPatience)) > 0)
	if v.waitsToWiden {
		if err := v.awaitMembers(ctx, "the roles are unchanged"); err != nil {
			return err
		}
	}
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

// widenRoles gives the existing roles their new rules, or removes them. Without a member, it leaves out those that would gain.
func (v *versionSwitch) widenRoles(ctx context.Context) (err error) {
	var lacksMember error
	if v.waitsToWiden {
		lacksMember = v.awaitMembers(ctx, "the roles allow only what both versions allow")
	}
	for _, s := range v.members {
		if s.Kind == kindRole && s.Action != definition.Create && (lacksMember == nil || !v.widensRole(s)) {
			err = cmp.Or(err, v.lock.Fenced(ctx, func(ctx context.Context) error { return v.storeRecordOf(ctx, s) }))
		}
	}
	return cmp.Or(err, lacksMember)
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
		if err := e.awaitMembers(ctx, "the role is still denied the removed collections"); err != nil {
			return err
		}
	}
	if err := e.lock.Fenced(ctx, func(ctx context.Context) error { return e.target.perform(ctx, s) }); err != nil {
		return err
	}
	return e.publishRoles(ctx)
}

// widensRole reports whether a step of the switch may let the holders of a role do more. A removal lifts the role's denials.
func (v *versionSwitch) widensRole(s *step) bool {
	if s.Kind != kindRole || s.Action == definition.Create {
		return false
	}
	old, oldErr := policy.ParseRole(valueOf(v.have.Roles[s.Name]))
	next, err := policy.ParseRole(valueOf(*cmp.Or(s.role, &definition.Role{})))
	return oldErr != nil || err != nil || len(policy.Widenings(old, next)) > 0
}

// awaitMembers waits until every member of the fabric has the commits of this location. outcome describes the roles if one does not.
func (e *execution) awaitMembers(ctx context.Context, outcome string) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	unreachable, err := e.target.service.Synchronize(ctx, e.target.call)
	if unreachable == "" {
		return err
	}
	out := api.Fail(api.HomeUnreachable, "")
	out.Message = "until all locations are upgraded, a role gains permissions only when each has the new code; waited for " + unreachable + ", and " + outcome
	return out.WithHelp("Apply again when all locations are reachable.")
}
