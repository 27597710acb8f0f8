package node

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
)

// regionDirectory tells requests where geo-partitioned data is. Suppose that the fabric "shop" must keep some rows in the EU. They
// go to its region "eu": a separate fabric, named "shop.eu", that only the EU locations (its members) store. "shop" is its parent. A
// request for these rows can arrive anywhere, so a location must either open its own replica or find the nearest member.
//
// The answers come from the system fabric, the metadata database that every location replicates. Two of its collections are called
// the directory. One describes the locations. The other has a record for each fabric (a listing), which names its members.
// regionDirectory caches them as a regionCatalog, which it rebuilds on the first use after a change.
//
// It implements regional.Directory and regional.Admin.
type regionDirectory struct {
	node         *Node
	system       atomic.Pointer[hosted] // the open local replica of the system fabric
	version      atomic.Uint64          // grows with each change of the directory's collections
	cached       atomic.Pointer[regionCatalog]
	rebuildMu    waitlock.Mutex // held while the catalog is rebuilt
	handlers     sync.Map       // method to regional.Handler
	declarations sync.Map       // method to call.Declaration
	addresses    sync.Map       // name of a location to cachedAddress
	claiming     regionLocks    // held by the parent's anchor during a creation
	founding     regionLocks    // held while this location creates the first copy
	joining      regionLocks    // held while the members of a new region get a moment to copy it
	shardDelays  sync.Map       // Ref of a parent to the *fabric.GroupDelay of its shards
	peerSets     sets.Peers
	// absent returns an empty stand-in for a parent that this machine does not have yet.
	absent func() *fabric.Fabric
	// routers choose the members for the calls of all machines. Only those of the leader are used.
	routers *locationroute.Routers
}

// regionCatalog is an immutable snapshot of the regions in the directory.
type regionCatalog struct {
	version  uint64
	seen     clock.Vector                            // commits of the system fabric that the catalog includes
	planet   member.Table                            // all locations of the installation
	latest   map[registry.FabricName]listing.Listing // nil on a planet without replica sets
	byParent map[registry.FabricName][]regional.Info
	dropped  map[registry.FabricName][]string // by parent: the names of its dropped regions, which may be in use again
	regions  map[regional.Ref]*listedRegion
	err      error         // the directory could not be read whole, so regions may be missing
	retryAt  time.Duration // monotonic; when a catalog with an error is read again
}

const catalogRetryInterval = time.Second

// listedRegion is the listing of a region, with that of its parent.
//
// A fabric that is dropped and created again can keep its id, so the id does not tell whether a local replica is of the old fabric
// or the new one. The founders do: they are the replica IDs of the locations that created it. There are several if locations created
// the same name concurrently.
type listedRegion struct {
	listing.Listing
	parent         listing.Listing
	founders       []clock.Origin // without those whose creation was dropped
	parentFounders []clock.Origin
	created        clock.Stamp // the creation in the system fabric, or a later change
	nearest, urls  []string    // names and client URLs of the members, the nearest first
	mayHaveCopy    bool        // this location is a member, or has not finished leaving
}

// parentIn returns the latest listing of a region's parent. The system fabric is not listed, so it gets a synthetic listing without locations.
func (d *regionDirectory) parentIn(latest map[registry.FabricName]listing.Listing, ref regional.Ref) listing.Listing {
	if ref.Fabric == registry.SystemID && ref.Tenant == d.system.Load().reg.Tenant {
		return listing.Listing{ID: registry.SystemID, Tenant: ref.Tenant, Name: registry.SystemID}
	}
	return latest[registry.FabricName{Tenant: ref.Tenant, Name: ref.Fabric}]
}

// inParent reports whether a location is listed as a member of the region's parent.
func (r *listedRegion) inParent(location string) bool {
	return r.parent.Name == registry.SystemID || r.parent.Locations[location]
}

// opened is called for each fabric before requests or services can reach it.
func (d *regionDirectory) opened(h *hosted) {
	if h.parent != nil {
		h.parent.start(h) // h is a region: keep its schema in step with that of its parent
	} else {
		h.fabric.Observers().Add(d.observeRoles)
	}
	if h.reg.ID == registry.SystemID {
		h.fabric.Observers().Add(d.observe) // never removed: the observer is needed as long as the fabric is open
		d.system.Store(h)
	}
}

// observeRoles makes open feeds and connections check their rights after a deploy has switched a role.
func (d *regionDirectory) observeRoles(r *changelog.Record) {
	if access.ChangesDeployedRoles(r) && d.node.started.Load() {
		access.NotifySwitch(d.node.access)
	}
}

// usableCopy returns this machine's copy of a fabric, or nil.
func (d *regionDirectory) usableCopy(tenant, name string) *fabric.Fabric {
	if h := d.node.named(registry.FabricName{Tenant: tenant, Name: name}); h != nil && h.lasts.Err() == nil && !h.isOldCopy() {
		return h.fabric
	}
	return nil
}

// observe invalidates the cached catalog when a commit changes the directory. A nil record means that anything may have changed.
func (d *regionDirectory) observe(r *changelog.Record) {
	if r == nil {
		d.peerSets.Invalidate()
		d.version.Add(1)
		return
	}
	changed := false
	for i := range r.Transactions {
		changes := r.Transactions[i].Changes
		for j := range changes {
			name := changes[j].Name
			if name == directory.LocationsCollection {
				d.peerSets.Invalidate()
			}
			changed = changed || name == directory.FabricsCollection || name == directory.LocationsCollection
		}
	}
	if !changed {
		return
	}
	if d.version.Add(1); d.peerSets.Exist() {
		d.node.nudge() // another set may have made the change, or a scope may have moved
	}
}

// catalog returns the current state of the directory.
func (d *regionDirectory) catalog() *regionCatalog {
	if c := d.cached.Load(); d.isCurrent(c) {
		return c
	}
	d.rebuildMu.Lock()
	defer d.rebuildMu.Unlock()
	if c := d.cached.Load(); d.isCurrent(c) {
		return c
	}
	if !d.hasSystemData() {
		return &regionCatalog{err: directory.ErrNoDirectory}
	}
	c := &regionCatalog{version: d.version.Load(), byParent: map[registry.FabricName][]regional.Info{}, regions: map[regional.Ref]*listedRegion{}}
	c.seen = d.system.Load().fabric.Seen()
	_, c.planet = d.system.Load().fabric.Known()
	latest, err := d.node.latest() // by name: the fabric that exists, or else the last one dropped
	if !d.hasSystemData() {        // a rejoin has emptied the system fabric during the read
		return &regionCatalog{err: directory.ErrNoDirectory}
	}
	d.fillCatalog(c, latest)
	if len(d.endpointAddresses()) > 0 {
		c.latest = latest
	}
	if err != nil {
		d.node.log.Warn("requests for regions fail here until the directory can be read", "error", err)
		c.err, c.retryAt = err, d.node.env.Clock.Monotonic()+catalogRetryInterval
	} else {
		d.updateSetCatalog(latest)
		d.routers.Prune(func(ref regional.Ref) bool { return c.regions[ref] != nil })
	}
	d.cached.Store(c)
	return c
}

// hasSystemData is false while the system fabric is being copied to this location, when its collections read as empty.
func (d *regionDirectory) hasSystemData() bool {
	system := d.node.fabricByID(registry.SystemID)
	return system != nil && system.fabric.Here() && !system.membership.IsRejoining()
}

// clientError returns the catalog's error in a retryable form. It omits the cause, which may name another tenant's fabric.
func (c *regionCatalog) clientError(tenant string) error {
	if directory.ErrorFor(tenant, c.err) == nil {
		return nil
	}
	return api.Fail(api.RegionUnreachable, "this location cannot read its list of regions").
		WithHelp("Repeat the request, or send it to another location. If it keeps failing, see the log of this one.")
}

func (d *regionDirectory) isCurrent(c *regionCatalog) bool {
	if c == nil || c.version != d.version.Load() {
		return false
	}
	if c.err != nil && d.node.env.Clock.Monotonic() >= c.retryAt {
		return false
	}
	_, allLocations := d.system.Load().fabric.Known()
	return allLocations.Same(c.planet)
}

// fillCatalog adds each region that has not been dropped to c, indexed by its own name and by its parent's.
func (d *regionDirectory) fillCatalog(c *regionCatalog, latest map[registry.FabricName]listing.Listing) {
	n := d.node
	places := sync.OnceValue(n.places) // the directory's location records
	c.dropped = map[registry.FabricName][]string{}
	for _, l := range latest {
		ref := registry.RefOf(l.Tenant, l.Name)
		parent := registry.FabricName{Tenant: ref.Tenant, Name: ref.Fabric}
		if ref.Region != "" && (!l.Lives() || l.Recreated()) {
			c.dropped[parent] = append(c.dropped[parent], ref.Region)
		}
		if ref.Region == "" || !l.Lives() {
			continue
		}
		r := &listedRegion{Listing: l, parent: d.parentIn(latest, ref), nearest: d.byDistance(c.planet, l.Locations)}
		r.founders, r.parentFounders = l.LiveFounders(), r.parent.LiveFounders()
		r.created = d.firstStamp(ref, r)
		r.mayHaveCopy = l.Locations[n.cfg.Location.Name] || n.fabricByID(l.ID) != nil
		for _, name := range r.nearest {
			url := places()[name].URL
			if local := n.inProcess(name); local != nil {
				url = local.URL() // the directory may not have it yet
			}
			if url != "" {
				r.urls = append(r.urls, url)
			}
		}
		exposure := l.Exposure() // the policy on what may leave the region
		c.regions[ref] = r
		info := regional.Info{Member: l.Locations[n.cfg.Location.Name], Creations: l.CreationIDs(r.founders),
			Region: region.Region{Name: ref.Region, Locations: slices.Sorted(maps.Keys(l.Locations)), Outside: exposure.Outside, Public: exposure.Public}}
		if len(l.DroppedIn(r.parent)) > 0 {
			info.RecreatedMs = r.created.Time.Millis()
		}
		c.byParent[parent] = append(c.byParent[parent], info)
	}
	for _, parent := range slices.Collect(maps.Keys(c.byParent)) {
		list := c.byParent[parent]
		c.byParent[registry.FabricName{Name: parent.Name}] = list // for List without a tenant
		slices.SortFunc(list, func(a, b regional.Info) int { return cmp.Compare(a.Name, b.Name) })
	}
}

// byDistance sorts locations by their distance from this one, and omits others that are not in the installation. It uses coordinates
// instead of measured latency, so that all machines of this location agree.
func (d *regionDirectory) byDistance(allLocations member.Table, locations map[string]bool) []string {
	here, trips := d.node.cfg.Location, map[string]time.Duration{}
	from := mesh.Place{ID: here.Name, Latitude: here.Latitude, Longitude: here.Longitude}
	for name := range locations {
		if m, joined := allLocations.ByName(name); name == here.Name {
			trips[name] = -1
		} else if joined {
			trips[name] = mesh.RoundTrip(from, mesh.Place{ID: name, Latitude: m.Latitude, Longitude: m.Longitude})
		}
	}
	return slices.SortedFunc(maps.Keys(trips), func(a, b string) int { return cmp.Or(cmp.Compare(trips[a], trips[b]), cmp.Compare(a, b)) })
}

// List implements regional.Directory. If tenant is empty, it picks any tenant whose fabric of that name has regions.
func (d *regionDirectory) List(tenant, parent string) ([]regional.Info, error) {
	c := d.catalog()
	return c.byParent[registry.FabricName{Tenant: tenant, Name: parent}], c.clientError(tenant)
}

// URLs implements regional.Directory.
func (d *regionDirectory) URLs(ref regional.Ref) []string {
	if r := d.catalog().regions[ref]; r != nil {
		return r.urls
	}
	return nil
}

func (d *regionDirectory) find(ref regional.Ref) (*listedRegion, error) {
	c := d.catalog()
	if err := c.clientError(ref.Tenant); err != nil {
		return nil, err
	}
	if r := c.regions[ref]; r != nil {
		return r, nil
	}
	return nil, regional.NotFoundError(ref)
}

// regionsOf returns the listings of a fabric's regions. With an error, some may be missing.
func (d *regionDirectory) regionsOf(tenant, parent string) (regions []*listedRegion, err error) {
	c := d.catalog()
	for _, info := range c.byParent[registry.FabricName{Tenant: tenant, Name: parent}] {
		regions = append(regions, c.regions[regional.Ref{Tenant: tenant, Fabric: parent, Region: info.Name}])
	}
	return regions, directory.ErrorFor(tenant, c.err)
}

// regionJoinTimeout is how long requests wait for a new member's copy. After that they fail at once, so that another member can answer.
const regionJoinTimeout = 3 * time.Second

// errNoCopyYet is the cause of that failure.
var errNoCopyYet = errors.New("the copy is incomplete")

// Open implements regional.Directory.
func (d *regionDirectory) Open(ctx context.Context, ref regional.Ref) (*fabric.Fabric, error) {
	d.AwaitJoins(ctx, ref)
	h, err := d.awaitCopy(ctx, ref)
	if err == nil {
		err = h.parent.copier.Sync(ctx) // the region needs the parent's current schema
	}
	if err != nil {
		return nil, err
	}
	return h.fabric, nil
}

// awaitCopy returns the region once this machine has complete copies of both the region and its parent.
func (d *regionDirectory) awaitCopy(ctx context.Context, ref regional.Ref) (*hosted, error) {
	n, here := d.node, d.node.cfg.Location.Name
	var began time.Duration
	for attempt := 0; ; attempt++ {
		r, err := d.find(ref)
		if err != nil {
			return nil, err
		}
		if !r.Locations[here] {
			return nil, api.Fail(api.OutsideRegion, "location %s is not a member of region %q", here, ref.Region)
		}
		if set := n.routes.OtherSet(machineroute.Fabric{Tenant: r.Tenant, Name: r.Name}); set != "" {
			return nil, api.Fail(api.RegionUnreachable, "set %s serves region %q", set, ref.Region).WithCause(locationroute.ErrMoving)
		}
		if why := cmp.Or(absence(n, registry.FabricName{Tenant: r.Tenant, Name: r.Name}), absence(n, registry.FabricName{Tenant: r.Tenant, Name: ref.Fabric})); why != "" {
			return nil, api.Fail(api.RegionUnreachable, "%s", why).WithCause(errNoCopyYet)
		}
		h := n.fabricByID(r.ID)
		if isUsableCopy(r.founders, h) && !h.mayHaveLeftSet() && isUsableCopy(r.parentFounders, h.parent.resolve()) {
			if h.isOldCopy() || h.parent.resolve().isOldCopy() {
				return nil, api.Fail(api.RegionUnreachable, "region %q does not serve at %s: %s", ref.Region, here, oldCopyText)
			}
			return h, nil
		}
		if h == nil && d.setCatalog().Lost[registry.FabricName{Tenant: r.Tenant, Name: r.Name}] {
			return nil, api.LostError(api.RegionUnreachable, r.Name)
		}
		if attempt == 0 {
			began = n.env.Clock.Monotonic()
		}
		// A location can have several machines: one leads, and the others follow its replicas.
		if f := n.shared.follower; f != nil {
			// A follower opens the region on demand.
			f.fabrics.tryFollow(ctx, machineroute.Fabric{Tenant: r.Tenant, Name: r.Name})
		} else if h == nil && attempt == 0 {
			// The leader wakes the background loop that joins the fabrics listed for this location.
			n.nudge()
		} else if h != nil && h.registered.Load().Joining {
			// The join is running. All requests share one timeout, counted from when the region was opened.
			began = min(began, h.parent.openedAt)
		}
		if n.env.Clock.Monotonic() > began+regionJoinTimeout || env.Sleep(ctx, n.env.Clock, min(time.Duration(attempt)*time.Millisecond, directory.CopyPollInterval)) != nil {
			return nil, api.Fail(api.RegionUnreachable, "region %q is still being copied to location %s", ref.Region, here).WithCause(errNoCopyYet)
		}
	}
}

// isUsableCopy reports whether h, which may be nil, is open, has all its data, and is not left over from a dropped fabric.
func isUsableCopy(founders []clock.Origin, h *hosted) bool {
	isOpen := h != nil && h.lasts.Err() == nil
	isComplete := isOpen && !h.registered.Load().Joining && h.fabric.Here()
	return isComplete && directory.FoundedBy(founders, h.fabric)
}
