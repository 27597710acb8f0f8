package api

import (
	"context"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
)

// Position is what the session of a connection has seen, in place of its token. While the calls of the connection stay in one open
// fabric, none of them has to encode or parse a token. A nil or zero Position is empty.
type Position struct {
	tenant, name string
	fabric       *fabric.Fabric
	seen         clock.Vector
}

// Keep takes what a successful call has seen. It refuses a session that needs more than a vector, and a location of several machines,
// whose routing reads the token.
func (p *Position) Keep(c *Call) bool {
	if c.request == nil || c.request.service.Routes != nil || c.Fabric == nil || c.Fabric.Scope.Region != "" || c.readsParent ||
		!c.others.Empty() || len(c.lost) > 0 {
		return false
	}
	*p = Position{tenant: c.Tenant, name: c.FabricName, fabric: c.Fabric, seen: c.seen}
	return true
}

// Resume does for an admitted call what the token would have done before its admission.
func (p *Position) Resume(ctx context.Context, c *Call) error {
	if p == nil || p.fabric == nil {
		return nil
	}
	if c.Fabric == p.fabric && c.Fabric.Seen().Dominates(p.seen) {
		c.saw(p.seen)
		return nil
	}
	s := c.request.service
	c.token = p.token()
	if err := s.recall(ctx, c, &Envelope{Session: c.token}, c.level.session); err != nil {
		return err
	}
	// What was waited for may be from after a change of the rights.
	if err := s.entitle(c); err != nil || c.request.Operation.Scope == operation.OfNothing {
		return err
	}
	return c.request.authorize(c.request.Operation, c.request.Resource)
}

// Take empties the position, and returns its token. That is empty if the session need remember nothing.
func (p *Position) Take() string {
	if p == nil || p.fabric == nil {
		return ""
	}
	defer func() { *p = Position{} }()
	return p.token()
}

func (p *Position) token() string {
	return string(session.Append(nil, session.Reply{Tenant: p.tenant, Name: p.name, Fabric: p.fabric, Seen: p.seen}))
}
