package enduser

import (
	"errors"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/errcode"
)

// Authorize applies two extra checks to tickets (short-lived scoped tokens) and provider tokens, beyond their roles. An end
// user needs the admin right for diagnostics, and administering a fabric needs a location that can check revocations.
func (r *Registry) Authorize(id *access.Identity, op *operation.Spec) error {
	switch {
	case op.Diagnostic && id.User == access.EndUser: // anybody may be able to sign up as an end user
		return r.requireAdmin(id)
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
