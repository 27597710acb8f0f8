package node

import (
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/lifecycle"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
)

var (
	// ErrLeft ends a location that left the planet in order.
	ErrLeft = lifecycle.ErrLeft
	// ErrEvicted ends a location that was closed out of the planet.
	ErrEvicted = lifecycle.ErrEvicted
)

// SetFabricLocations implements api.Planet.
func (n *Node) SetFabricLocations(ctx context.Context, tenant, name string, locations []string, force bool) error {
	return n.members.RunOrder(ctx, sets.Order{Action: sets.ActionSetLocations, Scope: sets.ScopeID{Tenant: tenant, Name: name}, Locations: locations, Force: force})
}

// SetAnchor implements api.Planet.
func (n *Node) SetAnchor(ctx context.Context, tenant, name, location string, force bool) error {
	return n.members.RunOrder(ctx, sets.Order{Action: sets.ActionSetAnchor, Scope: sets.ScopeID{Tenant: tenant, Name: name}, Locations: []string{location}, Force: force})
}

// Evict implements api.Planet.
func (n *Node) Evict(ctx context.Context, tenant, name, location string) error {
	return n.members.Evict(ctx, tenant, name, location)
}

// Leave implements api.Planet.
func (n *Node) Leave(ctx context.Context, tenant, name string, force bool) error {
	return n.members.Leave(ctx, tenant, name, force)
}

func (n *Node) setDeparture() sets.Departure {
	return sets.Departure{Set: n.sets, Leaver: n.members.ForSets()}
}

// EvictFromPlanet evicts locations from all fabrics, wherever those live. With request.Replace, they stay among the desired
// locations of their fabrics, so that new locations of the same names copy those fabrics. Repeating the call continues an
// interrupted eviction.
func (n *Node) EvictFromPlanet(ctx context.Context, request api.Eviction) ([]api.EvictedFabric, error) {
	return n.members.EvictFromPlanet(ctx, request)
}

func newMembers(n *Node) *membership.Service {
	cfg, s := &n.cfg, &n.shared
	n.voters = newVoters(n)
	return membership.New(membership.Config{Location: n.local, Voters: n.voters, Latitude: cfg.Location.Latitude, Longitude: cfg.Location.Longitude, SetName: cfg.Machine.setName(),
		InSet: s.owned != nil, DiskReserve: cfg.Limits.DiskReserve, MinCompareInterval: s.compares,
		Creation: membership.FounderSettings{Create: cfg.Mesh.Create, CreateUntil: cfg.Mesh.CreateUntil, Marker: cfg.Mesh.Marker, Listen: cfg.Mesh.Listen,
			ClockOffset: cfg.Limits.ClockOffset, InProcess: s.node != nil},
		Context: n.ctx, Serving: n.serving, Making: &n.making, Changed: &n.changed, AgreedClock: n.agreedEnv().Clock, FS: s.fs, Plans: s.plans,
		Process: memberProcess{n}, Replicas: memberReplicas{n}, Opener: memberOpener{n}, Machines: memberMachines{n},
		Network: memberNetwork{setNetwork{n}}, Regions: memberRegions{n.regions}})
}

// nudge has the location compare its fabrics with the directory now.
func (n *Node) nudge() { n.members.Nudge() }

// memberProcess implements membership.Process.
type memberProcess struct{ node *Node }

func (p memberProcess) HasStarted() bool                 { return p.node.started.Load() }
func (p memberProcess) Tenant() string                   { return p.node.tenant }
func (p memberProcess) Access() *access.Access           { return p.node.access }
func (p memberProcess) Level() uint32                    { return p.node.level }
func (p memberProcess) Floor() uint32                    { return p.node.floorLevel() }
func (p memberProcess) AdoptFloor(floor uint32) error    { return p.node.adoptFloor(floor) }
func (p memberProcess) SetTenant(tenant string) error    { return p.node.remember(tenant) }
func (p memberProcess) RefuseWrites(gate, reason string) { p.node.guard.refuse(gate, reason) }
func (p memberProcess) StoreFailed(err error)            { p.node.storeFailed(err) }
func (p memberProcess) Fail(err error)                   { p.node.fail(err) }

func (p memberProcess) IsDeposed() bool {
	owned := p.node.shared.owned
	return owned != nil && owned.Store.Err() != nil
}

// memberReplicas implements membership.Replicas.
type memberReplicas struct{ node *Node }

func (r memberReplicas) ByID(id string) *membership.Replica {
	if h := r.node.fabricByID(id); h != nil {
		return h.membership
	}
	return nil
}

func (r memberReplicas) Find(tenant, name string) (*membership.Replica, error) {
	h, err := r.node.find(tenant, name)
	if err != nil {
		return nil, err
	}
	return h.membership, nil
}

func (r memberReplicas) All() (all []*membership.Replica) {
	for _, h := range r.node.all() {
		all = append(all, h.membership)
	}
	return all
}

// memberOpener implements membership.Opener.
type memberOpener struct{ node *Node }

func (o memberOpener) Announce(ctx context.Context) error { return o.node.announce(ctx) }

func (o memberOpener) Resume(ctx context.Context, reg registry.Registration) error {
	return o.node.resume(ctx, reg)
}

func (o memberOpener) OpenReadOnly(reg registry.Registration) (*fabric.Fabric, error) {
	n := o.node
	return fabric.Open(fabric.Config{Name: reg.Name, Scope: n.regions.scope(newHosted(reg, nil)), DB: n.db, Env: n.env,
		Options: fabric.Options{Number: reg.Number, ReadOnly: true, Compile: local.CompileCheck}})
}

func (o memberOpener) IsOpenOrDropping(id string) bool {
	if o.node.fabricByID(id) != nil { // first, because a drop is noted before it closes the fabric
		return true
	}
	_, dropping := o.node.dropping.Load(id)
	return dropping
}

func (o memberOpener) Introduce() {
	o.node.introducePeers()
	for _, h := range o.node.all() {
		h.introduce()
		h.noteMembers()
	}
}

// memberMachines implements membership.Machines.
type memberMachines struct{ node *Node }

func (m memberMachines) Pin(tenant, name string) func()      { return m.node.delegator.pin(tenant, name) }
func (m memberMachines) PinID(id string) func()              { return m.node.delegator.pinID(id) }
func (m memberMachines) PinAll() func()                      { return m.node.delegator.pinAll() }
func (m memberMachines) IsInOtherSet(l listing.Listing) bool { return m.node.isInOtherSet(l) }
func (m memberMachines) IsSetUp(name string) bool {
	return m.node.shared.owned.Machine.Sets().IsUp(name)
}

func (m memberMachines) TryPin(r *membership.Replica) (unpin func(), ok bool) {
	if r == nil {
		return func() {}, true
	}
	return m.node.delegator.tryPin(r.Copy.(setScope).hosted)
}

// memberNetwork implements membership.Network.
type memberNetwork struct{ setNetwork }

func (m memberNetwork) Peers() []mesh.PeerStatus                      { return m.node.transport.Peers() }
func (m memberNetwork) Start() uint64                                 { return m.node.transport.Start() }
func (m memberNetwork) StartOf(peer string) uint64                    { return m.node.transport.StartOf(peer) }
func (m memberNetwork) AddPeers(peers []mesh.Peer)                    { m.node.addPeers(peers) }
func (m memberNetwork) Sources(members []mesh.Peer) []mesh.Peer       { return sourcesOf(m.node, members) }
func (m memberNetwork) Others() []mesh.Peer                           { return m.node.peers() }
func (m memberNetwork) Holders(reg registry.Registration) []mesh.Peer { return m.node.directoryOf(reg) }
func (m memberNetwork) Targets(reg registry.Registration) []string {
	return m.node.addressesToJoin(reg)
}

func (m memberNetwork) ListedAddress(location string) string {
	return m.node.address(location, m.node.places()[location].Address)
}

func (m memberNetwork) CloseSurplusLinks() {
	if m.node.linkGrace.due(m.node.env.Clock.Monotonic()) {
		m.node.introducePeers()
	}
}

// memberRegions implements membership.Regions.
type memberRegions struct{ directory *regionDirectory }

func (r memberRegions) HasParent(l listing.Listing) bool { return r.directory.hasParent(l) }
func (r memberRegions) SetCatalog() *sets.Catalog        { return r.directory.setCatalog() }

func (r memberRegions) Of(tenant, parent string) (listings []listing.Listing, _ error) {
	regions, err := r.directory.regionsOf(tenant, parent)
	for _, one := range regions {
		listings = append(listings, one.Listing)
	}
	return listings, err
}

func (r memberRegions) WithParent(l listing.Listing) (listing.Listing, func(string) bool) {
	if listed := r.directory.catalog().regions[registry.RefOf(l.Tenant, l.Name)]; listed != nil {
		return listed.Listing, listed.inParent
	}
	return listing.Listing{}, func(string) bool { return false }
}

func (r memberRegions) HoldWrites(ctx context.Context, leaving ...call.Ref) func() {
	return r.directory.holdWrites(ctx, leaving...)
}

func (r memberRegions) ImportRouter(ctx context.Context, l listing.Listing) error {
	return r.directory.node.setRouters().Import(ctx, l)
}
