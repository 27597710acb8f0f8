package node

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// place is an entry of the directory of locations.
type place struct {
	Name, City, Country string
	Latitude, Longitude float64
	URL, Address        string
	Copying             string // see copiesUnderWay
	Machines            string // see ownership.meshAddresses
}

func (p place) document() value.Value {
	doc := value.Object(
		value.Member{Name: "name", Value: value.String(p.Name)},
		value.Member{Name: "city", Value: value.String(p.City)},
		value.Member{Name: "country", Value: value.String(p.Country)},
		value.Member{Name: "latitude", Value: value.Float(p.Latitude)},
		value.Member{Name: "longitude", Value: value.Float(p.Longitude)},
		value.Member{Name: "url", Value: value.String(p.URL)},
		value.Member{Name: "mesh", Value: value.String(p.Address)},
	)
	if p.Machines != "" {
		doc = doc.With("machines", value.String(p.Machines))
	}
	if p.Copying != "" {
		return doc.With("copying", value.String(p.Copying))
	}
	return doc
}

func placeOf(doc value.Value) place {
	text := func(name string) string { v, _ := doc.Get(name); return v.Str() }
	number := func(name string) float64 { v, _ := doc.Get(name); return v.Float64() }
	return place{Name: text("name"), City: text("city"), Country: text("country"), Latitude: number("latitude"),
		Longitude: number("longitude"), URL: text("url"), Address: text("mesh"), Copying: text("copying"), Machines: text("machines")}
}

// makeDirectory creates the directory's collections.
func (n *Node) makeDirectory(ctx context.Context, system *fabric.Fabric) error {
	for _, name := range []string{directory.LocationsCollection, directory.FabricsCollection} {
		if err := reserved.Ensure(ctx, system, name); err != nil {
			return fmt.Errorf("making the directory: %w", err)
		}
	}
	return nil
}

// place is what the directory should say of this location.
func (n *Node) place() place {
	l := n.cfg.Location
	return place{Name: l.Name, City: l.City, Country: l.Country, Latitude: l.Latitude, Longitude: l.Longitude, URL: n.URL(), Address: n.cfg.Mesh.Advertise}
}

// announce writes this location into the directory when what stands there is not so any more.
func (n *Node) announce(ctx context.Context) error {
	if err := sets.RetirePredecessor(ctx, n.local, n.cfg.Machine.setName()); err != nil {
		return err
	}
	if err := n.sets.Announce(ctx); err != nil || n.sets.IsFurther() {
		return err
	}
	system := n.fabricByID(registry.SystemID).fabric
	l, p := n.cfg.Location, n.place()
	p.Copying, p.Machines = copiesUnderWay(n), n.shared.owned.meshAddresses("")
	if d, found, err := system.Get(ctx, directory.LocationsCollection, l.Name); err != nil {
		return err
	} else if found {
		v, err := d.Value()
		if p.Machines = n.shared.owned.meshAddresses(placeOf(v).Machines); err == nil && placeOf(v) == p {
			return nil
		}
	}
	_, err := system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, l.Name, p.document())}})
	return err
}

func (n *Node) places() map[string]place {
	out := map[string]place{}
	_ = n.regions.reader().Each(directory.LocationsCollection, func(_ fabric.Document, doc value.Value) { // an unreadable location counts as not yet announced
		p := placeOf(doc)
		out[p.Name] = p
	})
	return out
}

// unlisted takes the locations off the listing of a dropped fabric, which is to be that of the next one. Only what changes
// is written: a location that left the last one, which is not known here yet, would else be off the list of the next.
func (n *Node) unlisted(ctx context.Context, old listing.Listing) (listing.Listing, error) {
	if len(old.Locations) == 0 {
		return old, nil
	}
	var gone []value.Member
	for location := range old.Locations {
		gone = append(gone, value.Member{Name: location, Value: value.Null()})
	}
	write := fabric.NewWrite(fabric.Update, directory.FabricsCollection, old.Key, value.Object(value.Member{Name: "locations", Value: value.Object(gone...)}))
	write.KeepNull, write.IfRev = false, old.Rev
	_, err := n.fabricByID(registry.SystemID).fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}})
	last, readErr := n.regions.reader().ByName(registry.FabricName{Tenant: old.Tenant, Name: old.Name})
	if err != nil {
		return old, taken(old.Name, last.Lives(), err)
	}
	if readErr != nil {
		return old, readErr
	}
	if last.Lives() {
		return old, existing(old.Name)
	}
	last.Stamp = old.Stamp // of the drop
	return last, nil
}

// toList completes the listing of a fabric that is created here, and gives this location's identity in it and the writes
// that list it. old is the last fabric of that name, which was dropped, if there was one.
//
// Another location may not have heard of the drop, or be creating the fabric at this moment, too. So the fabric has the
// listing and the id of the old one, as long as this location has an identity left in it.
func (n *Node) toList(l *listing.Listing, old listing.Listing) (self clock.Origin, writes []fabric.Write, err error) {
	status := n.fabricByID(registry.SystemID).fabric.Status()
	if old.Generation() > 0 {
		last, err := n.members.LastIdentityOfDropped(old)
		if err != nil {
			return 0, nil, err
		}
		if self = listing.Identity(status.Self, last); self != 0 {
			l.Key, l.ID, l.Founders = old.Key, old.Key, map[clock.Origin]string{self: n.cfg.Location.Name}
			return self, relist(*l, old, status.Stable.Covers(old.Stamp)), nil
		}
	}
	self = status.Self
	l.ID = listing.Key(l.Tenant, l.Name, old.Generation()+1)
	l.Key, l.Founders = l.ID, map[clock.Origin]string{self: n.cfg.Location.Name}
	writes = []fabric.Write{fabric.NewWrite(fabric.Insert, directory.FabricsCollection, l.Key, l.Document())}
	if old.Key != "" {
		remove := fabric.NewWrite(fabric.Remove, directory.FabricsCollection, old.Key, value.Null())
		remove.IfRev = old.Rev
		writes = append(writes, remove)
	}
	return self, writes, nil
}

// relist gives the writes that add a founder to a listing whose other founders have all dropped the fabric. When all
// locations know that, nobody needs to hear of those any more.
func relist(l, old listing.Listing, known bool) []fabric.Write {
	var locations, founders []value.Member
	for name := range old.Locations {
		if !l.Locations[name] {
			locations = append(locations, value.Member{Name: name, Value: value.Null()})
		}
	}
	for o := range old.Founders {
		if known {
			founders = append(founders, value.Member{Name: o.String(), Value: value.Null()})
		}
	}
	gone := value.Object(value.Member{Name: "locations", Value: value.Object(locations...)}, value.Member{Name: "founders", Value: value.Object(founders...)})
	gone = gone.With("failoverMs", value.Null())
	add := fabric.NewWrite(fabric.Update, directory.FabricsCollection, l.Key, old.ResetEverywhere(value.MergePatch(l.Document(), gone, true, true), l.Everywhere))
	add.KeepNull, add.IfRev = false, old.Rev
	metadata := fabric.NewWrite(fabric.Update, directory.FabricsCollection, l.Key, value.Object(value.Member{Name: "metadata", Value: l.Metadata}))
	metadata.MergeObjects = false
	return []fabric.Write{add, metadata}
}

// systemListing has the metadata of the system fabric, when somebody has given it some.
func (n *Node) systemListing(tenant string) (l listing.Listing) {
	_ = n.regions.reader().Each(directory.FabricsCollection, func(d fabric.Document, doc value.Value) { // reconciliation reports the error
		if one := listing.Of(d.Key, doc); one.Name == registry.SystemID && one.Tenant == tenant && one.Generation() == 0 {
			l = one
		}
	})
	return l
}

func systemMetadataKey(tenant string) string { return tenant + ":" + registry.SystemID }

func (n *Node) setSystemMetadata(ctx context.Context, tenant string, metadata value.Value, merge bool) error {
	doc := value.Object(value.Member{Name: "tenant", Value: value.String(tenant)}, value.Member{Name: "name", Value: value.String(registry.SystemID)},
		value.Member{Name: "metadata", Value: metadata})
	write := fabric.NewWrite(fabric.Upsert, directory.FabricsCollection, systemMetadataKey(tenant), doc)
	if merge {
		write.Op, write.KeepNull = fabric.UpsertPatch, false
	}
	_, err := n.fabricByID(registry.SystemID).fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}})
	return err
}

// directoryOf lists the locations that a fabric should have, its anchor first.
func (n *Node) directoryOf(reg registry.Registration) []mesh.Peer {
	l, ok, err := n.regions.reader().Find(registry.Named{ID: reg.ID, Tenant: reg.Tenant, Name: reg.Name})
	if err != nil || !ok {
		return nil
	}
	places := n.places()
	var out []mesh.Peer
	add := func(name string) {
		if p, ok := places[name]; ok && name != n.cfg.Location.Name {
			out = append(out, mesh.Peer{Name: name, Address: n.address(name, p.Address)})
		}
	}
	add(l.Anchor)
	for name := range l.Locations {
		if name != l.Anchor {
			add(name)
		}
	}
	return out
}

// address is where a location is reached: what the process knows goes before what the directory says.
func (n *Node) address(name, listed string) string {
	if n.shared.addresses != nil {
		if a := n.shared.addresses(name); a != "" {
			return a
		}
	}
	return listed
}

// peers lists the other locations of the planet, as far as they are known here.
func (n *Node) peers() []mesh.Peer {
	system := n.fabricByID(registry.SystemID)
	if system == nil {
		return nil
	}
	var out []mesh.Peer
	for _, m := range system.fabric.Status().Members.Counted() {
		if m.Name != n.cfg.Location.Name {
			out = append(out, mesh.Peer{Name: m.Name, Address: n.addressOf(m)})
		}
	}
	return out
}

// addPeers tells the transport of locations beside those that the members tell.
func (n *Node) addPeers(more []mesh.Peer) {
	n.mu.Lock()
	for _, p := range more {
		if p.Name != n.cfg.Location.Name && p.Name != "" && p.Address != "" {
			n.extra[p.Name] = p.Address
		}
	}
	n.mu.Unlock()
	n.introducePeers()
}

func (d *regionDirectory) reader() directory.Reader {
	if system := d.node.fabricByID(registry.SystemID); system != nil {
		return directory.Reader{System: system.fabric, ParentIn: d.parentIn}
	}
	return directory.Reader{}
}

func (n *Node) listings() (map[string]listing.Listing, error) { return n.regions.reader().Listings() }

func (n *Node) latest() (map[registry.FabricName]listing.Listing, error) {
	return n.regions.reader().Latest()
}

func everywhere(n *Node) map[string]bool { return n.regions.reader().Everywhere() }
