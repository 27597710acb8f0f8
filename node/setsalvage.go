package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
)

// After a restore or a replacement, a set can have to give up a copy with writes that the serving one lacks. It salvages them first.

// salvageReplaced is the whole start of a set that knows of its replacement. It always fails.
func (s *replicaSet) salvageReplaced(id registry.Identity) error {
	if s == nil {
		return errSetReplaced
	}
	n := s.node
	if !id.Salvaged {
		regs, err := n.registry.Fabrics()
		for _, reg := range regs {
			if reg.Self != 0 && !reg.Joining && !reg.Restored && !s.isPassive(reg) {
				err = errors.Join(err, s.salvageClosed(reg))
			}
		}
		if err == nil {
			err = n.registry.UpdateIdentity(func(id *registry.Identity) { id.Salvaged = true })
		}
		if err != nil {
			return fmt.Errorf("%w; keep the data folder, and start it again to salvage its last writes: %w", errSetReplaced, err)
		}
	}
	return fmt.Errorf("%w; first read the salvage files in the data folders of its machines, which have what only this set had", errSetReplaced)
}

func (s *replicaSet) salvageClosed(reg registry.Registration) error {
	n, h := s.node, newHosted(reg, nil)
	f, err := fabric.Open(fabric.Config{Name: reg.Name, Scope: n.regions.scope(h), DB: n.db, Env: n.env,
		Options: fabric.Options{Number: reg.Number, ReadOnly: true, Compile: local.CompileCheck}})
	if err != nil {
		return err
	}
	core := f.Core()
	_, err = n.writeSalvage(h.reg, f, salvage.Extent{After: core.Stable().At(core.Self()), Whole: len(core.Members().Counted()) == 1})
	return errors.Join(err, f.Close())
}

// salvageIfAhead precedes the replacement of a copy that has diverged. One that has only fallen behind has nothing to save.
func (p *passiveCopy) salvageIfAhead(ctx context.Context) error {
	h := p.open.Load()
	if h == nil {
		return nil
	}
	state, err := callSet[scopeState](ctx, p.set, p.servingSet(), callCopyState, scopeIDOf(p.reg.Named()))
	if err != nil {
		return err
	}
	own, source, vector := h.fabric.Status(), state.Fabric, h.fabric.Core().VisibleVector()
	isCovered := source.Vector.Dominates(vector)
	if isCovered && source.Self == own.Self { // a new replica id may have begun without the local collections
		return nil
	}
	// The log may no longer have the entries that all members had.
	needsMoreThanLog := len(own.Members.Counted()) == 1 || !source.Vector.Dominates(own.Stable)
	return p.salvage(h, salvage.Extent{After: source.Vector.At(own.Self), Whole: !isCovered && needsMoreThanLog})
}

// salvageIfUnlisted precedes the removal of a copy that the directory lacks. If nobody has dropped the scope, it may be the last one.
func (p *passiveCopy) salvageIfUnlisted() error {
	h := p.open.Load()
	if h == nil {
		return nil
	}
	if dropped, err := h.wasDropped(); dropped || err != nil {
		return err
	}
	return p.salvage(h, salvage.Extent{Whole: true})
}

func (p *passiveCopy) salvage(h *hosted, extent salvage.Extent) error {
	name, err := p.set.node.writeSalvage(h.reg, h.fabric, extent)
	h.reportSalvage(name)
	return err
}

// awaitSalvage reports a failed salvage, and delays the next attempt.
func (p *passiveCopy) awaitSalvage(ctx context.Context, failure error) error {
	n := p.set.node
	n.log.Warn("a passive copy stays until what only it may have is salvaged", "fabric", p.reg.ID, "error", failure)
	p.caughtUp.Store(false)
	return errors.Join(failure, env.Sleep(ctx, n.env.Clock, time.Second))
}
