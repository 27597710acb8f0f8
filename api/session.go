package api

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/replication"
)

// LostSeen names the locations that were closed out with writes that the session had seen and no other location has. It
// is for the reply that carries the new token, which leaves those writes out, so that the session is told once.
func (c *Call) LostSeen() []string { return c.lost }

// AppendSession appends the token of a call's reply, nothing when there is
// nothing to remember and nothing of the request's token to be forgotten.
func (s *Service) AppendSession(dst []byte, c *Call) []byte {
	if c.Fabric == nil {
		return dst
	}
	reply := session.Reply{Tenant: c.Tenant, Name: c.FabricName, Fabric: c.Fabric, Seen: c.seen, Others: c.others, Lost: len(c.lost) > 0}
	if c.readsParent && c.parent != nil {
		global := session.Reply{Tenant: c.Tenant, Name: parentName(c.FabricName), Fabric: c.parent, Seen: c.parent.Seen()}
		reply.Others = c.others.With(string(session.Append(nil, global)), c.Tenant, c.FabricName)
	}
	if name := c.Fabric.Scope.Region; name != "" {
		reply.Others = s.Scopes.withCreation(c, reply.Others, name)
	}
	return session.Append(dst, reply)
}

// awaitFloor waits until this location has every write of the call's fabric up to the floor of the session.
func awaitFloor(ctx context.Context, s *Service, c *Call) error {
	if c.others.Floor() <= c.Fabric.Watermark() {
		return nil
	}
	err := awaitLocations(ctx, s, c, replication.Want{Fresh: true, Now: true})
	var unmet *replication.Unmet
	if errors.As(err, &unmet) {
		return replicationTimeout(err, "the session has used too many fabrics to say what it has seen of this one, so the request waited for %s; "+
			"use a session per fabric, or Selvedge-Consistency: eventual", locationNames(unmet))
	}
	return err
}
