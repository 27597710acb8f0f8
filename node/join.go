package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
)

// Joining a fabric is a call to its anchor, which commits the join entry. Whoever is called and is not the anchor
// says who is. Joining the planet is joining the system fabric.

const (
	codeLocal = "local"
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
		return n.founder.start()
	}
	if fresh {
		if err := sets.EnsureID(n.local, ""); err != nil {
			return err
		}
		if fabrics, err = n.register(fabrics, registry.Registration{ID: registry.SystemID, Name: registry.SystemID}); err != nil {
			return err
		}
	}
	if err := separateSharedNumbers(n, fabrics); err != nil {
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
	if err := n.founder.start(); err != nil {
		return err
	}
	return n.fabricByID(registry.SystemID).awaitReady(ctx)
}

// register gives a fabric a number and a nonce, and writes both down.
func (n *Node) register(fabrics []registry.Registration, reg registry.Registration) ([]registry.Registration, error) {
	var err error
	if reg.Number, err = n.registry.NextNumber(); err != nil {
		return nil, err
	}
	reg.Nonce = fmt.Sprintf("%016x", n.env.Rand.Uint64())
	return append(fabrics, reg), n.registry.Set(reg)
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
	if err := n.founder.beforeCreate(ctx); err != nil {
		return err
	}
	n.founder.createdAt.Store(new(n.env.Clock.Monotonic()))
	n.guard.release() // there is nobody whose clock could be heard
	if err := n.wantRootKey(); err != nil {
		return err
	}
	regs, err := n.register(nil, registry.Registration{ID: registry.SystemID, Name: registry.SystemID, Self: clock.OriginOf(0, 1)})
	if err != nil {
		return err
	}
	tenant, _, _, ok := access.SplitKey(n.cfg.RootKey)
	if !ok {
		return fmt.Errorf("%w: root-key: %w", ErrConfiguration, CheckAPIKey(n.cfg.RootKey))
	}
	n.tenant = tenant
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
	return n.registry.UpdateIdentity(func(id *registry.Identity) { id.Tenant = tenant })
}

// createFabric makes a registered fabric with this location as its first member.
func (n *Node) createFabric(ctx context.Context, reg registry.Registration) error {
	_, err := n.host(reg, false, nil, func(h *hosted) error {
		h.founding.creating.Store(reg.ID != registry.SystemID)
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
	reply, err := n.askToJoin(ctx, reg)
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
	known, err := n.admitted(&reg, reply)
	if err != nil {
		return err
	}
	_, err = n.host(reg, true, known)
	return err
}

// admitted writes down who this location is in a fabric, and returns who else takes part, and is dialled.
func (n *Node) admitted(reg *registry.Registration, reply cluster.JoinReply) (known []string, err error) {
	reg.Self, reg.Join, reg.Tenant, reg.Joining, reg.Peers = reply.Origin, reply.Join, reply.Tenant, true, nil
	reg.Founding, reg.Directory, reg.KeepLocal, reg.Planet = reply.Founding, reply.Directory, false, reply.Restore
	if err := n.registry.Set(*reg); err != nil {
		return nil, err
	}
	if reg.ID == registry.SystemID {
		n.tenant = reply.Tenant
		if err := n.remember(reply.Tenant); err != nil {
			return nil, err
		}
	}
	peers := sourcesOf(n, append([]mesh.Peer{{Name: reply.Anchor, Address: reply.Address}}, reply.Members...))
	for _, p := range peers {
		known = append(known, p.Name)
	}
	n.addPeers(peers)
	return known, nil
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

// askToJoin calls one location after another until the anchor has answered.
func (n *Node) askToJoin(ctx context.Context, reg registry.Registration) (cluster.JoinReply, error) {
	j := n.joinAs(reg)
	_, err := n.local.Run(ctx, j.Next, nil)
	return j.Reply, err
}

// joinAs asks for the identity of this location in a registered fabric.
func (n *Node) joinAs(reg registry.Registration) *cluster.Join {
	j := &cluster.Join{Targets: func() []string { return n.joinTargets(reg) }, Waits: func(through string, err error) {
		n.log.Warn("not joined yet, trying again", "fabric", reg.ID, "through", through, "error", err)
	}}
	j.Request = cluster.JoinRequest{Fabric: reg.ID, Name: n.cfg.Location.Name, Address: n.cfg.Mesh.Advertise, Nonce: reg.Nonce,
		Latitude: n.cfg.Location.Latitude, Longitude: n.cfg.Location.Longitude, Replaces: reg.Replaces, Feature: n.level}
	if reg.ID != registry.SystemID {
		j.Request.Origin = listing.Identity(n.fabricByID(registry.SystemID).fabric.Status().Self, reg.Replaces)
	}
	return j
}

// joinTargets are the addresses to ask: the configured ones, and for a fabric other than the system's the
// locations that have it. This location is not among them: it lets nobody in while it is not in itself.
func (n *Node) joinTargets(reg registry.Registration) []string {
	var targets []string
	if reg.ID != registry.SystemID {
		if n.fabricByID(registry.SystemID).departure.sent.Load() {
			return nil // this location is leaving the planet, and the fabrics _system of tenants list it until it is out
		}
		if !n.sets.MayJoin() {
			return nil
		}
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

// letJoin lets a location join at the anchor, or says who the anchor is.
func (n *Node) letJoin(ctx context.Context, from string, body []byte) ([]byte, error) {
	var request cluster.JoinRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, &mesh.CallError{Code: "malformed", Message: err.Error()}
	}
	if from != request.Name {
		return nil, &mesh.CallError{Code: cluster.CodeRefused, Message: fmt.Sprintf("location %s cannot ask for %s", from, request.Name)}
	}
	if h := n.fabricByID(request.Fabric); h != nil && anchorOf(h.fabric.Status().Members) == n.cfg.Location.Name { // other members only redirect
		defer n.delegator.pinID(request.Fabric)()
	}
	h, err := n.requestedFabric(request.Fabric)
	if err != nil {
		return nil, err
	}
	if h.reg.ID == registry.SystemID && len(h.fabric.Status().Members.Members()) == 1 {
		// A copy from before the end of the first start would lack the root user and its key.
		select {
		case <-n.serving:
		case <-n.ctx.Done():
			return nil, local.NoFabric(registry.SystemID)
		case <-ctx.Done():
			return nil, local.NoFabric(registry.SystemID)
		}
	}
	if n.founder.fenced.Load() {
		return nil, local.NoFabric(request.Fabric) // the caller tries its other addresses
	}
	if err := n.placement().checkJoin(request); err != nil {
		return nil, err
	}
	return h.letIn(ctx, request)
}

// letIn answers a location that asks to join the fabric.
func (h *hosted) letIn(ctx context.Context, request cluster.JoinRequest) ([]byte, error) {
	n := h.node
	h.joins.Lock()
	defer h.joins.Unlock()
	l, lives, err := n.regions.reader().Find(h.reg)
	if err != nil && h.reg.ID != registry.SystemID { // the system fabric needs no listing
		return nil, err
	}
	isRegion := h.reg.Ref().Region != ""
	a := cluster.Admit{Fabric: fabricView{h}, Request: request, Listed: !lives && !isRegion || l.Locations[request.Name], Region: isRegion, Floor: n.floorLevel(),
		Reply: cluster.JoinReply{Tenant: h.reg.Tenant, Founding: h.registered.Load().Founding, Restore: h.registered.Load().Planet}}
	if !a.Listed {
		for _, row := range n.fabricByID(registry.SystemID).fabric.Seen() {
			a.Reply.Directory = append(a.Reply.Directory, cluster.Stamp{Time: row.Time, Origin: row.Origin})
		}
	}
	reply, err := h.run(ctx, a.Next)
	if err != nil || a.Reply.Origin == 0 {
		return reply, h.orGone(err)
	}
	n.addPeers([]mesh.Peer{{Name: request.Name, Address: request.Address}})
	h.mu.Lock()
	h.known[request.Name] = true
	h.mu.Unlock()
	return reply, nil
}
