package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/backup/s3"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// The methods of api.Planet.

// Fabric finds a fabric of a tenant that lives here.
func (n *Node) Fabric(tenant, name string) (*fabric.Fabric, error) {
	if why := absence(n, registry.FabricName{Tenant: tenant, Name: name}); why != "" {
		return nil, absenceError(why)
	}
	h, err := n.find(tenant, name)
	if err != nil {
		if n.isInOtherSet(n.regions.setCatalog().Listings[registry.FabricName{Tenant: tenant, Name: name}]) {
			err = api.Fail(api.FabricNotFound, "another replica set serves fabric %q", name).WithCause(api.ErrOtherSet)
		} else if n.regions.setCatalog().Lost[registry.FabricName{Tenant: tenant, Name: name}] {
			err = api.AsError(err).WithCause(api.ErrLost)
		}
		return nil, err
	}
	if name != registry.SystemID && h.isOldCopy() {
		return nil, oldCopyError(name)
	}
	if name == registry.SystemID && h.reg.ID != registry.SystemID { // requests wait for it
		select {
		case <-h.ready:
		default:
			return nil, api.Fail(api.FabricNotFound, "fabric %q is still being copied to this location", name)
		}
	}
	return h.fabric, nil
}

// Await waits for what other locations of a fabric have to say.
func (n *Node) Await(ctx context.Context, tenant, name string, w replication.Want) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	return h.runner().Await(ctx, w)
}

func (n *Node) find(tenant, name string) (*hosted, error) {
	h := n.named(registry.FabricName{Tenant: tenant, Name: name})
	if h == nil {
		return nil, api.Fail(api.FabricNotFound, "fabric %q is not at this location", name)
	}
	return h, nil
}

// ListFabrics lists a tenant's fabrics here.
func (n *Node) ListFabrics(tenant string) []api.FabricInfo {
	listings, _ := n.listings() // the open fabrics are listed even if their metadata cannot be read
	listings[registry.SystemID] = n.systemListing(tenant)
	var out []api.FabricInfo
	for _, h := range n.all() {
		if h.reg.Tenant == tenant && h.parent == nil && !n.sets.IsObsolete(h.asScope()) {
			out = append(out, h.info(listings[h.reg.ID]))
		}
	}
	out = n.addFabricsOfOtherSets(out, tenant)
	sort.Slice(out, func(i, j int) bool {
		if (out[i].Name == registry.SystemID) != (out[j].Name == registry.SystemID) {
			return out[i].Name == registry.SystemID
		}
		return out[i].Name < out[j].Name
	})
	return out
}

func (h *hosted) info(l listing.Listing) api.FabricInfo {
	info := api.FabricInfo{Tenant: h.reg.Tenant, Name: h.reg.Name, Metadata: l.Metadata, Everywhere: l.Everywhere || h.reg.Name == registry.SystemID, Edition: h.fabric.Edition()}
	for _, m := range h.fabric.Status().Members.Remaining() {
		info.Locations = append(info.Locations, m.Name)
	}
	sort.Strings(info.Locations)
	info.Regions = h.node.regions.fabricNames(h.reg.FabricName())
	return info
}

// fabricNames returns the names of a fabric's regions, such as shop.eu.
func (d *regionDirectory) fabricNames(parent registry.FabricName) (names []string) {
	regions, _ := d.regionsOf(parent.Tenant, parent.Name) // see ListFabrics
	for _, r := range regions {
		names = append(names, r.Name)
	}
	return names
}

// CreateFabric makes a fabric whose anchor is this location, and lists it so that the others join. Locations that create
// one name before they hear of each other create one fabric: see package listing.
func (n *Node) CreateFabric(ctx context.Context, tenant string, spec api.FabricSpec) error {
	if err := checkFabricName(spec.Name); err != nil && spec.Name != registry.SystemID {
		return err
	}
	here := n.cfg.Location.Name
	l := listing.Listing{Tenant: tenant, Name: spec.Name, Anchor: here, Metadata: spec.Metadata}
	if err := n.members.Placement().Choose(&l, spec.Locations); err != nil {
		return err
	}
	if !l.Locations[here] {
		return api.Fail(api.BadParameter, "fabric %q is created at %s, which must be one of its locations", spec.Name, here)
	}
	return n.placement().create(ctx, l, func(f *fabric.Fabric) error {
		if spec.Edition <= edition.First {
			return nil
		}
		return reserved.Ensure(ctx, f, spec.Edition.Marker())
	}, nil)
}

// placement creates and drops fabrics.
type placement struct {
	node   *Node
	system *hosted // the local replica of the system fabric
}

func (n *Node) placement() placement { return placement{n, n.fabricByID(registry.SystemID)} }

// create opens a new fabric, lets prepare write to it, and lists it.
// amend, unless nil, returns a patch that is committed together with the listing.
func (p placement) create(ctx context.Context, l listing.Listing, prepare func(*fabric.Fabric) error, amend func(self clock.Origin, old listing.Listing) value.Value) error {
	err := p.createHere(ctx, l, prepare, amend)
	if err == nil {
		p.node.sets.PlaceNew(ctx, registry.FabricName{Tenant: l.Tenant, Name: l.Name})
	}
	return err
}

func (p placement) createHere(ctx context.Context, l listing.Listing, prepare func(*fabric.Fabric) error, amend func(clock.Origin, listing.Listing) value.Value) error {
	n, tenant, name := p.node, l.Tenant, l.Name
	key, reader := registry.FabricName{Tenant: tenant, Name: name}, n.regions.reader()
	if old, err := reader.ByName(key); err == nil && n.delegator != nil && old.Lives() {
		return existing(name) // without recalling it
	}
	defer n.delegator.pin(tenant, name)()
	n.making.Lock()
	defer n.making.Unlock()
	old, err := reader.ByName(key)
	if err != nil {
		return err
	}
	if old.Lives() || name == registry.SystemID && tenant == n.fabricByID(registry.SystemID).reg.Tenant {
		return existing(name)
	}
	if err := cmp.Or(n.members.AwaitAdopted(ctx, old.ID), n.sets.AwaitRemoval(ctx, key)); err != nil {
		return err
	}
	if h := n.fabricByID(old.ID); h != nil {
		h.dropNow() // it was dropped elsewhere; this notes the identity that must not be used again
	}
	if old.Key != "" && !l.IsRegion() { // a crash during the drop, or a concurrent assignment, can have left roles and grants
		if err := n.access.ForgetFabric(ctx, tenant, name); err != nil {
			return fmt.Errorf("removing the roles and grants of the dropped fabric %q: %w", name, err)
		}
	}
	old, err = n.unlisted(ctx, old)
	if err != nil {
		return err
	}
	self, writes, err := n.toList(&l, old)
	if err != nil {
		return err
	}
	if writes = append(writes, n.sets.AssignNew(l, old, self)...); amend != nil {
		writes = append(writes, directory.ListingPatch(l.Key, amend(self, old)))
	}
	regs, err := n.members.Register(nil, registry.Registration{ID: l.ID, Tenant: tenant, Name: name, Self: self, Founding: true})
	if err != nil {
		return err
	}
	if err := n.createFabric(ctx, regs[0]); err != nil {
		return err
	}
	h := n.fabricByID(l.ID)
	if err := prepare(h.fabric); err != nil {
		h.dropNow()
		return err
	}
	// The caller's deadline does not end this commit: with its outcome unknown the fabric could be listed and gone.
	if _, err := n.fabricByID(registry.SystemID).fabric.Commit(context.WithoutCancel(ctx), fabric.Transaction{Writes: writes}); err != nil {
		h.dropNow()
		rival, readErr := reader.ByName(key)
		return taken(name, readErr == nil && rival.Lives(), err)
	}
	n.regions.version.Add(1) // the observer may not have run yet, and an unlisted fabric counts as dropped
	h.creating.Store(false)
	if l.IsRegion() { // the shards of a collection share the next poll
		n.changed.Add(1)
	} else {
		n.nudge()
	}
	return nil
}

// taken says what it means that a fabric could not be listed.
func taken(name string, lives bool, err error) error {
	switch code := fabric.CodeOf(err); {
	case code != fabric.KeyExists && code != fabric.RevConflict:
		return err
	case lives:
		return existing(name)
	}
	return api.Fail(api.Overloaded, "fabric %q was not created, because other locations are still dropping the previous one", name)
}

func existing(name string) error { return api.Fail(api.FabricExists, "fabric %q exists already", name) }

const maxFabricName = 64

func checkFabricName(name string) error {
	ok := name != "" && len(name) <= maxFabricName
	for i, r := range name {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		ok = ok && (letter || i > 0 && (r >= '0' && r <= '9' || r == '_' || r == '-'))
	}
	if !ok {
		return api.Fail(api.BadName, "fabric name %q: 1 to %d letters, digits, _ and -, beginning with a letter", name, maxFabricName).
			WithHelp("Choose a name that follows the rule in the message.")
	}
	return nil
}

// DropFabric takes a fabric out of the directory; every location then deletes it. Without a name it does so with all of a tenant.
func (n *Node) DropFabric(ctx context.Context, tenant, name string) error {
	if name == "" {
		return dropAll(ctx, n, tenant)
	}
	defer n.delegator.pin(tenant, name)()
	if l := n.regions.setCatalog().Listings[registry.FabricName{Tenant: tenant, Name: name}]; n.isInOtherSet(l) {
		return n.placement().drop(ctx, l)
	}
	h, err := n.find(tenant, name)
	if err != nil {
		if lost, err := n.members.Placement().DropLost(ctx, tenant, name); lost || err != nil {
			return err
		}
		return err
	}
	if h.reg.ID == registry.SystemID {
		return api.Fail(api.BadParameter, "the system fabric cannot be dropped")
	}
	l, listed, err := n.regions.reader().Find(h.reg)
	if err != nil {
		return err
	}
	if listed {
		return n.placement().drop(ctx, l)
	}
	n.drop(h)
	return nil
}

// dropAll takes all fabrics of a tenant out of the directory, those that live elsewhere as well.
func dropAll(ctx context.Context, n *Node, tenant string) error {
	if tenant == n.fabricByID(registry.SystemID).reg.Tenant {
		return api.Fail(api.BadParameter, "the planet's own tenant cannot be dropped")
	}
	listings, err := n.listings()
	if err != nil {
		return err
	}
	var dropped []listing.Listing
	for _, l := range listings {
		if l.Tenant != tenant {
			continue
		}
		if err := n.members.WriteListing(ctx, l, l.Drop(), true); err != nil {
			return err
		}
		unpin := n.delegator.pinID(l.ID)
		if h := n.fabricByID(l.ID); h != nil {
			n.drop(h)
		}
		unpin()
		dropped = append(dropped, l)
	}
	n.sets.AnnounceDrop(ctx, dropped)
	return nil
}

// SetFabricMetadata replaces a fabric's metadata.
func (n *Node) SetFabricMetadata(ctx context.Context, tenant, name string, metadata value.Value) error {
	return n.writeMetadata(ctx, tenant, name, metadata, false)
}

// PatchFabricMetadata applies a JSON merge patch to a fabric's metadata, in one commit.
func (n *Node) PatchFabricMetadata(ctx context.Context, tenant, name string, patch value.Value) error {
	return n.writeMetadata(ctx, tenant, name, patch, true)
}

func (n *Node) writeMetadata(ctx context.Context, tenant, name string, metadata value.Value, merge bool) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	if h.reg.ID == registry.SystemID {
		return n.setSystemMetadata(ctx, tenant, metadata, merge)
	}
	l, ok, err := n.regions.reader().Find(h.reg)
	if err != nil {
		return err
	}
	if !ok {
		return api.Fail(api.FabricNotFound, "fabric %q was dropped", name)
	}
	return n.members.WriteListing(ctx, l, value.Object().With("metadata", metadata), merge)
}

// Local describes this location.
func (n *Node) Local() api.Location {
	l := n.cfg.Location
	return api.Location{Name: l.Name, URL: n.URL(), City: l.City, Country: l.Country, CountryName: l.Country,
		Latitude: l.Latitude, Longitude: l.Longitude, State: "up", Local: true}
}

// AllLocations lists the planet's locations in the order in which they joined.
func (n *Node) AllLocations() []api.Location {
	return n.locationsOf(n.fabricByID(registry.SystemID))
}

// locationsOf lists a fabric's members.
func (n *Node) locationsOf(h *hosted) []api.Location {
	status := h.fabric.Status()
	if status.Members.IsZero() && h.reg.ID != registry.SystemID {
		l, _, _ := n.regions.reader().Find(h.reg) // reconciliation reports the error
		return listedLocations(n, l)
	}
	places, heard := n.places(), h.heard()
	var out []api.Location
	for _, m := range status.Members.Counted() {
		p := places[m.Name]
		if local := n.inProcess(m.Name); local != nil {
			p = local.place() // the directory may not have it yet
		}
		l := api.Location{Name: m.Name, URL: p.URL, City: p.City, Country: p.Country, CountryName: p.Country, Latitude: m.Latitude,
			Longitude: m.Longitude, Incarnation: m.Incarnation, State: "down", ClockOffsetMilliseconds: float64(n.guard.offset(m.Name))}
		switch {
		case m.State == member.Evicting:
			l.State = "evicting"
		case m.Name == n.cfg.Location.Name:
			l.State, l.Local, l.URL = "up", true, n.URL()
		case heard[m.Name]:
			l.State = "up"
		}
		out = append(out, l)
	}
	return markCopying(n, h.reg.ID, h.endpointAt, places, out)
}

// inProcess finds a location of this process.
func (n *Node) inProcess(name string) *Node {
	if name == n.cfg.Location.Name {
		return n
	}
	if n.shared.node == nil {
		return nil
	}
	return n.shared.node(name)
}

// MeshState is a fabric's replication as this location sees it.
func (n *Node) MeshState(tenant, name string) (api.MeshState, error) {
	h, err := n.find(tenant, name)
	if err != nil {
		return api.MeshState{}, err
	}
	status := h.fabric.Status()
	self, _ := status.Members.ByOrigin(status.Self)
	out := api.MeshState{Location: n.cfg.Location.Name, Incarnation: self.Incarnation, Locations: n.locationsOf(h),
		Anchor: membership.AnchorOf(status.Members), Vector: status.Vector, Stable: status.Stable, Watermark: status.Watermark, Names: map[clock.Origin]string{}}
	l, _, _ := n.regions.reader().Find(h.reg) // the status must stay available on a damaged store
	for name := range l.Locations {
		if _, joined := status.Members.ByName(name); !joined && (!status.Members.IsZero() || name == out.Location) {
			out.Joining = append(out.Joining, name)
		}
	}
	slices.Sort(out.Joining)
	live := map[string]int{}
	for _, m := range status.Members.Members() {
		live[m.Name]++
	}
	for _, m := range status.Members.Members() {
		out.Names[m.Origin] = m.Name
		if live[m.Name] > 1 {
			out.Names[m.Origin] = fmt.Sprintf("%s.%s", m.Name, m.Incarnation)
		}
	}
	out.Links = n.linksOf(h)
	out.Failover = failoverOf(h, l)
	return out, nil
}

// linksOf lists the links between a fabric's members, those that are not up among them: in a process with several
// locations all of them, else those that begin here: what others have not sent yet only they know.
func (n *Node) linksOf(h *hosted) []api.Link {
	self, lags := n.cfg.Location.Name, n.lagsOf(h)
	var names []string
	for _, m := range h.fabric.Status().Members.Counted() {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	var out []api.Link
	few := wantedLinks(n) != nil
	for _, from := range names {
		dialled := peerNames(n.ownerInProcess(h.endpointAt(from)))
		for _, to := range names {
			if from == to || n.shared.nodes == nil && from != self || few && !dialled[h.endpointAt(to)] {
				continue
			}
			l, lag := h.linkBetween(from, to), lags[[2]string{from, to}]
			link := api.Link{From: from, To: to, State: l.State(), OneWayMs: ms(l.OneWay), RTTMs: ms(l.RoundTrip),
				LagEntries: lag.entries, LagBytes: lag.bytes, LagMs: lag.ms}
			if l.OneWay == 0 {
				link.OneWayMs = ms(l.RoundTrip / 2)
			}
			out = append(out, link)
		}
	}
	return out
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// lag is what one location has committed and another has not reported durable.
type lag struct {
	entries, bytes int64
	ms             float64
}

// lagsOf measures the lag of each link that ends or begins at a location of this process.
func (n *Node) lagsOf(h *hosted) map[[2]string]lag {
	out := map[[2]string]lag{}
	for _, oh := range h.allInProcess() {
		status := oh.runner().Status()
		for _, p := range status.Peers {
			entries, bytes := oh.fabric.Behind(p.Applied)
			out[[2]string{oh.node.cfg.Location.Name, p.Name}] = lag{entries: entries, bytes: bytes, ms: oh.age(p.Applied)}
		}
	}
	return out
}

// age is for how many milliseconds an entry has been waiting here that another location, which has reported all up to a
// time, has not.
func (h *hosted) age(applied clock.Time) float64 {
	oldest := h.fabric.OldestAfter(applied)
	if oldest == 0 {
		return 0
	}
	return float64(max(h.node.env.Clock.WallMs()-oldest.Millis(), 1))
}

// Backup writes a consistent copy of the store to a folder or an object store, and verifies it. That may take longer than the deadline of a request.
func (n *Node) Backup(_ context.Context, folder string) error {
	if n.sets.HasOthers() {
		return n.setBackup().Run(n.ctx, folder)
	}
	return n.backUpStore(folder)
}

func (n *Node) checkNewFolder(folder string) error {
	if there, err := disk.Exists(n.shared.fs, folder); err != nil || there {
		return api.Fail(api.BadParameter, "folder %s exists already, or cannot be reached: a backup needs a new one", folder)
	}
	return nil
}

func (n *Node) backUpStore(folder string) error {
	if s3.IsURL(folder) {
		return n.backups.snapshot(n.ctx, folder)
	}
	if err := n.checkNewFolder(folder); err != nil {
		return err
	}
	began := n.guard.trusted.WallMs()
	err := n.db.Backup(n.ctx, folder)
	if err == nil {
		if err := n.registry.SetLastBackup(began); err != nil {
			n.log.Warn("the backup is complete, but the metrics will not show it", "error", err)
		}
	}
	if errors.Is(err, kv.ErrCorrupt) {
		return api.Fail(api.Refused, "the backup was damaged, and is deleted: %v; back up another location, or restore an earlier backup", err).
			WithHelp("Check the disk. Then stop the location: `selvedge verify` with its data folder names the damaged files.")
	}
	return err
}
