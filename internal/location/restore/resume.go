package restore

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// Resume opens a fabric whose data came from a backup, as a new incarnation. Where others have the fabric it
// joins them again and takes their data, keeping its own until one has answered and its local data for good; the only member, one
// that is told to go on alone, or the winner of Elections goes on from the backup under a new identity.
func (e *Elections) Resume(ctx context.Context, reg registry.Registration) error {
	c, err := e.newCandidate(ctx, reg)
	if err != nil {
		return err
	}
	if e.continuesAlone(c) {
		return e.Joiner.Reincarnate(ctx, reg)
	}
	for _, m := range c.core.Members().Counted() {
		if m.Name != e.Name {
			e.Joiner.AddPeer(m)
		}
	}
	reg.Self, reg.Join, reg.Replaces, reg.Joining, reg.Restored = 0, cluster.Stamp{}, c.origin(), true, false
	reg.Nonce, reg.KeepLocal, reg.Erasures, reg.Backup, reg.Admitted = fmt.Sprintf("%016x", e.Env.Rand.Uint64()), true, nil, nil, 0
	e.Log.Info("restored from a backup: joining the others again", "fabric", reg.ID)
	outcome, reply, err := e.joinOrElect(ctx, reg, c)
	switch {
	case err != nil:
		return err
	case c.successor != "":
		if err := e.salvageUnmerged(ctx, c, c.successor); err != nil {
			return err
		}
		return e.discard(c)
	case outcome == election.Continue:
		e.Log.Warn("no location runs the fabric, and this one has its newest backup: continuing from it", "fabric", reg.ID)
		if reg.ID == registry.SystemID {
			e.Joiner.ReleaseClock() // it hears no other clock until it has admitted a location
		}
		c.reg.Founding = false // no concurrent creation is left to wait for
		if err := e.Registry.Set(c.reg); err != nil {
			return err
		}
		return e.Joiner.Reincarnate(ctx, c.reg)
	case outcome == election.Lost: // it stays an unfinished join, which does not hold up the start
		return e.Registry.Set(reg)
	}
	c.reg.Admitted = reply.Origin // a start after an interrupted salvage must replace this membership
	if err := e.Registry.Set(c.reg); err != nil {
		return err
	}
	if err := e.salvageUnmerged(ctx, c, reply.Address); err != nil {
		return err
	}
	if err := e.Registry.Set(reg); err != nil {
		return err
	}
	if err := reg.ClearForJoin(e.Registry.DB); err != nil {
		return err
	}
	return e.Joiner.Joined(reg, reply)
}
