package sets

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/value"
)

// Once a location has a second replica set, the directory has a record of each:
//
//	_locations/LOCATION.SET   {name, url, mesh, machines, id, peers, copying, draining, rejoined}
//
// The listing of a scope names its set (listing.Assignment). Without that, it belongs to the first.

// Record is what the directory says of a replica set.
type Record struct {
	URL, Mesh, Machines string // as in the record of a location
	ID                  string // tells the set from an earlier one of its name
	Peers               string // the addresses at which other machines reach its machines, separated by spaces
	Draining            bool   // only an operator writes it
	Copying             string // as in the record of a location; empty for the first set
	Rejoined            string // Set.rejoinedAs when the set last ran
	Level               uint32 // the lowest feature level of its machines; 0 from 0.4.0
}

func (r Record) document(key string) value.Value {
	return value.Object().With("name", value.String(key)).With("url", value.String(r.URL)).With("mesh", value.String(r.Mesh)).
		With("machines", value.String(r.Machines)).With("id", value.String(r.ID)).With("peers", value.String(r.Peers)).With("copying", value.String(r.Copying)).
		With("rejoined", value.String(r.Rejoined)).With("level", value.Int(int64(r.Level)))
}

func RecordOf(doc value.Value) Record {
	text := func(name string) string { v, _ := doc.Get(name); return v.Str() }
	draining, _ := doc.Get("draining")
	return Record{Level: directory.LevelOf(doc), URL: text("url"), Mesh: text("mesh"), Machines: text("machines"), ID: text("id"), Peers: text("peers"),
		Copying: text("copying"), Draining: draining.Bool(), Rejoined: text("rejoined")}
}

// Read returns the replica sets of a location by name. A location that has had only one has none.
func Read(system *fabric.Fabric, location string) (sets map[string]Record, err error) {
	v := system.View()
	defer func() { _ = v.Close() }()
	sets, prefix := map[string]Record{}, mesh.Endpoint(location, "")
	scanErr := v.Each(directory.LocationsCollection, prefix, false, func(d fabric.Document) bool {
		name, isSet := strings.CutPrefix(d.Key, prefix)
		if isSet {
			var doc value.Value
			doc, err = directory.DecodeEntry(d)
			sets[strings.Clone(name)] = RecordOf(doc)
		}
		return isSet && err == nil
	})
	return sets, cmp.Or(scanErr, err)
}

// Catalog is an immutable snapshot of what the directory says of this location's replica sets.
type Catalog struct {
	Location string
	Sets     map[string]Record
	Listings map[registry.FabricName]listing.Listing // of the scopes that exist; nil without sets
	assigned map[registry.FabricName]physical.Listed
	Lost     map[registry.FabricName]bool // the scopes of this location that are assigned to Lost
}

// LastCatalog outlasts the roles of a machine, and the times in which the directory cannot be read.
type LastCatalog struct{ atomic.Pointer[Catalog] }

var noSets Catalog

// Get returns an empty catalog if there is none yet.
func (l *LastCatalog) Get() *Catalog {
	if l == nil {
		return &noSets
	}
	return cmp.Or(l.Load(), &noSets)
}

// NewCatalog takes the result of Read, and the latest listing of each name.
func NewCatalog(location string, sets map[string]Record, latest map[registry.FabricName]listing.Listing) *Catalog {
	c := &Catalog{Location: location, Sets: sets}
	if len(sets) > 0 {
		c.Listings, c.assigned, c.Lost = map[registry.FabricName]listing.Listing{}, map[registry.FabricName]physical.Listed{}, map[registry.FabricName]bool{}
		for name, l := range latest {
			if l.Lives() {
				c.Listings[name], c.assigned[name] = l, c.listedIn(l)
				if c.assigned[name].Set == registry.FirstSet && l.Locations[c.Location] && isLost(l, c.Location) {
					c.Lost[name] = true
				}
			}
		}
	}
	return c
}

// Names returns those of all sets, in order.
func (c *Catalog) Names() []string { return slices.Sorted(maps.Keys(c.Sets)) }

// Listed returns the set that the directory names for a scope. The first set answers for those that do not exist.
func (c *Catalog) Listed(name registry.FabricName) physical.Listed {
	return cmp.Or(c.assigned[name], physical.Listed{Set: registry.FirstSet})
}

// listedIn reads a listing. The scopes of a set that no longer exists return to the first.
func (c *Catalog) listedIn(l listing.Listing) physical.Listed {
	a := l.AssignmentAt(c.Location)
	if _, exists := c.Sets[a.Set]; !exists {
		a.Set = registry.FirstSet
	}
	return physical.Listed{Set: a.Set, Epoch: a.Epoch}
}

// listsRegionIn reports whether the directory assigns a region of a fabric to a set of this location.
func (s *Set) listsRegionIn(parent registry.FabricName, set string) bool {
	regions, _ := s.directory.Regions(parent.Tenant, parent.Name) // the caller asks again
	catalog := s.catalog()
	return slices.ContainsFunc(regions, func(r regional.Info) bool { return r.Member && catalog.Listed(parent.Region(r.Name)).Set == set })
}

// record returns what the directory should say of this set.
func (s *Set) record() (Record, error) {
	var peers []string
	for _, m := range s.cfg.Machine.Members().List() {
		peers = append(peers, m.Address)
	}
	slices.Sort(peers)
	earlier := s.catalog().Sets[s.name]
	if err := EnsureID(s.location, earlier.ID); err != nil {
		return Record{}, err
	}
	id, _, err := s.registry.Identity()
	r := Record{ID: id.SetID, Peers: strings.Join(peers, " "),
		Draining: earlier.Draining, Rejoined: s.rejoinedAs(), Level: s.cfg.Level}
	if r.URL, r.Mesh, r.Machines = s.network.Own(earlier.Machines); s.IsFurther() {
		r.Copying = s.scopes.Copying()
	}
	return r, err
}

// Announce updates the record of this set, if the location has several.
func (s *Set) Announce(ctx context.Context) error {
	if s == nil {
		return nil
	}
	stored, hasSets := s.catalog().Sets[s.name]
	if !hasSets && !s.IsFurther() {
		return nil
	}
	r, err := s.record()
	switch err = cmp.Or(err, s.saveSetNames()); {
	case err != nil || r == stored:
		return err
	case s.IsFurther():
		return s.attach(ctx)
	}
	return s.writeRecords(ctx, map[string]Record{s.name: r})
}

func (s *Set) writeRecords(ctx context.Context, records map[string]Record) error {
	var writes []fabric.Write
	for name, r := range records {
		key := mesh.Endpoint(s.location.Name, name)
		writes = append(writes, fabric.NewWrite(fabric.UpsertPatch, directory.LocationsCollection, key, r.document(key)))
	}
	return s.commitDirectory(ctx, writes...)
}

// listAsServer tells the directory that this set serves a scope, and under which replica id.
func (s *Set) listAsServer(ctx context.Context, h Scope) error {
	catalog := s.catalog()
	l, exists := catalog.Listings[h.Named().FabricName()]
	status := s.copies.Copy(h.Named().Number).Status()
	if !exists || l.ID != h.Named().ID || h.Named().Name == registry.SystemID || catalog.isDropped(h) || !status.Serving || status.IsSuperseded(catalog.listedIn(l)) {
		return nil
	}
	stored := l.AssignmentAt(catalog.Location)
	own := listing.Assignment{Set: s.name, Epoch: max(status.Epoch, stored.Epoch), Self: cmp.Or(h.Registration().Self, stored.Self)}
	if own == stored || stored.Set == "" && own.Epoch == 0 && s.name == registry.FirstSet {
		return nil
	}
	return s.assign(ctx, l, own)
}

// assign fails if the listing has changed since it was read, so that a late write cannot undo a later one.
func (s *Set) assign(ctx context.Context, l listing.Listing, a listing.Assignment) error {
	write := directory.ListingPatch(l.Key, a.Patch(s.location.Name))
	write.IfRev = l.Rev
	_, err := s.directory.System().Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}})
	if fabric.CodeOf(err) == fabric.ReadOnly {
		_, err = runInSet(ctx, s, registry.FirstSet, callAssign, assignRequest{l.Key, l.Rev, a}, s.serveAssign)
	}
	return err
}

// Holds reports whether the directory lists this location for a scope.
func (c *Catalog) Holds(name registry.FabricName) bool {
	return c.Listings[name].Locations[c.Location]
}

func (c *Catalog) hasDropped(name registry.FabricName, id string, founders []clock.Origin) bool {
	l, exists := c.Listings[name]
	isLive := func(o clock.Origin) bool { return l.Founders[o] != "" && !l.Dropped[o] }
	return !exists || l.ID != id || len(founders) > 0 && !slices.ContainsFunc(founders, isLive)
}
