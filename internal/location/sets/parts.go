package sets

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Config has the settings of a set, and the parts of the location that it uses.
type Config struct {
	Location       *local.Location
	Name           string
	Level          uint32        // of features, which all machines of the set have
	Timeout        time.Duration // machine.timeout
	DrainTimeout   time.Duration // how long a move waits for running requests
	LoadInterval   time.Duration // between two measurements of the load
	ImbalanceDelay time.Duration // how long sets must differ before a scope moves; zero for the default
	ClockOffset    time.Duration // that two clocks may have
	DiskReserve    int64         // bytes
	InitialSets    int64
	FirstSet       []string // the addresses of its machines
	Balance        bool
	StartAlone     bool
	Takeover       bool // another machine of the set was its owner until now
	Dev            bool // all sets share this process and its disk

	FS      disk.FS
	Store   Store
	Machine *machine.Machine
	Routes  *machineroute.Table
	// OnMoveStep is called at each step of a move.
	OnMoveStep func(step string)

	Owner     Owner
	Scopes    Scopes
	Directory Directory
	Opener    Opener
	Mover     Mover
	Members   Members
	Network   Network
	Clocks    Clocks
	Reporter  Reporter
}

// Store is the set's store. Its writes pass through Set.Copies.
type Store interface {
	kv.DB
	Size(lower, upper []byte) (int64, error)
	Encryption() (inUse bool, _ int64)
}

// Owner is the process that runs the set.
type Owner interface {
	// Nudge wakes the loop that compares the open scopes with the directory.
	Nudge()
	// Fail stops the owner, for good unless the error is lifecycle.ErrReopen.
	Fail(error)
	// Reopen restarts the owner, even during its start.
	Reopen()
	// RestartOnError restarts the owner after an error that has left a scope closed. It returns the error.
	RestartOnError(error) error
}

// Scopes finds the open fabrics, regions and shards. A result is nil if the scope is not open.
type Scopes interface {
	ByID(id string) Scope
	ByName(registry.FabricName) Scope
	// All leaves out the passive copies.
	All() []Scope
	// Copying returns Record.Copying.
	Copying() string
	// Changed makes the set's other machines look their scopes up again.
	Changed()
}

// Scope is an open fabric, region or shard.
type Scope interface {
	local.Copy
	Replication() Replication
	FeatureLevel() uint32
	IsPassive() bool
	// RunsHere is false if another machine or set takes its writes.
	RunsHere() bool
	// IsCreating reports whether this location has yet to list a scope that it creates.
	IsCreating() bool
}

// Replication is that of one scope with other locations.
type Replication interface {
	Status() replication.Status
	Await(context.Context, replication.Want) error
	Durable()
}

// Directory reads this set's copy of the system fabric.
type Directory interface {
	// Catalog returns the current state, or the last one that could be read.
	Catalog() *Catalog
	// Invalidate makes the next Catalog read the directory again.
	Invalidate()
	System() *fabric.Fabric
	// HasData is false while the system fabric is being copied to this location.
	HasData() bool
	// Tenant is that of the planet's root.
	Tenant() string
	Floor() uint32
	Regions(tenant, parent string) ([]regional.Info, error)
	// HasParent reports whether this set has a complete copy of a region's parent.
	HasParent(listing.Listing) bool
}

// Opener opens the copies in the store.
type Opener interface {
	// Resume opens a scope as a location of one set would.
	Resume(context.Context, registry.Registration) error
	ResumeRestored(context.Context, registry.Registration) error
	// Reincarnate opens a scope under a new replica id, without other locations.
	Reincarnate(context.Context, registry.Registration) error
	// Serve opens a scope that has arrived. It calls first before requests can find the scope. lasts ends when the scope is closed.
	Serve(reg registry.Registration, memory *Memory, first func(Scope)) (_ Scope, lasts context.Context, _ error)
	// Follow opens a passive copy for reads.
	Follow(registry.Registration, fabric.Config, Source) (Replica, error)
	// Forget deletes the files and the key of a removed copy, in the background.
	Forget(registry.Named)
}

// Source is the serving copy, as its Replica sees it.
type Source interface {
	ServingSet() string
	Await(context.Context, replication.Want) error
}

// Replica is a passive copy that is open for reads.
type Replica interface {
	Scope
	// Lasts ends when the replica is closed.
	Lasts() context.Context
	// SetStatus stores what the source has said of the replication.
	SetStatus(*replication.Status)
	HasStatus() bool
	Salvage(salvage.Extent) error
	// SaveUnsent stores the commits after a time, so that they are committed again after a join.
	SaveUnsent(after clock.Time)
	KeepErasures() error
	// SetPlanetRestore sets registry.Registration.Planet, in memory.
	SetPlanetRestore(*cluster.PlanetRestore)
	// Retire closes a replica that a move is about to replace. Requests find it until then.
	Retire() error
	Close() error
}

// Mover takes scopes from the machines of the set.
type Mover interface {
	// Suspend holds the requests of a scope, closes it and calls then. It fails with a MoveRefusedError or machineroute.ErrBusy if the scope must stay for now.
	Suspend(ctx context.Context, scope registry.Named, force bool, then func(Suspended) error) error
	// Pin keeps a scope on the owner.
	Pin(id string) (unpin func())
	// Hold keeps a scope in the set.
	Hold(machineroute.Fabric) (release func())
}

// Suspended is a closed scope whose requests wait.
type Suspended interface {
	Scope
	MarkPassive()
	TakeMemory() *Memory
	// Reopen lets the requests run here.
	Reopen(*Memory) error
	Close() error
	// Release sends the requests to the set that serves the scope now.
	Release()
}

// MoveRefusedError says why a fabric cannot leave its machine or set now.
type MoveRefusedError string

func (e MoveRefusedError) Error() string { return string(e) }

// Members is the location's membership of the scopes in this set.
type Members interface {
	Execute(context.Context, Order) error
	// Describe answers a survey for the scopes that it returns, which are those that this set serves.
	Describe(SurveyRequest) (eviction.Report, []Scope)
	// EvictedAmong returns the ids of the scopes from which the given incarnations were evicted.
	EvictedAmong(origins map[string]clock.Origin) []string
	// EvictSet evicts the location from the scopes of a former set, and returns the writes that take them from it.
	EvictSet(ctx context.Context, catalog *Catalog, set string) ([]fabric.Write, error)
	// IdentityIn returns the replica id that the location has, or may have been granted.
	IdentityIn(registry.Registration) clock.Origin
	// LockJoins keeps joins from opening a scope. cancel is nil unless that of the id is running.
	LockJoins(id string) (cancel, unlock func())
	// SalvageAndDrop takes a served scope away from this set.
	SalvageAndDrop(ctx context.Context, id string)
	// SalvageClosed saves what only this set may have of a scope that is not open.
	SalvageClosed(registry.Registration) error
}

// Network is the mesh between locations.
type Network interface {
	CallPooled(ctx context.Context, to mesh.Peer, method string, body []byte) ([]byte, error)
	AddressOf(member.Member) string
	AddressOfSet(location, set string) string
	// ServingPeer returns the set that serves a scope at another location.
	ServingPeer(scope registry.FabricName, location member.Member) mesh.Peer
	// Locations returns their addresses by name, with those that have not rejoined since a restore of the planet.
	Locations() map[string]string
	// IntroducePeers links to the locations that the open scopes need.
	IntroducePeers()
	// Own returns the addresses of this set, as a Record has them. earlier is the last Record.Machines.
	Own(earlier string) (url, mesh, machines string)
}

// Clocks compares this machine's clock with those of other locations.
type Clocks interface {
	WallMs() int64
	// WallOf returns the time at a location that was last heard some milliseconds ago.
	WallOf(location string, agoMs int64) (wallMs int64, known bool)
	Heard(location string, offsetMs, ageMs int64)
}

// Reporter describes this set to operators.
type Reporter interface {
	// Describe returns the owner's part of a report: the machines, their load and their health. With refresh it polls them first.
	Describe(ctx context.Context, refresh bool) *Report
	History(span string) (api.History, error)
	// Events returns those after a number, without the relayed ones.
	Events(after uint64) []api.Event
	// Relay adds the events in the report of another set, each once.
	Relay(*Report)
	// Relayed says up to where it has the events of a set.
	Relayed(set string) EventCursors
}
