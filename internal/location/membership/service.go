// Package membership runs the protocols of package cluster at one location: joins, departures, evictions and changes of the anchor. Its
// reconciliation joins and drops fabrics until this location has those that the directory lists.
//
// A location that leaves hands all its commits over first, unless forced. Before the copy of an evicted location is deleted, what only that
// copy may have is saved in a salvage file, and is committed again if the location rejoins. The package opens and closes no fabric itself:
// it asks an Opener or the Copy.
package membership

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

// Config has the settings of a location's membership, and the parts of the location that it uses.
type Config struct {
	*local.Location
	Latitude, Longitude float64
	SetName             string
	InSet               bool  // this machine owns a replica set of several
	DiskReserve         int64 // bytes
	// MinCompareInterval is the least mean time between comparisons with a directory that changes.
	MinCompareInterval time.Duration
	Creation           FounderSettings

	Context     context.Context // ends when the location stops
	Serving     <-chan struct{} // closed when the start is complete
	Making      *waitlock.Mutex // held while a fabric is created or dropped here
	Changed     *atomic.Uint64  // grows when a fabric here changes in what the directory is compared with
	AgreedClock env.Clock
	FS          disk.FS
	Plans       *replication.Plans

	Process  Process
	Replicas Replicas
	Opener   Opener
	Machines Machines
	Network  Network
	Regions  Regions
	Voters   Voters
}

// Service changes which locations have a fabric, and keeps the fabrics of this location in line with the directory.
type Service struct {
	Config
	Sets    *sets.Set // nil in a location of one machine; set when the store is open
	Founder *FounderCheck

	hint     chan struct{}  // something in the directory may have changed
	parting  waitlock.Mutex // held while Leave runs: only then may the location end
	absences sync.Map       // the reason by registry.FabricName; see Absence
	mu       waitlock.Mutex
	adopting map[string]context.CancelFunc // fabrics being joined now; mu guards it
}

// New starts nothing: see Service.Reconcile and FounderCheck.Start.
func New(cfg Config) *Service {
	s := &Service{Config: cfg, hint: make(chan struct{}, 1), adopting: map[string]context.CancelFunc{}}
	s.Founder = newFounderCheck(s, cfg.Creation)
	return s
}

// Nudge makes the next comparison with the directory happen at once.
func (s *Service) Nudge() {
	select {
	case s.hint <- struct{}{}:
	default:
	}
}

// Voters is the location's part in the group that package voters runs.
type Voters interface {
	Named() (member.Voters, error)
	Members(member.Voters) []member.Member
	Follow() error
	Swap(context.Context, cluster.Swap) (cluster.SwapReply, error)
}

// Process is the running location.
type Process interface {
	HasStarted() bool
	// Tenant is that of the planet's root, and Access has its users. Both are known once the location has started.
	Tenant() string
	Access() *access.Access
	// Level is the feature level of the location, and Floor that of the planet.
	Level() uint32
	Floor() uint32
	// AdoptFloor raises Floor, after marking the store.
	AdoptFloor(uint32) error
	// SetTenant records the tenant that the location has learned by joining the planet.
	SetTenant(string) error
	// IsDeposed reports whether another machine has taken the store over.
	IsDeposed() bool
	// RefuseWrites closes a gate in all fabrics for good.
	RefuseWrites(gate, reason string)
	StoreFailed(error)
	// Fail ends the location.
	Fail(error)
}

// Replicas finds the open fabrics and regions.
type Replicas interface {
	// ByID returns nil if the fabric is not open.
	ByID(id string) *Replica
	// Find returns the fabric that a request names, or the error for its client.
	Find(tenant, name string) (*Replica, error)
	// All leaves out the passive copies.
	All() []*Replica
}

// Opener opens fabrics, and makes them known to other locations.
type Opener interface {
	// Resume opens a registered fabric, after joining it if that has not happened yet.
	Resume(context.Context, registry.Registration) error
	OpenReadOnly(registry.Registration) (*fabric.Fabric, error)
	IsOpenOrDropping(id string) bool
	// Announce writes this location into the directory, unless it is there as it is now.
	Announce(context.Context) error
	// Introduce links the open fabrics to their members.
	Introduce()
}

// Machines knows where in the location a fabric runs. Only the owner of its set can change its membership, so a pin recalls a fabric
// from another machine, which opens it again, and keeps it here.
type Machines interface {
	Pin(tenant, name string) (unpin func())
	PinID(id string) (unpin func())
	PinAll() (unpin func())
	// TryPin neither recalls nor waits. It succeeds for nil.
	TryPin(*Replica) (unpin func(), ok bool)
	IsInOtherSet(listing.Listing) bool
	IsSetUp(name string) bool
}

// Network has the links to other locations, and their addresses.
type Network interface {
	sets.Network
	// Peers, Start and StartOf are those of mesh.Transport.
	Peers() []mesh.PeerStatus
	Start() uint64
	StartOf(peer string) uint64
	// AddPeers links to locations that the directory may not have yet.
	AddPeers([]mesh.Peer)
	CloseSurplusLinks()
	// Sources chooses the members from which a new replica copies its data. The anchor is the first.
	Sources(members []mesh.Peer) []mesh.Peer
	ListedAddress(location string) string
	// Others lists the other locations of the planet, and Holders those that should have a fabric, its anchor first.
	Others() []mesh.Peer
	Holders(registry.Registration) []mesh.Peer
	// Targets returns all addresses at which a join can be asked for.
	Targets(registry.Registration) []string
}

// Regions relates regions to their parents.
type Regions interface {
	Of(tenant, parent string) ([]listing.Listing, error)
	// WithParent returns the current listing of a region, and whether its parent lists a location. Both are empty after a drop.
	WithParent(listing.Listing) (_ listing.Listing, inParent func(location string) bool)
	// HasParent reports whether a region's parent is here whole. It is true for other fabrics.
	HasParent(listing.Listing) bool
	// HoldWrites lets the writes to regions that are being left wait. It ignores parents.
	HoldWrites(context.Context, ...call.Ref) (release func())
	// ImportRouter fetches what another set knows of the calls to a region that is about to be joined.
	ImportRouter(context.Context, listing.Listing) error
	SetCatalog() *sets.Catalog
}
