package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
)

// If no other location has a scope of a replaced set, a passive copy may be the last one: that of a parent, or the source of an unlisted
// handover. The operator's command assigns the scope to lostSet. Its copies then stop following, and once all sets answer, the most
// advanced one continues like a backup.

// lostSet is no valid name of a set. Its assignment keeps the epoch, because a set that is down may have got the scope by a later handover.
const lostSet = "!"

func isLost(l listing.Listing, location string) bool { return l.AssignmentAt(location).Set == lostSet }

// copyRank orders the copies of a lost scope by their epoch, latest commit and offset in the redo log. It is zero for an incomplete one.
type copyRank [3]uint64

// promoteIfBest is the step of a passive copy whose scope is lost.
func (p *passiveCopy) promoteIfBest(ctx context.Context, listedEpoch uint64) error {
	s, status := p.set, p.copy.Status()
	if status.Partial {
		p.rank.Store(new(copyRank))
		return errIdle
	}
	core, err := fabric.OpenCore(s.node.db, fabric.Options{Number: p.reg.Number, Random: s.node.env.Rand.Uint64, Mixed: true})
	if err != nil {
		return err
	}
	own, others := copyRank{status.Epoch, uint64(core.VisibleVector().Newest()), status.Position.Offset}, s.otherNames()
	p.rank.Store(&own)
	traces, errs := callSets[scopeTraces](ctx, s, others, callTraces, p.reg.ID)
	for i, t := range traces {
		if errs[i] != nil || t.Holds || t.Follows || cmp.Or(slices.Compare(t.Rank[:], own[:]), cmp.Compare(s.name, others[i])) > 0 {
			return cmp.Or(errs[i], errIdle)
		}
	}
	// A set with an outdated directory may have been replaced, or have missed the promotion of another copy.
	if catalog := s.node.regions.setCatalog(); !s.mayJoin() || !isLost(catalog.listings[p.reg.name()], catalog.location) {
		return errIdle
	}
	reg := registration{ID: p.reg.ID, Tenant: p.reg.Tenant, Name: p.reg.Name, Number: p.reg.Number, Self: core.Self(), Restored: true, Alone: true, Role: roleServing}
	if err := p.promote(ctx, reg, max(status.Epoch, listedEpoch)+2); err != nil { // later than a handover that no copy has received
		_ = s.node.delegator.restartOnError(err)
		<-ctx.Done()
	}
	return nil
}

// promote takes a new replica id, because the lost set may have committed more. Reconciliation then lists this set.
func (p *passiveCopy) promote(ctx context.Context, reg registration, epoch uint64) error {
	s, n := p.set, p.set.node
	if old := p.open.Swap(nil); old != nil {
		_ = old.retireReplica() // it was only read
	}
	if err := n.registry.set(reg); err != nil {
		return err
	}
	if err := p.copy.Restore(epoch); err != nil {
		return err
	}
	if err := n.reincarnate(context.WithoutCancel(ctx), reg); err != nil {
		return err
	}
	s.passives.CompareAndDelete(reg.name(), p)
	n.log.Warn("a fabric of a replaced set continues from this set's passive copy", "fabric", reg.ID)
	n.note(api.EventWarn, "fabric", reg.Tenant, "%s continues from the copy in set %s, which may lack the last writes of the replaced set", reg.Name, s.name)
	n.nudge()
	return nil
}

// passiveTraces is the part of traces that describes a passive copy.
func (s *replicaSet) passiveTraces(reg registration) (t scopeTraces) {
	if p := s.passive(reg.name()); p != nil {
		rank := p.rank.Load()
		t.Complete, t.Follows, t.Rank = !p.copy.Status().Partial, rank == nil, *cmp.Or(rank, new(copyRank))
	}
	return t
}

// hasCompleteCopy reports whether a set that answers could continue a lost scope.
func (s *replicaSet) hasCompleteCopy(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	own, _ := s.traces(ctx, id)
	traces, _ := callSets[scopeTraces](ctx, s, s.otherNames(), callTraces, id)
	return slices.ContainsFunc(append(traces, own), scopeTraces.hasCopy)
}

func (t scopeTraces) hasCopy() bool { return t.Holds || t.Complete }
