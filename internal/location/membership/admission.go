package membership

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// Joining a fabric is a call to its anchor, which commits the join entry. Whoever is called and is not the anchor
// says who is. Joining the planet is joining the system fabric.

// Register gives a fabric a number and a nonce, and writes both down.
func (s *Service) Register(fabrics []registry.Registration, reg registry.Registration) ([]registry.Registration, error) {
	var err error
	if reg.Number, err = s.Registry.NextNumber(); err != nil {
		return nil, err
	}
	reg.Nonce = fmt.Sprintf("%016x", s.Env.Rand.Uint64())
	return append(fabrics, reg), s.Registry.Set(reg)
}

// AskToJoin calls one location after another until the anchor has answered.
func (s *Service) AskToJoin(ctx context.Context, reg registry.Registration) (cluster.JoinReply, error) {
	j := s.JoinAs(reg)
	_, err := s.Run(ctx, j.Next, nil)
	return j.Reply, err
}

// JoinAs asks for the identity of this location in a registered fabric.
func (s *Service) JoinAs(reg registry.Registration) *cluster.Join {
	j := &cluster.Join{Targets: func() []string { return s.JoinTargets(reg) }, Waits: func(through string, err error) {
		s.Log.Warn("not joined yet, trying again", "fabric", reg.ID, "through", through, "error", err)
		s.explainAbsence(reg.FabricName(), err)
	}}
	j.Request = cluster.JoinRequest{Fabric: reg.ID, Name: s.Name, Address: s.Address, Nonce: reg.Nonce,
		Latitude: s.Latitude, Longitude: s.Longitude, Replaces: reg.Replaces, Feature: s.Process.Level()}
	if reg.ID != registry.SystemID {
		j.Request.Origin = listing.Identity(s.Replicas.ByID(registry.SystemID).fabric.Status().Self, reg.Replaces)
	}
	return j
}

// Admitted writes down who this location is in a fabric, and returns who else takes part, and is dialled.
func (s *Service) Admitted(reg *registry.Registration, reply cluster.JoinReply) (known []string, err error) {
	reg.Self, reg.Join, reg.Tenant, reg.Joining, reg.Peers = reply.Origin, reply.Join, reply.Tenant, true, nil
	reg.Absent = false
	reg.Founding, reg.Directory, reg.KeepLocal, reg.Planet = reply.Founding, reply.Directory, false, reply.Restore
	if err := s.Registry.Set(*reg); err != nil {
		return nil, err
	}
	if reg.ID == registry.SystemID {
		if err := s.Process.SetTenant(reply.Tenant); err != nil {
			return nil, err
		}
	}
	peers := s.Network.Sources(append([]mesh.Peer{{Name: reply.Anchor, Address: reply.Address}}, reply.Members...))
	for _, p := range peers {
		known = append(known, p.Name)
	}
	s.Network.AddPeers(peers)
	return known, nil
}

// letJoin lets a location join at the anchor, or says who the anchor is.
func (s *Service) letJoin(ctx context.Context, _ string, request cluster.JoinRequest) ([]byte, error) {
	if h := s.Replicas.ByID(request.Fabric); h != nil && AnchorOf(h.fabric.Status().Members) == s.Name { // other members only redirect
		defer s.Machines.PinID(request.Fabric)()
	}
	h, err := s.requestedFabric(request.Fabric)
	if err != nil {
		return nil, err
	}
	if h.reg.ID == registry.SystemID && len(h.fabric.Status().Members.Members()) == 1 {
		// A copy from before the end of the first start would lack the root user and its key.
		select {
		case <-s.Serving:
		case <-s.Context.Done():
			return nil, local.NoFabric(registry.SystemID)
		case <-ctx.Done():
			return nil, local.NoFabric(registry.SystemID)
		}
	}
	if s.Founder.fenced.Load() {
		return nil, local.NoFabric(request.Fabric) // the caller tries its other addresses
	}
	if err := s.Placement().checkJoin(request); err != nil {
		return nil, err
	}
	return h.LetIn(ctx, request)
}

// LetIn answers a location that asks to join the fabric.
func (h *Replica) LetIn(ctx context.Context, request cluster.JoinRequest) ([]byte, error) {
	s := h.service
	h.joins.Lock()
	defer h.joins.Unlock()
	l, lives, err := s.Directory().Find(h.reg)
	if err != nil && h.reg.ID != registry.SystemID { // the system fabric needs no listing
		return nil, err
	}
	isRegion := h.reg.Ref().Region != ""
	a := cluster.Admit{Fabric: fabricView{h}, Request: request, Listed: !lives && !isRegion || l.Locations[request.Name], Region: isRegion, Floor: s.Process.Floor(),
		WallMs: s.AgreedClock.WallMs(),
		Reply:  cluster.JoinReply{Tenant: h.reg.Tenant, Founding: h.Registration().Founding, Restore: h.Registration().Planet}}
	if !a.Listed {
		for _, row := range s.Replicas.ByID(registry.SystemID).fabric.Seen() {
			a.Reply.Directory = append(a.Reply.Directory, cluster.Stamp{Time: row.Time, Origin: row.Origin})
		}
	}
	reply, err := h.run(ctx, a.Next)
	if err != nil || a.Reply.Origin == 0 {
		return reply, h.orGone(err)
	}
	s.Network.AddPeers([]mesh.Peer{{Name: request.Name, Address: request.Address}})
	h.Meet(request.Name)
	return reply, nil
}

// JoinTargets are the addresses to ask for a membership.
func (s *Service) JoinTargets(reg registry.Registration) []string {
	// The fabrics _system of tenants list a location that is leaving the planet until it is out.
	if reg.ID != registry.SystemID && (s.Replicas.ByID(registry.SystemID).departure.sent.Load() || !s.Sets.MayJoin()) {
		return nil
	}
	return s.Network.Targets(reg)
}
