package sets

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// A passive copy can outlive a replaced set: that of a parent, or the source of an unlisted handover. The operator's command assigns the
// set's scopes to Lost or Orphaned. Their copies then stop following, and once all sets answer, the most advanced one continues like a backup.

// These are no valid names of sets. Their assignments keep the epoch, because a set that is down may have got the scope by a later handover.
const (
	Lost     = "!" // no other location has the scope
	Orphaned = "?" // the location joins it again, and keeps the local data and unreplicated writes of the copy
)

func isLost(l listing.Listing, location string) bool { return l.AssignmentAt(location).Set == Lost }

func IsOrphaned(l listing.Listing, location string) bool {
	return l.Locations[location] && l.AssignmentAt(location).Set == Orphaned
}

func (c *Catalog) awaitsPromotion(name registry.FabricName) bool {
	return isLost(c.Listings[name], c.Location) || IsOrphaned(c.Listings[name], c.Location)
}

// copyRank orders the copies of a lost scope by their epoch, latest commit and offset in the redo log.
type copyRank [3]uint64

// promoteIfBest is the step of a passive copy whose set was replaced.
func (p *passiveCopy) promoteIfBest(ctx context.Context, listedEpoch uint64) error {
	s, status := p.set, p.copy.Status()
	if status.Partial {
		return p.remove()
	}
	core, err := fabric.OpenCore(s.db, fabric.Options{Number: p.reg.Number, Random: s.env.Rand.Uint64, Mixed: true})
	if err != nil {
		return err
	}
	own, others := copyRank{status.Epoch, uint64(core.VisibleVector().Newest()), status.Position.Offset}, s.otherNames()
	p.rank.Store(&own)
	traces, errs := callEach[scopeTraces](ctx, s, others, callTraces, p.reg.ID)
	for i, t := range traces {
		if errs[i] != nil || t.Member || t.Follows || cmp.Or(slices.Compare(t.Rank[:], own[:]), cmp.Compare(s.name, others[i])) > 0 {
			return cmp.Or(errs[i], errIdle)
		}
	}
	// A set with an outdated directory may have been replaced, or have missed the promotion of another copy.
	catalog := s.catalog()
	if !s.MayJoin() || !catalog.awaitsPromotion(p.reg.FabricName()) {
		return errIdle
	}
	reg := registry.Registration{ID: p.reg.ID, Tenant: p.reg.Tenant, Name: p.reg.Name, Number: p.reg.Number, Self: core.Self(), Restored: true, Role: registry.RoleServing}
	l, epoch := catalog.Listings[reg.FabricName()], max(status.Epoch, listedEpoch)+2 // later than a handover that no copy has received
	if reg.Alone = isLost(l, catalog.Location); reg.Alone {
		err = p.promote(ctx, reg, epoch)
	} else {
		err = p.prepareRejoin(reg, l, epoch)
	}
	if err != nil {
		_ = s.owner.RestartOnError(err)
		<-ctx.Done()
	}
	return nil
}

// promote takes a new replica id, because the lost set may have committed more. Reconciliation then lists this set.
func (p *passiveCopy) promote(ctx context.Context, reg registry.Registration, epoch uint64) error {
	s := p.set
	if old := p.open.Swap(nil); old != nil {
		_ = old.Retire() // it was only read
	}
	if err := s.registry.Set(reg); err != nil {
		return err
	}
	if err := p.copy.Restore(epoch); err != nil {
		return err
	}
	if err := s.opener.Reincarnate(context.WithoutCancel(ctx), reg); err != nil {
		return err
	}
	s.passives.CompareAndDelete(reg.FabricName(), p)
	s.log.Warn("a fabric of a replaced or restored set continues from this set's passive copy", "fabric", reg.ID)
	s.location.Note(local.Warn, "fabric", reg.Tenant, "%s continues from the copy in set %s, which may lack the last writes of the replaced or restored set", reg.Name, s.name)
	s.owner.Nudge()
	return nil
}

// prepareRejoin turns the copy into an unfinished join that keeps its local data. Reconciliation then lists this set, and joins.
func (p *passiveCopy) prepareRejoin(reg registry.Registration, l listing.Listing, epoch uint64) error {
	s := p.set
	last, err := s.lastIdentity(reg.ID, l)
	if err == nil && p.open.Load() == nil {
		err = p.openFabric()
	}
	if err != nil {
		return err
	}
	h := p.open.Load()
	h.SaveUnsent(h.Fabric().Status().Stable.At(reg.Self))
	p.closeFabric()
	if err := s.registry.Set(reg); err != nil { // a start after the next step joins as from a backup
		return err
	}
	if err := p.copy.Restore(epoch); err != nil {
		return err
	}
	reg.Self, reg.Replaces, reg.Nonce = 0, laterIdentity(s.systemSelf(), reg.Self, last), fmt.Sprintf("%016x", s.env.Rand.Uint64())
	reg.Restored, reg.Joining, reg.KeepLocal, reg.Founders = false, true, true, l.LiveFounders()
	if err := s.registry.Set(reg); err != nil {
		return err
	}
	s.passives.CompareAndDelete(reg.FabricName(), p)
	s.scopes.Changed() // followers stop reading their replicas
	s.location.Note(local.Warn, "fabric", reg.Tenant, "%s keeps the local data of the copy in set %s, which may lack the last writes of the replaced set", reg.Name, s.name)
	s.owner.Nudge()
	return nil
}

// placeOrphan runs on the first set. If no set has a copy that could list itself, it lets assignJoin choose one.
func (s *Set) placeOrphan(ctx context.Context, l listing.Listing, traces []scopeTraces) error {
	if slices.ContainsFunc(traces, func(t scopeTraces) bool { return t.Member || t.Complete || t.Follows }) {
		return nil
	}
	a := l.AssignmentAt(s.location.Name)
	a.Set, a.Epoch = Unassigned, a.Epoch+2
	return s.assign(ctx, l, a)
}

// passiveTraces is the part of traces that describes a passive copy.
func (s *Set) passiveTraces(reg registry.Registration) (t scopeTraces) {
	if p := s.passive(reg.FabricName()); p != nil {
		rank := p.rank.Load()
		t.Complete, t.Follows, t.Rank = !p.copy.Status().Partial, rank == nil, *cmp.Or(rank, new(copyRank))
	}
	return t
}

func (t scopeTraces) hasCopy() bool { return t.Holds || t.Complete }
