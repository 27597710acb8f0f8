package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/throttle"
)

// identify authenticates without a fabric. Passwords pass through the login throttle.
func (s *Service) identify(ctx context.Context, c *Call, e *Envelope) (err error) {
	if e.publicFilesOf != "" {
		return identifyPublicReader(s, c, e)
	}
	var id access.Identity
	authenticate := func() (err error) {
		id, err = s.access.Authenticate(ctx, e.Authorization, e.Local)
		return err
	}
	switch {
	case e.providerToken() != "":
		id, _, err = s.Sets.verifyToken(ctx, e, c.followed)
	case e.Device != nil:
		id, err = e.Device.Identify(s.access)
	case e.Address == "":
		err = authenticate()
	default:
		err = s.Sets.checkLogin(throttle.KeyOfBasic(e.Address, s.access.Home(), e.Authorization), authenticate)
	}
	if err != nil {
		return AsError(err)
	}
	c.Identity, c.Tenant = id, id.Tenant
	if id.Monitor && !e.metrics {
		return Fail(Forbidden, "an API key with the role %s may only read /metrics", access.RoleMonitor)
	}
	if e.Tenant != "" && e.Tenant != id.Tenant {
		if !id.Admin() {
			return Fail(Forbidden, "the credential is of another tenant than %s", quote(e.Tenant))
		}
		c.Tenant = e.Tenant
	}
	return nil
}
