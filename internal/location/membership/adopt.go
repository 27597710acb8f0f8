package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// An administrator adds this location to a fabric. That changes the fabric's entry (listing) in the directory: the catalogue of all
// fabrics, which the system fabric replicates to every location. This location notices it when it next compares its own fabrics with
// the directory; a comparison value is one such round. It then adopts the fabric: it asks to join, gets a replica id and copies the data.
//
// It may become a member without knowing it: the reply is lost, or it stops waiting because it was taken off the listing again. It
// therefore stores a local record (registration) before it asks. If the join is abandoned, that record reminds it to withdraw, that
// is, to ask for its own eviction.

// Adopt starts to join a fabric whose listing includes this location.
func (s *Service) Adopt(ctx context.Context, l listing.Listing) {
	s.startJoinOrWithdrawal(ctx, l.ID, true, func(ctx context.Context) error { return s.registerAndJoin(ctx, l) })
}

// startJoinOrWithdrawal runs a join or a withdrawal in the background, at most one per fabric.
func (s *Service) startJoinOrWithdrawal(ctx context.Context, id string, isJoin bool, work func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	s.mu.Lock()
	defer s.mu.Unlock()
	// An earlier join may have finished since the caller checked, and a fabric that is opened twice would have two writers. A
	// fabric that is being dropped is still registered, so a join would reopen it under the membership that has just ended. A later
	// round of reconciliation tries again.
	if s.adopting[id] != nil || isJoin && s.Opener.IsOpenOrDropping(id) {
		cancel()
		return
	}
	s.adopting[id] = cancel
	if !isJoin {
		s.adopting[id] = func() {} // stopAdopting must not cancel a withdrawal
	}
	s.Go(func(context.Context) {
		err := work(ctx)
		cancel()
		s.mu.Lock()
		delete(s.adopting, id)
		s.mu.Unlock()
		if err != nil && s.Context.Err() == nil {
			s.Log.Warn("joining or withdrawing from a fabric has not succeeded yet", "fabric", id, "error", err)
		}
	})
}

// ReserveJoin keeps the reconciliation from joining a fabric until release is called. Tests use it to take the steps of a join themselves.
func (s *Service) ReserveJoin(id string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.adopting[id] = func() {}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.adopting, id)
	}
}

// stopAdopting cancels the joins of fabrics that were dropped or no longer list this location.
func (c Comparison) stopAdopting() {
	s := c.service
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, cancel := range s.adopting {
		if !c.listings[id].Locations[s.Name] {
			cancel()
		}
	}
}

// withdrawJoins starts a withdrawal for each abandoned join. It returns true if no such join is left.
func (c Comparison) withdrawJoins(ctx context.Context) (done bool) {
	s := c.service
	regs, err := s.Registry.Fabrics()
	if err != nil {
		s.Log.Error("cannot read the local registry of fabrics", "error", err)
		return false
	}
	done = true
	for _, reg := range regs {
		l, exists := c.listings[reg.ID]
		hasReplicaID := reg.Self != 0
		assignedHere := l.Locations[s.Name]
		// A join is abandoned if it was never confirmed, is no longer wanted, and the fabric is not open here.
		if reg.ID == registry.SystemID || reg.Passive || hasReplicaID || assignedHere || s.Replicas.ByID(reg.ID) != nil {
			continue
		}
		done = false
		s.startJoinOrWithdrawal(ctx, reg.ID, false, func(ctx context.Context) error {
			if s.Replicas.ByID(reg.ID) != nil {
				return nil // the join reply arrived after all
			}
			if exists {
				if err := c.requestEviction(ctx, reg); err != nil {
					return err
				}
			}
			// A fabric of the same id may be created here concurrently. Its creation holds Making and waits for this withdrawal, which
			// therefore must not block.
			if !s.Making.TryLock() {
				return nil // the next round tries again
			}
			defer s.Making.Unlock()
			if s.Replicas.ByID(reg.ID) != nil {
				return nil
			}
			if err := s.deleteKept(reg); err != nil {
				return err
			}
			s.EndAbsence(reg.FabricName())
			return s.Registry.Drop(reg.ID, s.IdentityIn(reg))
		})
	}
	return done
}

// deleteKept deletes the local data that was to outlive an abandoned join.
func (s *Service) deleteKept(reg registry.Registration) error {
	switch {
	case !reg.KeepLocal:
		return nil
	case s.Sets != nil:
		return s.Sets.DeleteCopy(reg)
	}
	reg.KeepLocal = false
	return reg.ClearForJoin(s.Registry.DB)
}

// IdentityIn returns this location's replica id in a fabric, which is new for each join. If the join is unconfirmed, it computes the id
// that may have been granted. If none can be derived, it returns the id of the previous membership.
func (s *Service) IdentityIn(reg registry.Registration) clock.Origin {
	if reg.Self != 0 {
		return reg.Self
	}
	idInSystemFabric := s.Replicas.ByID(registry.SystemID).fabric.Status().Self
	previousID := reg.Replaces
	return cmp.Or(listing.Identity(idInSystemFabric, previousID), previousID)
}

// requestEviction ends a membership that this location may have been granted without knowing it.
func (c Comparison) requestEviction(ctx context.Context, reg registry.Registration) error {
	s := c.service
	err := cluster.ErrNoAddress
	// Try the other locations that should hold the fabric, beginning with the one that decides on membership.
	for _, p := range s.Network.Holders(reg) {
		_, err = evictCall.Send(ctx, s.Location, p.Address, cluster.EvictRequest{Fabric: reg.ID, Location: s.Name})
		var answer *mesh.CallError
		if err == nil || errors.As(err, &answer) && answer.Code == cluster.CodeNoMember {
			return nil
		}
	}
	return err
}

// AwaitAdopted waits until no join or withdrawal of a fabric is running.
func (s *Service) AwaitAdopted(ctx context.Context, id string) error {
	for {
		s.mu.Lock()
		busy := s.adopting[id] != nil
		s.mu.Unlock()
		if !busy {
			return nil
		}
		if err := env.Sleep(ctx, s.Env.Clock, local.JoinRetry); err != nil {
			return fmt.Errorf("an earlier fabric of that name is still being joined here: %w", err)
		}
	}
}

const adoptTimeout = 30 * time.Second

// registerAndJoin registers a fabric, unless an earlier attempt has done so, and joins it.
func (s *Service) registerAndJoin(ctx context.Context, l listing.Listing) error {
	reg, registered, err := s.Registry.Fabric(l.ID)
	if err != nil || !s.Sets.MayAdopt(l) { // the fabric may have moved to another set since the directory was read
		return err
	}
	if yielded, err := s.Sets.YieldToHolder(ctx, l); yielded || err != nil {
		return err
	}
	if err := s.Regions.ImportRouter(ctx, l); err != nil {
		return err
	}
	last, err := s.lastIdentity(l.ID, l)
	if err != nil {
		return err
	}
	if !registered {
		// last is the replica id of an earlier membership, if any, which the join ends.
		reg = registry.Registration{ID: l.ID, Tenant: l.Tenant, Name: l.Name, Replaces: last}
	}
	// Remember the locations that created the fabric (its founders). Until the data arrives, comparing them with the directory is the only
	// way to detect that the fabric was dropped and created again under the same id.
	isLive := func(o clock.Origin) bool { return slices.Contains(l.LiveFounders(), o) }
	if reg.Absent && len(reg.Founders) > 0 && !slices.ContainsFunc(reg.Founders, isLive) {
		reg.KeepLocal = false // the local data is that of a dropped fabric
	}
	reg.Founders = l.LiveFounders()
	// A new registration has no number for the fabric's storage keys yet. register assigns one, and saves the record.
	if reg.Number == 0 {
		regs, err := s.Register(nil, reg)
		if err != nil {
			return err
		}
		reg = regs[0]
	}
	if err := s.Opener.Resume(ctx, reg); err != nil { // joins the fabric if necessary, and opens it
		return err
	}
	s.Note(local.Info, "fabric", l.Tenant, "fabric %q came to this location", l.Name)
	return nil
}
