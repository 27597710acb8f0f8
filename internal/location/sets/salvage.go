package sets

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
)

// After a restore or a replacement, a set can have to give up a copy with writes that the serving one lacks. It salvages them first.

// salvageReplaced is the whole start of a set that knows of its replacement. It always fails.
func (s *Set) salvageReplaced(id registry.Identity) error {
	if s == nil {
		return ErrReplaced
	}
	if !id.Salvaged {
		regs, err := s.registry.Fabrics()
		for _, reg := range regs {
			if reg.Self != 0 && !reg.Joining && !reg.Restored && !s.IsPassive(reg) {
				err = errors.Join(err, s.members.SalvageClosed(reg))
			}
		}
		if err == nil {
			err = s.registry.UpdateIdentity(func(id *registry.Identity) { id.Salvaged = true })
		}
		if err != nil {
			return fmt.Errorf("%w; keep the data folder, and start it again to salvage its last writes: %w", ErrReplaced, err)
		}
	}
	return fmt.Errorf("%w; first read the salvage files in the data folders of its machines, which have what only this set had", ErrReplaced)
}

// salvageIfAhead precedes the replacement of a copy that has diverged. One that has only fallen behind has nothing to save.
func (p *passiveCopy) salvageIfAhead(ctx context.Context) error {
	h := p.open.Load()
	if h == nil {
		return nil
	}
	state, err := Call[scopeState](ctx, p.set, p.ServingSet(), callCopyState, scopeIDOf(p.reg.Named()))
	if err != nil {
		return err
	}
	own, source, vector := h.Fabric().Status(), state.Fabric, h.Fabric().Core().VisibleVector()
	isCovered := source.Vector.Dominates(vector)
	if isCovered && source.Self == own.Self { // a new replica id may have begun without the local collections
		return nil
	}
	// The log may no longer have the entries that all members had.
	needsMoreThanLog := len(own.Members.Counted()) == 1 || !source.Vector.Dominates(own.Stable)
	return h.Salvage(salvage.Extent{After: source.Vector.At(own.Self), Whole: !isCovered && needsMoreThanLog})
}

// salvageIfUnlisted precedes the removal of a copy that the directory lacks. If nobody has dropped the scope, it may be the last one.
func (p *passiveCopy) salvageIfUnlisted() error {
	h := p.open.Load()
	if h == nil {
		return nil
	}
	if dropped, err := p.set.location.Directory().WasDropped(h.Named(), h.Fabric().Status().Members); dropped || err != nil {
		return err
	}
	return h.Salvage(salvage.Extent{Whole: true})
}

// awaitSalvage reports a failed salvage, and delays the next attempt.
func (p *passiveCopy) awaitSalvage(ctx context.Context, failure error) error {
	s := p.set
	s.log.Warn("a passive copy stays until what only it may have is salvaged", "fabric", p.reg.ID, "error", failure)
	p.caughtUp.Store(false)
	return errors.Join(failure, env.Sleep(ctx, s.env.Clock, time.Second))
}
