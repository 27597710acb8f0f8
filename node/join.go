package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
)

// openPlanet opens the fabrics that live here. A new location first creates the planet or joins it.
func (n *Node) openPlanet(ctx context.Context) error {
	if n.sets.IsFurther() {
		return n.openFurtherSet(ctx)
	}
	fabrics, err := n.registry.Fabrics()
	if err != nil {
		return err
	}
	fresh := true
	for _, reg := range fabrics {
		fresh = fresh && reg.ID != registry.SystemID
	}
	if fresh && n.cfg.Mesh.Create {
		if err := n.createPlanet(ctx); err != nil {
			return err
		}
		return n.members.Founder.Start()
	}
	if fresh {
		if err := sets.EnsureID(n.local, ""); err != nil {
			return err
		}
		if fabrics, err = n.members.Register(fabrics, registry.Registration{ID: registry.SystemID, Name: registry.SystemID}); err != nil {
			return err
		}
	}
	if err := n.members.SeparateSharedNumbers(fabrics); err != nil {
		return err
	}
	// The system fabric first: the others look at it.
	first := slices.IndexFunc(fabrics, func(r registry.Registration) bool { return r.ID == registry.SystemID })
	fabrics = slices.Concat(fabrics[first:first+1], fabrics[:first], fabrics[first+1:]) // restore.Elections needs the rest in order
	if fabrics[0].Out && n.shared.owned != nil && n.shared.owned.Takeover {
		return ErrEvicted
	}
	fabrics[0].Out = false
	if fabrics[0].Self == 0 && n.shared.rejoining != nil {
		n.shared.rejoining()
	}
	if fabrics[0].Self != 0 {
		if err := mustered(ctx, n); err != nil {
			return err
		}
	}
	for _, reg := range registry.ParentsFirst(fabrics) {
		if reg.ID != registry.SystemID && reg.Self == 0 && !reg.Passive {
			n.members.ResumeAbsence(reg)
			continue // reconciling joins it, and does not hold up the others
		}
		err := n.resumeAtStart(ctx, reg)
		if err == nil && reg.ID == registry.SystemID && reg.Self != 0 {
			err = n.sets.CheckNotReplaced(ctx)
		}
		if err != nil {
			return err
		}
	}
	n.introducePeers()
	if err := n.members.Founder.Start(); err != nil {
		return err
	}
	return n.fabricByID(registry.SystemID).awaitReady(ctx)
}

// resume opens a registered fabric, after joining it when that has not happened yet.
func (n *Node) resume(ctx context.Context, reg registry.Registration) error {
	if n.sets.IsPassive(reg) {
		return n.sets.ResumePassive(reg)
	}
	if reg.Restored {
		return n.elections.Resume(ctx, reg)
	}
	if reg.Self == 0 {
		// What is here, if anything, belongs to an incarnation that has ended.
		if err := n.sets.EndRedoLog(reg.Number); err != nil {
			return err
		}
		if err := reg.ClearForJoin(n.db); err != nil {
			return err
		}
		return n.join(ctx, reg)
	}
	_, err := n.host(reg, reg.Joining, nil)
	return err
}

func (n *Node) createPlanet(ctx context.Context) error {
	if err := n.members.Founder.BeforeCreate(ctx); err != nil {
		return err
	}
	n.members.Founder.Created()
	n.guard.release() // there is nobody whose clock could be heard
	if err := n.wantRootKey(); err != nil {
		return err
	}
	regs, err := n.members.Register(nil, registry.Registration{ID: registry.SystemID, Name: registry.SystemID, Self: clock.OriginOf(0, 1)})
	if err != nil {
		return err
	}
	tenant, _, _, ok := access.SplitKey(n.cfg.RootKey)
	if !ok {
		return fmt.Errorf("%w: root-key: %w", ErrConfiguration, CheckAPIKey(n.cfg.RootKey))
	}
	regs[0].Tenant = tenant
	if err := n.registry.Set(regs[0]); err != nil {
		return err
	}
	if err := n.remember(tenant); err != nil {
		return err
	}
	if err := n.createFabric(ctx, regs[0]); err != nil {
		return err
	}
	if err := n.makeDirectory(ctx, n.fabricByID(registry.SystemID).fabric); err != nil {
		return err
	}
	return n.announce(ctx) // so that who joins knows at once where the first location is
}

// remember writes the planet's tenant down.
func (n *Node) remember(tenant string) error {
	n.tenant = tenant
	return n.registry.UpdateIdentity(func(id *registry.Identity) { id.Tenant = tenant })
}

// createFabric makes a registered fabric with this location as its first member.
func (n *Node) createFabric(ctx context.Context, reg registry.Registration) error {
	_, err := n.host(reg, false, nil, func(h *hosted) error {
		h.creating.Store(reg.ID != registry.SystemID)
		return h.fabric.Create(ctx, n.memberChange(member.Create, reg.Self, reg.ID))
	})
	return err
}

func (n *Node) memberChange(kind member.Kind, origin clock.Origin, id string) member.Change {
	l := n.cfg.Location
	return member.Change{Kind: kind, Origin: origin, Fabric: id, Name: l.Name, Address: n.cfg.Mesh.Advertise, Latitude: l.Latitude, Longitude: l.Longitude}
}

// join asks for the identity of this location in a fabric until it gets one, and opens the fabric.
func (n *Node) join(ctx context.Context, reg registry.Registration) error {
	reply, err := n.members.AskToJoin(ctx, reg)
	if err == nil && reg.ID == registry.SystemID {
		err = mustered(ctx, n)
	}
	if err != nil {
		return err
	}
	return n.joined(reg, reply)
}

// mustered waits for the locations that start with this one, when that is wanted.
func mustered(ctx context.Context, n *Node) error {
	if n.shared.member == nil {
		return nil
	}
	return n.shared.member(ctx)
}

// joined writes down who this location is and opens the fabric, whose data is yet to come.
func (n *Node) joined(reg registry.Registration, reply cluster.JoinReply) error {
	known, err := n.members.Admitted(&reg, reply)
	if err != nil {
		return err
	}
	if _, err = n.host(reg, true, known); err == nil {
		n.members.EndAbsence(reg.FabricName())
	}
	return err
}

// destroy deletes what a fabric number holds in the store.
func (n *Node) destroy(number uint32) error {
	if n.sets != nil {
		return n.sets.Copies().Copy(number).Remove()
	}
	pending, err := fabric.Destroy(n.db, number)
	if err == nil {
		err = pending.Wait()
	}
	return err
}

// addressesToJoin are the addresses to ask: the configured ones, and for a fabric other than the system's the
// locations that have it. This location is not among them: it lets nobody in while it is not in itself.
func (n *Node) addressesToJoin(reg registry.Registration) []string {
	var targets []string
	if reg.ID != registry.SystemID {
		for _, l := range n.directoryOf(reg) {
			targets = append(targets, l.Address)
		}
	}
	for _, p := range append(n.peers(), reg.Peers...) {
		if address := n.address(p.Name, p.Address); address != "" {
			targets = append(targets, address)
		}
	}
	n.mu.Lock()
	for _, address := range n.extra {
		targets = append(targets, address)
	}
	n.mu.Unlock()
	targets = append(targets, n.cfg.Mesh.Join...)
	return slices.DeleteFunc(targets, func(address string) bool { return address == "" || address == n.cfg.Mesh.Advertise })
}

func (n *Node) reincarnate(ctx context.Context, reg registry.Registration) error {
	if err := n.elections.ApplyDeferred(ctx, reg); err != nil {
		return fmt.Errorf("apply the erasures of %s: %w", reg.ID, err)
	}
	reg.Erasures, reg.Backup, reg.Admitted = nil, nil, 0
	f, err := fabric.Open(fabric.Config{Name: reg.Name, Scope: n.regions.scope(newHosted(reg, nil)), DB: n.db, Env: n.env, Options: fabric.Options{Number: reg.Number}})
	if err != nil {
		return err
	}
	fresh, join, err := f.Reincarnate(ctx, n.memberChange(member.Join, 0, ""))
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("a new incarnation in %s: %w", reg.ID, err)
	}
	reg.Self, reg.Join, reg.Restored, reg.Alone = fresh, cluster.Stamp{Time: join.Time, Origin: join.Origin}, false, false
	if err := n.registry.Set(reg); err != nil {
		return err
	}
	_, err = n.host(reg, false, nil)
	return err
}
