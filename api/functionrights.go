package api

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/value"
)

// runAs gives a call the identity and the rights of a function, until the caller calls restore.
func (f Functions) runAs(c *Call, fn *Deployment) (restore func(), err error) {
	if fn.RunAsCaller { // an action may have waited since its caller was checked
		return func() {}, f.service.CheckRightsUnchanged(c)
	}
	identity, rights := c.Identity, c.Rights
	scope := access.Scope{Fabric: parentName(c.FabricName), Roles: fn.Roles, Attributes: value.Object(value.Member{Name: "user", Value: value.String("function " + fn.Name)})}
	c.Identity = access.Identity{Tenant: c.Tenant, User: access.RootUser, Scope: scope.String(), Less: true}
	if c.Rights = nil; fn.Roles != nil {
		if c.Rights, err = f.service.access.Rights(c.Identity, c.FabricName); err == nil {
			err = f.service.states.bindMemberships(c)
		}
	}
	c.Rights = effectiveRights(c, c.Rights)
	restore = func() { c.Identity, c.Rights = identity, rights }
	if err != nil {
		restore()
		return nil, fmt.Errorf("roles of the function %s: %w", fn.Name, err)
	}
	return restore, nil
}

// checkRights refuses options that need a caller where there is none, or that would exceed the rights of the function.
func (d *DeployRequest) checkRights() error {
	switch {
	case d.RunAsCaller && (d.Public || d.Stream != "" || d.Schedule != ""):
		return Fail(BadParameter, "runAs is caller, but public requests, streams and schedules have no caller: give the function roles instead")
	case d.RunAsCaller && (d.Roles != nil || len(d.Tickets) > 0):
		return Fail(BadParameter, "runAs is caller, so the function has no rights of its own: leave out roles and tickets")
	}
	for _, role := range d.Tickets {
		if d.Roles != nil && !slices.Contains(d.Roles, role) && !slices.Contains(d.Roles, access.RoleAdmin) {
			return Fail(BadParameter, "the function would issue tickets with the role %s, which it lacks: add that to roles", quote(role))
		}
	}
	return nil
}

// checkCaller keeps a function with its caller's rights from running without one, as for a timer that an earlier version has set.
func (h *functionHost) checkCaller() error {
	if h.function.RunAsCaller && h.caller == nil {
		return Fail(Forbidden, "the function %s runs with the rights of its caller, and this event has none", quote(h.function.Name))
	}
	return nil
}

// ticket implements the methods of tickets.
func (h *functionHost) ticket(method string, args []value.Value) ([]byte, error) {
	if len(h.function.Tickets) == 0 {
		return nil, Fail(Forbidden, "the function may not issue or revoke tickets: deploy it with their roles in `tickets`")
	}
	c, tx := h.call, h.call.joined.state.Tx()
	if method == "tickets.issue" {
		issued, err := h.service.endUsers.Issue(enduser.FunctionCall{Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric, Tx: tx, Roles: h.function.Tickets,
			Caller: h.caller, RevokedCaller: h.caller != nil && *h.revokedCaller}, args[0])
		return value.AppendJSON(nil, issued), err
	}
	if h.caller != nil && h.caller.Name() == args[0].Str() {
		*h.revokedCaller = true
	}
	err := h.service.endUsers.Revoke(tx, args[0].Str())
	if h.trial != nil { // a trial may precede the first deployment, which creates the collection
		err = ignoreCode(err, CollectionNotFound)
	}
	return nil, err
}
