package api

import (
	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
)

// RequireAdmin refuses callers who do not administer the fabric.
func (c *Call) RequireAdmin() error {
	if !c.Rights.Fabric().Has(policy.Admin) {
		return Fail(Forbidden, "the right to admin the fabric %s is missing", quote(c.FabricName))
	}
	return nil
}

// RequirePlanetAdmin admits only the root user of the tenant that operates the whole installation, which is called the planet.
func (c *Call) RequirePlanetAdmin() error {
	if !c.Identity.Admin() {
		return Fail(Forbidden, "only the user root of the planet's own tenant may do this")
	}
	return nil
}

// Holder is something that can be granted rights: a user or an API key.
type Holder = access.Holder

// HolderOf names a user or API key of the call's tenant.
func (c *Call) HolderOf(name string, key bool) Holder {
	return Holder{Tenant: c.Tenant, Name: name, IsAPIKey: key}
}

// Owns reports whether h is the calling user, the API key of the request, or another key of that user.
func (s *Service) Owns(c *Call, h Holder) bool {
	id := &c.Identity
	switch {
	case h.Tenant != id.Tenant, id.Scope != "": // a scoped token, such as a browser's, does not count as the user or key that issued it
		return false
	case !h.IsAPIKey:
		return h.Name == id.User
	case h.Name == id.KeyID:
		return true
	}
	k, err := s.access.Key(h.Tenant, h.Name)
	return err == nil && k.User == id.User && !id.Less // Less marks a credential that may have fewer rights than its user
}

// RequireOwnerOrRoot refuses callers other than root who do not own a holder.
func (s *Service) RequireOwnerOrRoot(c *Call, h Holder) error {
	if s.Owns(c, h) {
		return nil
	}
	return root(c)
}

// RequireRoot refuses callers other than the user root.
func (c *Call) RequireRoot() error { return root(c) }
