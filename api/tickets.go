package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/value"
)

// Ticket is a short-lived bearer token for a browser or device, with limited rights in one fabric. Expires is in Unix seconds.
type Ticket struct {
	Text    string
	Expires int64
}

// TicketRequest says what a ticket allows. Without roles it has the caller's rights in the fabric. Zero seconds select the default lifetime.
type TicketRequest struct {
	Roles      []string
	Attributes value.Value // facts about the holder; "user" names the end user
	Seconds    int
}

// Ticket makes a ticket for the fabric of the call.
func (s *Service) Ticket(ctx context.Context, c *Call, e *Envelope, request TicketRequest) (Ticket, error) {
	if c.Tenant != c.Identity.Tenant {
		return Ticket{}, Fail(Forbidden, "a ticket can only be created for a fabric of the caller's own tenant")
	}
	life := access.DefaultScopeLifetime
	if request.Seconds != 0 {
		life = time.Duration(request.Seconds) * time.Second
	}
	scope := access.Scope{Fabric: c.FabricName, Roles: request.Roles, Attributes: request.Attributes}
	authorization, err := e.nativeAuthorization(ctx, s) // converts an external identity provider's token to one that Delegate can verify
	if err != nil {
		return Ticket{}, err
	}
	if scope.Origin, err = s.endUsers.OriginOf(c.Fabric, &c.Identity, scope); err != nil { // records how the ticket was issued, for revocation
		return Ticket{}, AsError(err)
	}
	text, expires, err := s.access.Delegate(ctx, authorization, e.Local, scope, life)
	return Ticket{text, expires.Unix()}, orNil(err)
}
