// Package roles implements the operations that define roles, and assign roles, access levels and attributes to users and API
// keys (api.Holder is either). Package access stores them, and api.Service.Do enforces them.
//
// A role is a named set of rules in one fabric. An access level is coarser, such as read-only on a collection. A user who was never given
// either is unrestricted and may do everything, so the first assignment takes rights away, possibly in other fabrics too.
package roles

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/api/rolereview"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/value"
)

// Verbs implements the operations on roles, access levels and attributes.
type Verbs struct{ service *api.Service }

// Of returns the role operations of a service.
func Of(s *api.Service) Verbs { return Verbs{s} }

// Role is a stored role together with its review: implied permissions, defects and warnings.
type Role = rolereview.Role

// requireFabricAdmin refuses callers that do not administer a fabric of the call's tenant.
func (v Verbs) requireFabricAdmin(c *api.Call, fabric string) error {
	rights, err := v.service.Access().Rights(c.Identity, fabric)
	if err != nil {
		return api.AsError(err)
	}
	if !rights.Fabric().Has(policy.Admin) {
		return api.Fail(api.Forbidden, "the right to admin the fabric %s is missing", errcode.Quote(fabric))
	}
	return nil
}

// Roles lists the roles of the fabric.
func (v Verbs) Roles(_ context.Context, c *api.Call) ([]Role, error) {
	if err := v.requireFabricAdmin(c, c.FabricName); err != nil {
		return nil, err
	}
	stored, err := v.service.Access().Roles(c.Tenant, c.FabricName)
	if err != nil {
		return nil, api.AsError(err)
	}
	return rolereview.Review(c.Fabric, v.service.Access().Operations, stored...)
}

// FilterOf translates a row condition into the filter with which a query selects the same documents.
func FilterOf(condition string) (string, error) {
	c, err := predicate.NewCondition(condition)
	if err != nil {
		return "", api.Fail(api.BadParameter, "condition: %v", err)
	}
	return c.Filter(), nil
}

// Role describes a role of the fabric.
func (v Verbs) Role(_ context.Context, c *api.Call, name string) (Role, error) {
	if err := v.requireFabricAdmin(c, c.FabricName); err != nil {
		return Role{}, err
	}
	stored, err := v.service.Access().Role(c.Tenant, c.FabricName, name)
	if err != nil {
		return Role{}, api.AsError(err)
	}
	reviewed, err := rolereview.Review(c.Fabric, v.service.Access().Operations, stored)
	if err != nil {
		return Role{}, err
	}
	return reviewed[0], nil
}

// SetRole makes or replaces a role of the fabric. It refuses a role with a restriction that cannot work.
func (v Verbs) SetRole(ctx context.Context, c *api.Call, name string, rules value.Value) (Role, error) {
	role := access.Role{Name: name, Rules: rules}
	if err := v.checkRole(c, role); err != nil {
		return Role{}, err
	}
	if err := v.service.Access().SetRole(ctx, c.Tenant, c.FabricName, role); err != nil {
		return Role{}, api.AsError(err)
	}
	return v.Role(ctx, c, name)
}

// checkRole refuses a caller who may not set roles, and a role with a restriction that cannot work.
func (v Verbs) checkRole(c *api.Call, role access.Role) error {
	if err := v.requireFabricAdmin(c, c.FabricName); err != nil {
		return err
	}
	reviewed, err := rolereview.Review(c.Fabric, v.service.Access().Operations, role)
	if err != nil {
		return err
	}
	if defects := reviewed[0].Defects; len(defects) > 0 {
		return api.AsError(fmt.Errorf("%w: %s", access.ErrBadArgument, defects[0]))
	}
	return nil
}

// DropRole removes a role of the fabric, unless a user or API key has it.
func (v Verbs) DropRole(ctx context.Context, c *api.Call, name string) error {
	if err := v.requireFabricAdmin(c, c.FabricName); err != nil {
		return err
	}
	return errcode.OrNil(v.service.Access().DropRole(ctx, c.Tenant, c.FabricName, name))
}

// RemovalWarning names the issuers that give a role, or returns "". They do not stop DropRole, because scripts remove a role
// before its issuer.
func (v Verbs) RemovalWarning(c *api.Call, role string) string {
	if c.Fabric == nil { // roles can be changed at a location that lacks the fabric
		return ""
	}
	issuers, _ := enduser.Issuers(c.Fabric) // a warning must not fail the removal
	maps.DeleteFunc(issuers, func(_ string, d api.Issuer) bool { return !slices.Contains(d.RoleNames(), role) })
	if len(issuers) == 0 {
		return ""
	}
	return fmt.Sprintf("these issuers still give the role %s, and their users lose its rights: %s; change them, or create the role again",
		role, strings.Join(slices.Sorted(maps.Keys(issuers)), ", "))
}

// Assignment is what a user or API key has in one fabric.
type Assignment struct {
	Roles        []string
	Unrestricted bool // it has no levels in any fabric, and its roles are unset: a user may do everything, and a key what its user may
	// Stale means that it has no access to the fabric: it has received a change of roles or levels that was meant for an earlier,
	// dropped fabric of the same name.
	Stale bool
}

// RolesOf lists the roles of a user or API key in the fabric.
func (v Verbs) RolesOf(_ context.Context, c *api.Call, h api.Holder) (Assignment, error) {
	if !v.service.Owns(c, h) { // users may ask about themselves and their own keys
		if err := v.requireFabricAdmin(c, c.FabricName); err != nil {
			return Assignment{}, err
		}
	}
	roles, _, rolesErr := v.service.Access().RolesOf(h, c.FabricName)
	limited, limitedErr := v.service.Access().Limited(h)
	stale, staleErr := v.service.Access().StaleIn(h, c.FabricName)
	return Assignment{roles, !limited, stale}, errcode.OrNil(cmp.Or(rolesErr, limitedErr, staleErr))
}

// SetRoles gives a user or API key exactly these roles in the fabric.
func (v Verbs) SetRoles(ctx context.Context, c *api.Call, h api.Holder, roles []string) error {
	if err := v.requireFabricAdmin(c, c.FabricName); err != nil {
		return err
	}
	if err := v.checkRestrictionChange(c, h, false); err != nil {
		return err
	}
	if err := v.checkFirstRole(ctx, c, h); err != nil {
		return err
	}
	return errcode.OrNil(v.service.Access().SetRoles(ctx, h, c.FabricName, roles))
}

// checkFirstRole keeps a restricted caller from locking h out of other fabrics. A user or key with neither roles nor a default
// access level may read and write every fabric for which it has no level, and its first role ends that.
func (v Verbs) checkFirstRole(ctx context.Context, c *api.Call, h api.Holder) error {
	if implicit, err := v.service.Access().HasImplicitDefault(h); err != nil || !implicit {
		return errcode.OrNil(err)
	}
	if _, unrestricted, err := v.service.FabricsSeen(ctx, c); err != nil || unrestricted {
		return err
	}
	return api.Fail(api.Forbidden, "%s has only access levels, and a first role would end its access to other fabrics: set a level instead, or ask the user root", h)
}

// checkRestrictionChange lets only root restrict an unrestricted user or key, or risk making one unrestricted. The risk arises
// if the change removes an access level (clears) and the roles of h are unset, because that level may be its last.
func (v Verbs) checkRestrictionChange(c *api.Call, h api.Holder, clears bool) error {
	limited, err := v.service.Access().Limited(h)
	if err != nil {
		return api.AsError(err)
	}
	_, hasRoles, err := v.service.Access().RolesOf(h, c.FabricName)
	switch {
	case err != nil:
		return api.AsError(err)
	case c.Identity.Root():
		return nil
	case !limited:
		return api.Fail(api.Forbidden, "%s has no roles or levels yet, and the first one affects all fabrics: only the user root may restrict it", h)
	case clears && !hasRoles:
		return api.Fail(api.Forbidden, "%s has only access levels, and would have all rights without them: only the user root may clear one; set another level instead", h)
	}
	return nil
}

// Unrestrict removes all roles and access levels from a user or API key. A user may then do everything, and a key what its user may.
func (v Verbs) Unrestrict(ctx context.Context, c *api.Call, h api.Holder) error {
	if err := c.RequireRoot(); err != nil {
		return err
	}
	return errcode.OrNil(v.service.Access().Unrestrict(ctx, h))
}
