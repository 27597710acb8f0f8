package roles

import (
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/value"
)

// Deployment changes the roles of an application, with the checks of SetRole and DropRole. If the context has a changeset, the changes
// take effect with its commit. The caller holds the lock of deploys.
type Deployment struct {
	Verbs
	Call *api.Call
	// Mixed says that a location may run 0.4.0. Roles are then set as if by hand. A removal, and with an open changeset any
	// change of an existing role, is only checked. The caller makes it after the commit.
	Mixed bool
}

// Set makes or replaces a role.
func (d Deployment) Set(ctx context.Context, name string, rules value.Value) error {
	c, a, role := d.Call, d.service.Access(), access.Role{Name: name, Rules: rules}
	if err := d.checkRole(c, role); err != nil {
		return err
	}
	if !d.Mixed {
		c.PendingRoles = append(c.PendingRoles, name)
		changeset.Release(ctx, func() { c.PendingRoles = nil })
		return errcode.OrNil(a.DeployRole(ctx, c.Fabric, c.Tenant, c.FabricName, role))
	}
	if changeset.IsOpen(ctx) && d.service.CheckRoleExists(c, name) == nil { // the old version does not use a new role
		return nil
	}
	return errcode.OrNil(a.SetRole(ctx, c.Tenant, c.FabricName, role))
}

// Remove removes a role, unless a user or API key has it.
func (d Deployment) Remove(ctx context.Context, name string) error {
	c, a := d.Call, d.service.Access()
	if err := d.requireFabricAdmin(c, c.FabricName); err != nil {
		return err
	}
	if err := a.CheckRoleUnused(c.Tenant, c.FabricName, name); err != nil {
		return api.AsError(err)
	}
	if d.Mixed {
		return nil
	}
	return errcode.OrNil(a.DeployRole(ctx, c.Fabric, c.Tenant, c.FabricName, access.Role{Name: name}))
}
