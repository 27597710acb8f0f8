package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// An operator takes the location "paris" out of a fabric. Paris may have acknowledged writes that it has not replicated yet, so it
// cannot just delete its copy. It first hands over: it refuses new writes, and waits until the other members have all of its own. Then
// it asks the anchor, the member that coordinates membership, to remove it. Only Evict and a forced change skip the handover.
//
// The desired state is the fabric's listing, which names the locations that should hold it. The actual state is its member table.
// Listings are stored in the directory, a catalogue in the system fabric, which every location replicates. A departure begins in one
// of two ways:
//
//  - SetFabricLocations asks the location to leave: requestLeave sends the RPC, and answerLeave serves it.
//  - The location finds that it is no longer listed (leaveIfUnlisted). It still hands over, so concurrent changes of a listing lose no
//    data.

const (
	DepartTimeout         = 10 * time.Second
	forcedHandoverTimeout = 3 * time.Second // for the handover of a location that is removed by force
	replyMargin           = time.Second     // reserved from a caller's deadline for the reply
)

// departure tracks this location's progress in leaving a fabric.
type departure struct {
	inProgress atomic.Bool
	sent       atomic.Bool // the other members have all local commits
}

// applyWriteGate allows or refuses writes to a fabric, as the state machine cluster.Leave requests. e.Final means that the handover is
// complete, and cannot be undone.
func (d *departure) applyWriteGate(f *fabric.Fabric, e cluster.Gate) {
	switch {
	case e.Final:
		d.sent.Store(true)
	case e.Open:
		d.sent.Store(false)
		f.AllowWrites(DelistedGate)
	default:
		f.RefuseWrites(DelistedGate, DelistedText)
	}
}

// leaveIfUnlisted starts leaving the open fabric h if its listing does not name this location. It returns true if the location is a
// member and stays.
func (h *Replica) leaveIfUnlisted(l listing.Listing) (stays bool) {
	s := h.service
	// Do nothing while the location is already leaving, has been rejected by the other members, or is still copying the fabric.
	if h.departure.inProgress.Load() || h.rejectedFor.Load() != 0 || !h.HoldsAll() {
		return false
	}
	if l.Locations[s.Name] && !h.departure.sent.Load() {
		h.fabric.AllowWrites(DelistedGate)
		return true
	}
	if s.holdsRegionOf(h) {
		return false // the location leaves the child fabrics (regions) first
	}
	s.Go(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, DepartTimeout)
		defer cancel()
		if err := h.depart(ctx); err != nil {
			s.Log.Info("leaving a fabric has not succeeded yet", "fabric", h.reg.ID, "error", err)
		}
	})
	return false
}

// unlistedGate names the reason for refusing writes at a location that rejoined because its directory was stale.
const unlistedGate = "unlisted"

// RefuseUntilListed protects the unreplicated transactions that a location saved from an earlier membership, and replays after it
// rejoins. One that fails in the replay is kept only as a local conflict record, which is lost if the location has to leave again.
//
// That is likely if the anchor admitted the location although its own directory did not list it. directory is then the version vector
// of the anchor's copy. If saved transactions exist, the fabric refuses writes, and so delays the replay, until the directory here has
// reached that version and lists this location.
func (h *Replica) RefuseUntilListed(directory []cluster.Stamp) {
	if len(directory) == 0 {
		return
	}
	s := h.service
	if key, _, err := registry.FirstUnsent(s.Registry.DB, h.reg.ID); err == nil && key == nil {
		return // there are no old transactions
	}
	var anchorVersion clock.Vector
	for _, row := range directory {
		anchorVersion.Raise(row.Origin, row.Time)
	}
	// listed waits for the directory here to catch up, or for the fabric to close, and then looks for this location in the listing.
	listed := func() bool {
		if system := s.Replicas.ByID(registry.SystemID); system == nil || system.fabric.Await(h.Lasts(), anchorVersion) != nil {
			return false
		}
		found, err := s.Directory().ListsLocation(h.reg, s.Name)
		return err == nil && found
	}
	h.fabric.RefuseWrites(unlistedGate, DelistedText)
	s.Go(func(context.Context) {
		for !listed() {
			if env.Sleep(h.Lasts(), s.Env.Clock, recommitRetryInterval) != nil {
				return
			}
		}
		h.fabric.AllowWrites(unlistedGate)
	})
}

// depart hands over all data and asks the anchor to end this location's membership. That
// request cannot be undone: the location refuses writes until it is out, and rejoins if it
// is listed again.
func (h *Replica) depart(ctx context.Context) error {
	s := h.service
	if !h.departure.inProgress.CompareAndSwap(false, true) {
		return nil
	}
	defer func() {
		h.departure.inProgress.Store(false)
		// Have the listings checked again: if the location stays, leaveIfUnlisted must allow writes again.
		s.Changed.Add(1)
	}()
	l := cluster.Leave{Fabric: fabricView{h}, Location: s.Name, Cancelled: func() bool {
		listed, err := s.Directory().ListsLocation(h.reg, s.Name)
		return err == nil && listed && !h.departure.sent.Load() // it was listed again during the handover
	}}
	_, err := h.run(ctx, l.Next)
	return err
}

// setFabricLocations changes where a fabric lives. Removed locations hand over their data
// first. One that cannot do so stays, and the error says what would be lost. force removes
// it anyway.
func (s *Service) setFabricLocations(ctx context.Context, tenant, name string, locations []string, force bool) error {
	h, err := s.Replicas.Find(tenant, name)
	if err != nil {
		return err
	}
	l, ok, err := s.Directory().Find(h.reg)
	if err != nil {
		return err
	}
	if !ok || name == registry.SystemID {
		return api.Fail(api.BadParameter, "fabric %q lives at every location", name)
	}
	old, before := l, l.Locations
	if err := s.Placement().Choose(&l, locations); err != nil {
		return err
	}
	if l.Everywhere {
		return s.WriteListing(ctx, l, l.PlacementPatch(), true)
	}
	// Each region (child fabric) must keep at least one location.
	if err := s.checkRemaining(h.reg, func(location string) bool { return l.Locations[location] }); err != nil {
		return err
	}
	members := h.fabric.Status().Members
	if anchor := AnchorOf(members); !l.Locations[anchor] {
		return api.Fail(api.BadParameter, "location %q is the anchor of fabric %q: it decides on its members and cannot be dropped; first let another one take over: selvedge location anchor NAME --fabric %s", anchor, name, name)
	}
	if !force {
		if err := s.CheckDepartures(ctx, old, l.Locations); err != nil {
			return err
		}
	}
	if old.Everywhere {
		if err := s.Placement().freezeLocations(ctx, old); err != nil { // replaces "everywhere" by an explicit list
			return err
		}
	}
	// List the new locations first, and then remove the others one by one.
	var added []value.Member
	for name := range l.Locations {
		if !before[name] {
			added = append(added, value.Member{Name: name, Value: value.Bool(true)})
		}
	}
	if len(added) > 0 {
		if err := s.patchListing(ctx, l, value.Member{Name: "locations", Value: value.Object(added...)}); err != nil {
			return err
		}
	}
	for _, location := range s.locationsToRemove(before, l.Locations, members) {
		if err := h.removeLocation(ctx, location, force); err != nil {
			return partlyMoved(err)
		}
	}
	return nil
}

// locationsToRemove returns the locations that a fabric loses, with this one last. It
// includes members that are already off the list.
func (s *Service) locationsToRemove(listed, wanted map[string]bool, members member.Table) []string {
	var out []string
	for name := range listed {
		out = append(out, name)
	}
	for _, m := range members.Remaining() {
		out = append(out, m.Name)
	}
	slices.Sort(out)
	out = slices.DeleteFunc(slices.Compact(out), func(name string) bool { return wanted[name] || name == s.Name })
	if self := s.Name; !wanted[self] {
		out = append(out, self)
	}
	return out
}

// tryHandover gives a reachable location a short time to leave gracefully, even if it has
// local collections.
func (h *Replica) tryHandover(ctx context.Context, location string) bool {
	s := h.service
	if location != s.Name && !h.Heard()[location] { // the location is down
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, forcedHandoverTimeout)
	defer cancel()
	err := h.requestLeave(ctx, location, leaveForcedCall)
	if err != nil {
		s.Log.Info("taken off a fabric's list without handing over", "fabric", h.reg.ID, "location", location, "error", err)
		return false
	}
	listed, err := s.Directory().ListsLocation(h.reg, location)
	return err == nil && !listed
}

// removeLocation takes a location off a fabric's list after its handover. With force, it
// evicts a location whose handover fails.
func (h *Replica) removeLocation(ctx context.Context, location string, force bool) error {
	s := h.service
	_, joined := h.fabric.Status().Members.ByName(location)
	if force && joined {
		if h.tryHandover(ctx, location) {
			return nil
		}
		return s.Evict(ctx, h.reg.Tenant, h.reg.Name, location)
	}
	// Ask for the handover if the location is a member of the fabric, or at least of the system fabric. One that is neither, such as one
	// that awaits its replacement, has nothing to hand over.
	if !force && (joined || s.Directory().Everywhere()[location]) {
		if err := h.requestLeave(ctx, location, leaveCall); err != nil {
			return staysError(h, h.reg.Name, location, err)
		}
	}
	regions, err := s.Regions.Of(h.reg.Tenant, h.reg.Name)
	if err != nil && !joined {
		return err
	}
	for _, r := range regions {
		// A location that is gone, or runs an old version, never removes itself from the listing of a child fabric.
		if !joined && r.Locations[location] {
			if err := s.Placement().Delist(ctx, r, location); err != nil {
				return err
			}
		}
	}
	l, _, err := s.Directory().Find(h.reg)
	if err != nil || !l.Locations[location] {
		return err
	}
	return s.Placement().Delist(ctx, l, location)
}

// describeUnsent describes, for an error message, the acknowledged writes that may exist
// only at a location.
func (h *Replica) describeUnsent(location string) string {
	for _, p := range h.Replication().Status().Peers {
		if p.Name == location && p.Silent >= 0 { // Silent is the time since it was last heard, or -1
			return fmt.Sprintf("What it has acknowledged since it was last heard, %s ago,", time.Duration(p.Silent)*time.Millisecond)
		}
	}
	for _, m := range h.Replication().Status().Members {
		if m.Name == location && m.Silent >= 0 {
			return fmt.Sprintf("What it has acknowledged since it was last heard, %s ago,", time.Duration(m.Silent)*time.Millisecond)
		}
	}
	return unknownUnsent
}

const unknownUnsent = "What it has acknowledged and not sent"

// requestLeave asks a location to leave the fabric, and returns when it has handed over its data and is off the fabric's list.
func (h *Replica) requestLeave(ctx context.Context, location string, request meshcall.Call[string, cluster.Stamp]) error {
	s := h.service
	if location == s.Name {
		return h.leave(ctx, request.Method == MethodLeaveForced)
	}
	// The stamp is the end of that location's log in the system fabric.
	stamp, err := request.Send(ctx, s.Location, s.addressAmong(h.fabric.Status().Members, location), h.reg.ID)
	if err != nil {
		return err
	}
	// Without this wait, the leaving location's write to the list could win over a later one made here.
	return s.Replicas.ByID(registry.SystemID).fabric.Await(ctx, clock.VectorOf(clock.Row{Origin: stamp.Origin, Time: stamp.Time}))
}

// leave takes this location out of the fabric gracefully. Losing local collections requires force.
func (h *Replica) leave(ctx context.Context, force bool) error {
	// A location can be a Raft group of several machines, of which only the leader can change membership. Pin the fabric to the leader
	// for this call. That reopens a fabric that ran on another machine, so look it up again.
	unpin := h.service.Machines.PinID(h.reg.ID)
	defer unpin()
	h = cmp.Or(h.service.Replicas.ByID(h.reg.ID), h)
	if err := h.checkLeave(ctx); err != nil && !force {
		return err
	}
	return h.service.Leave(ctx, h.reg.Tenant, h.reg.Name, true)
}

// awaitCopied waits until this location has all of the fabric's data.
func (h *Replica) awaitCopied(ctx context.Context) error {
	for !h.HoldsAll() {
		if err := env.Sleep(ctx, h.service.Env.Clock, directory.CopyPollInterval); err != nil {
			return fmt.Errorf("fabric %s is still being copied to this location: %w", h.reg.ID, err)
		}
	}
	return nil
}

// answerLeave takes this location out of a fabric gracefully, and replies with the position
// in the system fabric that includes the change.
func (s *Service) answerLeave(ctx context.Context, id string, force bool) (none cluster.Stamp, _ error) {
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, end.Add(-replyMargin))
		defer cancel()
	}
	if err := s.AwaitAdopted(ctx, id); err != nil { // waits for a join or withdrawal in progress
		return none, &mesh.CallError{Code: cluster.CodeRefused, Message: err.Error()}
	}
	// Without the fabric there is nothing to hand over. If it arrives later, leaveIfUnlisted makes this location leave it.
	if h := s.Replicas.ByID(id); h != nil {
		err := h.awaitCopied(ctx)
		if err == nil {
			err = h.leave(ctx, force)
		}
		var callErr *mesh.CallError
		if errors.As(err, &callErr) {
			return none, callErr
		}
		if failure := api.AsError(err); err != nil && failure.Code != api.FabricNotFound {
			return none, &mesh.CallError{Code: cluster.CodeRefused, Message: err.Error()}
		}
	}
	system := s.Replicas.ByID(registry.SystemID).fabric
	self := system.Status().Self
	return cluster.Stamp{Time: system.Seen().At(self), Origin: self}, nil
}
