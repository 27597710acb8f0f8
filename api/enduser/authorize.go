package enduser

import (
	"errors"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/errcode"
)

// Authorize adds two checks to those of the caller's roles. They concern tokens that are limited to one fabric: tickets, which are
// short-lived and signed by the database, and the tokens of an external identity provider.
//   - An end user (a user of an application, without a database account) needs the admin right to see diagnostics.
//   - A token may administer its fabric only at a location that can tell whether it was revoked.
func (r *Registry) Authorize(id *access.Identity, op *operation.Spec) error {
	switch {
	case op.Diagnostic && id.User == access.EndUser: // anybody may be able to sign up as an end user
		return r.requireAdmin(id)
	// An operation with op.Data needs the fabric's contents, so it cannot run without a local copy anyway.
	case op.Right == operation.Admin && op.Scope == operation.OfFabric && !op.Data:
		return r.requireRevocationCheck(id)
	}
	return nil
}

func (r *Registry) requireAdmin(id *access.Identity) error {
	rights, err := r.cfg.Access().Rights(*id, id.ScopeFabric())
	if err != nil {
		return errcode.From(err)
	}
	if !rights.Fabric().Has(policy.Admin) {
		return errcode.Fail(errcode.Forbidden, "an end user needs the right to admin the fabric to see the state of its locations: GET /nearest lists them")
	}
	return r.requireRevocationCheck(id)
}

// requireRevocationCheck refuses a ticket whose revocation cannot be checked, because this location has no copy of its fabric. Roles and settings
// are stored outside the fabric, so a revoked ticket could otherwise change them here.
func (r *Registry) requireRevocationCheck(id *access.Identity) error {
	if err := r.Check(id, "", nil); !errors.Is(err, ErrFabricNotLocal) {
		return err
	}
	name := id.ScopeFabric()
	if _, err := r.cfg.Fabric(id.Tenant, name); err != nil {
		return errcode.From(err)
	}
	return errcode.Fail(errcode.ReadOnly, "fabric %q is being copied to this location, which cannot tell yet whether the ticket is revoked: repeat the request later, or use another location", name)
}
