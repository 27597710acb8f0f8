package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric/changeset"
)

// A deploy switches code, roles and issuers in one commit, which can fall between the admission of a caller and the lookup of the code
// that it calls. So a call notes the version under which it got its rights.

// noteVersion must precede the lookup of the rights.
func (c *Call) noteVersion() {
	if c.Fabric != nil {
		c.admittedBefore = changeset.SwitchedAt(c.Fabric) + 1
	}
}

// IsOutdated reports whether the application has switched since the call got its rights.
func (c *Call) IsOutdated() bool {
	return c.admittedBefore != 0 && changeset.SwitchedAt(c.Fabric) >= c.admittedBefore
}

// KeepVersion gives the call the roles that were deployed at a pointer, until restore is called.
func (c *Call) KeepVersion(pointer int64) (restore func()) {
	before := c.Identity.Before
	c.Identity.Before = pointer + 1
	return func() { c.Identity.Before = before }
}

// Readmit authenticates and authorises the request of an outdated call again, under the active version.
func (c *Call) Readmit(ctx context.Context) error {
	r := c.request
	if r == nil || c.InFunction || !c.IsOutdated() {
		return nil
	}
	e := *r.Envelope
	e.Address = "" // the password was accepted, so wrong ones from the same address must not block it
	if err := r.service.identify(ctx, c, &e); err != nil {
		return err
	}
	if err := r.service.entitle(c); err != nil || r.Operation.Scope == operation.OfNothing {
		return err
	}
	return r.authorize(r.Operation, r.Resource)
}

// AwaitSwitchedViews lets the first calls of a version wait for the materialized queries that it has changed.
func (c *Call) AwaitSwitchedViews(ctx context.Context, s *Service) {
	parent := parentOf(c.Fabric)
	if _, hasViews := parent.Collection(matview.Catalogue); !hasViews {
		return
	}
	if views, pointer := viewsOf(s, c), changeset.SwitchedAt(parent); views != nil && !views.HasSwitched(pointer) {
		c.work.Wait(ctx, func() { views.AwaitSwitch(ctx, pointer) })
	}
}

// CheckRoleExists refuses a role that the fabric lacks, unless the call is about to deploy it.
func (s *Service) CheckRoleExists(c *Call, name string) error {
	if slices.Contains(c.PendingRoles, name) {
		return nil
	}
	_, err := s.access.Role(c.Tenant, c.FabricName, name)
	return orNil(err)
}
