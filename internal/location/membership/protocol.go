package membership

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/mesh"
)

// A membership change, such as adding a location to a fabric or evicting one, takes several RPCs and commits. Package cluster has each
// such protocol as a state machine without I/O, which only returns effects: "call this peer", "sleep", "commit this change". This file
// performs the effects on the replica of a fabric, and local.Location.Run the others.

// run drives a membership protocol of this fabric to completion.
func (h *Replica) run(ctx context.Context, next local.Step) ([]byte, error) {
	return h.service.Run(ctx, next, h.performEffect)
}

// performEffect carries out a protocol's effect on the fabric.
func (h *Replica) performEffect(ctx context.Context, e cluster.Effect) error {
	switch e := e.(type) {
	case cluster.Append:
		return h.appendMember(ctx, e)
	case cluster.Flush:
		return h.fabric.Flush(ctx)
	case cluster.Confirm:
		return h.fabric.Promises().AwaitDeputy(ctx, nil, false)
	case cluster.Await: // waits until another location's log entry is applied here
		return h.fabric.Await(ctx, clock.VectorOf(clock.Row{Origin: e.Stamp.Origin, Time: e.Stamp.Time}))
	case cluster.SaveAdmission: // stores a join request before it is granted
		return h.service.Registry.SetAdmission(h.reg.ID, e.Name, e.Admission)
	case cluster.Gate:
		h.departure.applyWriteGate(h.fabric, e) // blocks or allows writes while this location leaves
	}
	return nil
}

// appendMember commits a membership change, and logs any change of the anchor, the member that coordinates membership.
func (h *Replica) appendMember(ctx context.Context, e cluster.Append) error {
	s := h.service
	if e.Cause != nil {
		s.Log.Warn("taking over as anchor at an operator's request", "fabric", h.reg.ID, "because", e.Cause)
	}
	err := h.Decide(ctx, e.Change)
	if err == nil && e.Change.Kind == member.Anchor {
		m, _ := h.fabric.Status().Members.ByOrigin(e.Change.Origin)
		s.Log.Info("the anchor moves", "fabric", h.reg.ID, "to", m.Name)
		s.Nudge() // wakes the reconciliation loop
	}
	return err
}

// serveProtocol answers an RPC by running the protocol that start returns for a fabric.
func (s *Service) serveProtocol(ctx context.Context, fabricID string, start func(cluster.Fabric) local.Step) ([]byte, error) {
	// A location with several machines may have delegated the fabric to another one. Run it on this machine until the protocol ends.
	unpin := s.Machines.PinID(fabricID)
	defer unpin()
	h, err := s.requestedFabric(fabricID)
	if err != nil {
		return nil, err
	}
	reply, err := h.run(ctx, start(fabricView{h}))
	return reply, h.orGone(err)
}

// orGone replaces an error by "no fabric" if the fabric has left this location, so that the
// caller does not take a refusal as final.
func (h *Replica) orGone(err error) error {
	if err == nil || h.Lasts().Err() == nil {
		return err
	}
	return local.NoFabric(h.reg.ID)
}

// requestedFabric finds the fabric that another location names in a call.
func (s *Service) requestedFabric(id string) (*Replica, error) {
	h := s.Replicas.ByID(id)
	if h == nil || h.IsPassive() {
		return nil, local.NoFabric(id)
	}
	return h, nil
}

// fabricView is what a protocol may read of the local replica.
type fabricView struct{ *Replica }

// ID implements cluster.Fabric.
func (v fabricView) ID() string { return v.reg.ID }

// Title implements cluster.Fabric. It returns the fabric's name.
func (v fabricView) Title() string { return v.reg.Name }

// Members implements cluster.Fabric. It returns this location's replica id and the membership table.
func (v fabricView) Members() (clock.Origin, member.Table) {
	status := v.fabric.Status()
	return status.Self, status.Members
}

// Address implements cluster.Fabric.
func (v fabricView) Address(m member.Member) string { return v.service.Network.AddressOf(m) }

// StoredAdmission implements cluster.Fabric. It returns the join request that cluster.SaveAdmission stored for a location.
func (v fabricView) StoredAdmission(name string) (cluster.Admission, error) {
	return v.service.Registry.Admission(v.reg.ID, name)
}

// Up implements cluster.Fabric. It reports whether a location is connected or was recently heard from.
func (v fabricView) Up(name string) bool { return v.Heard()[name] }

// LaggingMember implements cluster.Fabric. It names a member that has not acknowledged this location's whole log, or returns "".
func (v fabricView) LaggingMember() string {
	status := v.fabric.Status()
	return v.Replication().Status().Lacking(status.Members, status.Vector.At(status.Self))
}

// End implements cluster.Fabric. It returns the time of this location's last log entry.
func (v fabricView) End() clock.Time { return v.fabric.Seen().At(v.fabric.Status().Self) }

// WritesRefused implements cluster.Fabric.
func (v fabricView) WritesRefused() error { return v.fabric.WritesRefused() }

func refusal(err error) error {
	if err == nil {
		return nil
	}
	var call *mesh.CallError
	if errors.As(err, &call) {
		switch call.Code {
		case cluster.CodeNoMember:
			return api.Fail(api.LocationNotFound, "%s", call.Message)
		case cluster.CodeRefused:
			return api.Fail(api.Refused, "%s", call.Message)
		case cluster.CodeLate:
			return api.Fail(api.DeadlineExceeded, "%s", call.Message)
		}
	}
	return api.Fail(api.Refused, "%v", err)
}
