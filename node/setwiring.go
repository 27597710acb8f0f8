package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/stream"
)

// This file and setscope.go give package sets the parts of the Node that it needs.

// openReplicaSet routes the writes of the owner's store through its replica set.
func openReplicaSet(n *Node) error {
	owned, m := n.shared.owned, &n.cfg.Machine
	if owned == nil {
		return nil // the health page of a single machine already reads n.sets
	}
	cfg := sets.Config{Location: n.local, Name: m.setName(), Level: n.level, Timeout: m.Timeout, DrainTimeout: drainTimeout,
		LoadInterval: balanceInterval, ClockOffset: n.cfg.Limits.ClockOffset, DiskReserve: n.cfg.Limits.DiskReserve, InitialSets: m.InitialSets,
		FirstSet: m.FirstSet, Balance: m.Balance, StartAlone: m.StartAlone, Takeover: owned.Takeover, Dev: n.shared.isDev(),
		FS: n.shared.fs, Store: n.db, Machine: owned.Machine, Routes: n.routes,
		OnMoveStep: func(step string) { n.cfg.Fixture.reachMoveStep(n, step) },
		Owner:      setOwner{n}, Scopes: openScopes{n}, Directory: setDirectory{n.regions}, Opener: setOpener{n}, Mover: setMover{n.delegator},
		Members: n.members.ForSets(), Network: setNetwork{n}, Clocks: setClocks{n.guard}, Reporter: setReporter{n}}
	if f := n.cfg.Fixture; f != nil {
		cfg.ImbalanceDelay = f.ImbalanceDelay
	}
	n.setAccounts.divertAudit(n)
	s, err := sets.Open(n.ctx, cfg, n.db.writer)
	if err == nil {
		n.sets, n.members.Sets, n.db.writer = s, s, s.Copies()
	}
	return err
}

// startReplicaSet runs just before other sets can connect.
func startReplicaSet(n *Node) {
	n.sets.Start()
	n.setAccounts.start()
}

// serveSet answers the owner of another set until the connection ends.
func (n *Node) serveSet(conn *rpc.Conn) {
	n.sets.Serve(conn, n.setAdmin(), n.setBackup(), n.setRelay(), n.setRouters(), n.setDeparture(), sets.LocalData{Set: n.sets, Subscriptions: subscriptionImporter{n.web.service}},
		sets.DropListener{Set: n.sets, Caches: dropForgetter{n}}, &n.setAccounts, n.setPurger(), setRegionCalls{n})
}

// resumeAtStart is resume for a store that may be older than those of the other sets.
func (n *Node) resumeAtStart(ctx context.Context, reg registry.Registration) error {
	if n.sets == nil {
		return n.resume(ctx, reg)
	}
	return n.sets.ResumeAtStart(ctx, reg)
}

// openFurtherSet is openPlanet for a set other than the first.
func (n *Node) openFurtherSet(ctx context.Context) error {
	n.members.Founder.HasPeers.Store(true) // only the first set can found a planet
	err := n.sets.OpenFurther(ctx, func(tenant string) { n.tenant = tenant })
	if err == nil {
		n.introducePeers()
		n.go_(n.sets.FollowClocks)
	}
	return err
}

// isDev reports whether all locations and sets run in this process.
func (s *shared) isDev() bool { return s.nodes != nil }

// setOwner implements sets.Owner.
type setOwner struct{ node *Node }

func (o setOwner) Nudge()                         { o.node.nudge() }
func (o setOwner) Fail(err error)                 { o.node.fail(err) }
func (o setOwner) RestartOnError(err error) error { return o.node.delegator.restartOnError(err) }

func (o setOwner) Reopen() {
	o.node.fail(ErrReopen)
	o.node.giveUp(ErrReopen)
}

// setNetwork implements sets.Network. The transport opens after the set.
type setNetwork struct{ node *Node }

func (w setNetwork) CallPooled(ctx context.Context, to mesh.Peer, method string, body []byte) ([]byte, error) {
	return w.node.transport.CallPooled(ctx, to, method, body)
}

func (w setNetwork) AddressOf(m member.Member) string { return w.node.addressOf(m) }
func (w setNetwork) IntroducePeers()                  { w.node.introducePeers() }

func (w setNetwork) AddressOfSet(location, set string) string {
	return w.node.address(registry.EndpointOf(location, set), w.node.regions.endpointAddresses()[mesh.Endpoint(location, set)])
}

func (w setNetwork) ServingPeer(scope registry.FabricName, location member.Member) mesh.Peer {
	d := w.node.regions
	seen, _ := d.system.Load().fabric.Known()
	return d.servingPeer(scope, mesh.Peer{Name: location.Name, Address: d.addressOf(location, seen)})
}

func (w setNetwork) Locations() map[string]string {
	addresses, _ := w.node.elections.Planet()
	return addresses
}

func (w setNetwork) Own(earlier string) (url, mesh, machines string) {
	return w.node.URL(), w.node.cfg.Mesh.Advertise, w.node.shared.owned.meshAddresses(earlier)
}

// setClocks implements sets.Clocks.
type setClocks struct{ guard *guard }

func (c setClocks) WallMs() int64 { return c.guard.trusted.WallMs() }
func (c setClocks) Heard(location string, offsetMs, ageMs int64) {
	c.guard.heard(location, offsetMs, ageMs)
}

// WallOf knows no time if the clock here has moved since the location was heard, or at about that time.
func (c setClocks) WallOf(location string, agoMs int64) (wallMs int64, known bool) {
	g := c.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	g.look()
	offset, known := g.clock.Offset(location)
	mono := g.env.Monotonic().Milliseconds()
	return mono + g.seen + offset, known && (g.moved == 0 || mono-agoMs > g.moved+clockEvery.Milliseconds())
}

func (n *Node) setPurger() sets.Purger {
	p := sets.Purger{Set: n.sets, SetName: n.cfg.Machine.setName(), Location: n.local, Directory: setDirectory{n.regions}, Regions: n.regions,
		Files: n.files, Erasure: n.erasure}
	if f := n.shared.follower; f != nil {
		p.Owner = f.Owner
	}
	return p
}

func (n *Node) setBackup() sets.Backup { return sets.Backup{Set: n.sets, Snapshots: storeBackup{n}} }

// storeBackup implements sets.Snapshots.
type storeBackup struct{ node *Node }

func (b storeBackup) CheckNewFolder(folder string) error { return b.node.checkNewFolder(folder) }
func (b storeBackup) Write(to string) error              { return b.node.backUpStore(to) }

// subscriptionImporter implements sets.Subscriptions.
type subscriptionImporter struct{ service *api.Service }

func (i subscriptionImporter) Import(ctx context.Context, scope registry.Named, source string, t *stream.Transfer) (created bool, err error) {
	return api.ImportSubscription(ctx, i.service, scope.Tenant, scope.Name, source, t)
}

// dropForgetter implements sets.Caches.
type dropForgetter struct{ node *Node }

func (f dropForgetter) ForgetScopes(tenant string, names []string) {
	api.Regions{Service: f.node.web.service, Call: &api.Call{Tenant: tenant}}.Forget(names...)
}

func (f dropForgetter) ForgetTenant(tenant string) {
	f.node.web.service.ForgetTenant(tenant, nil)
	f.node.usage.forget(f.node, tenant)
}
