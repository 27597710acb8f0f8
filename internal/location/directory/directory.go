// Package directory reads which fabrics exist and where, from the system fabric. An answer is as recent as this location's copy of that.
package directory

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// To serve a request for the fabric "shop", a location has to know whether it exists and which locations store it. The answer is in
// the directory: a collection of the system fabric, which every location replicates. Its documents are called listings. If "shop" is
// dropped and created again, it gets another listing with a higher generation number, so a lookup has to choose among several.
// It takes the latest: a live listing before a dropped one, and then the highest generation.

// Reader looks up fabrics in the directory. It derives two things that listings do not store: the locations of a fabric that
// is replicated everywhere, and whether a region (a geo-partition, listed as a child fabric) was dropped with its parent.
type Reader struct {
	System   *fabric.Fabric                                                              // nil until it is open
	ParentIn func(map[registry.FabricName]listing.Listing, regional.Ref) listing.Listing // finds the listing of a region's parent
}

// LatestOf returns the latest listing of a name and, for a region, of its parent. Its cost does not depend on the number of fabrics.
func (r Reader) LatestOf(name registry.FabricName) (map[registry.FabricName]listing.Listing, error) {
	return r.resolve(func(visit func(fabric.Document, value.Value)) error {
		v := r.System.View()
		defer func() { _ = v.Close() }()
		err := EachGeneration(v, name, visit)
		if ref := registry.RefOf(name.Tenant, name.Name); err == nil && ref.Region != "" {
			err = EachGeneration(v, registry.FabricName{Tenant: ref.Tenant, Name: ref.Fabric}, visit)
		}
		return err
	})
}

// ByName returns the latest listing of a name, which may be that of a dropped fabric. It is zero if the name was never listed.
func (r Reader) ByName(name registry.FabricName) (listing.Listing, error) {
	latest, err := r.LatestOf(name)
	return latest[name], err
}

// FabricCreations returns ids by which access control tells a fabric from a dropped one of the same name. There can be several,
// because locations can create the same fabric concurrently. It implements access.Config.FabricCreations and runs during
// authorization, so unlike resolve it never waits for the commit pipeline.
func (r Reader) FabricCreations(tenant, name string) (creations []string, listed bool, err error) {
	v := r.System.View()
	defer func() { _ = v.Close() }()
	var latest listing.Listing
	err = EachGeneration(v, registry.FabricName{Tenant: tenant, Name: name}, func(d fabric.Document, doc value.Value) {
		l := listing.Of(d.Key, doc)
		onlyMetadata := name == registry.SystemID && l.Generation() == 0 // not a listing, but the system fabric's metadata
		if !onlyMetadata && (!listed || listing.CompareRecency(l, latest) > 0) {
			latest, listed = l, true
		}
	})
	return latest.Creations(), listed, err
}

// EachGeneration visits all listings of one name. It visits nothing until the directory has been copied to this location.
func EachGeneration(v *fabric.View, name registry.FabricName, visit func(fabric.Document, value.Value)) error {
	var decodeErr error
	decode := func(d fabric.Document) {
		doc, err := DecodeEntry(d)
		if decodeErr = cmp.Or(decodeErr, err); err == nil {
			visit(d, doc)
		}
	}
	key := name.Tenant + ":" + name.Name
	d, found, err := v.Get(FabricsCollection, key) // earlier releases wrote keys without a generation
	switch code := fabric.CodeOf(err); {
	case code == fabric.CollectionNotFound, code == fabric.BadKey:
		return nil
	case err != nil:
		return err
	case found:
		decode(d)
	}
	err = v.Each(FabricsCollection, key+":", false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, key+":") {
			return false
		}
		decode(d)
		return true
	})
	return cmp.Or(err, decodeErr)
}

// DecodeEntry returns the content of a document of the directory. The result stays valid after the visit.
func DecodeEntry(d fabric.Document) (value.Value, error) {
	doc, err := d.Value()
	if err != nil {
		// err is not wrapped, because callers would take it for bad JSON in the request.
		return value.Null(), fmt.Errorf("%w: entry %s: %v", kv.ErrCorrupt, d.Key, err)
	}
	return doc.Clone(), nil
}

// DamagedEntries is the error of a scan that has read the whole directory except some entries.
type DamagedEntries struct {
	first   error
	tenants map[string]bool // those of the entries
}

func (e *DamagedEntries) Error() string { return e.first.Error() }
func (e *DamagedEntries) Unwrap() error { return e.first }

// With adds an entry. e may be nil.
func (e *DamagedEntries) With(key string, err error) *DamagedEntries {
	if e == nil {
		e = &DamagedEntries{first: err, tenants: map[string]bool{}}
	}
	tenant, _, _ := strings.Cut(strings.Clone(key), ":")
	e.tenants[tenant] = true
	return e
}

// ErrorFor returns the error of a scan of the directory, unless it concerns only other tenants. The tenant "" stands for all.
func ErrorFor(tenant string, err error) error {
	if damaged, ok := errors.AsType[*DamagedEntries](err); ok && tenant != "" && !damaged.tenants[tenant] {
		return nil
	}
	return err
}

// Find returns the current listing of f. It returns false if f was dropped, or its name now belongs to a fabric with another id.
func (r Reader) Find(f registry.Named) (_ listing.Listing, exists bool, err error) {
	l, err := r.ByName(registry.FabricName{Tenant: f.Tenant, Name: f.Name})
	if err != nil || l.ID != f.ID || !l.Lives() {
		return listing.Listing{}, false, err
	}
	return l, true, nil
}

// ListsLocation reports whether a fabric exists, and its listing names a location.
func (r Reader) ListsLocation(f registry.Named, location string) (bool, error) {
	l, _, err := r.Find(f)
	return l.Locations[location], err
}

// resolve picks the latest listing of each name among the documents that the iterator each yields. If they include a region,
// they must include its parent too.
func (r Reader) resolve(each func(visit func(fabric.Document, value.Value)) error) (map[registry.FabricName]listing.Listing, error) {
	out := map[registry.FabricName]listing.Listing{}
	if r.System == nil {
		return out, nil
	}
	everywhere, allMembers := map[string]bool{}, r.System.Status().Members.Remaining()
	for _, m := range allMembers {
		everywhere[m.Name] = true
	}
	err := each(func(d fabric.Document, doc value.Value) {
		l := listing.Of(d.Key, doc)
		l.Rev, l.Stamp = d.Rev(), d.Stamp
		l.Resolve(allMembers) // fills in the locations of a fabric that is replicated everywhere
		name := registry.FabricName{Tenant: l.Tenant, Name: l.Name}
		if l.Name == registry.SystemID {
			if l.Generation() == 0 {
				return // this document only holds the system fabric's metadata
			}
			l.Locations = maps.Clone(everywhere)
		}
		if old, ok := out[name]; !ok || listing.CompareRecency(l, old) > 0 {
			out[name] = l
		}
	})
	for name, l := range out {
		if l.IsRegion() {
			l.Inherit(r.ParentIn(out, registry.RefOf(l.Tenant, l.Name))) // marks the region as dropped if its parent was
			out[name] = l
		}
	}
	if err != nil {
		return out, fmt.Errorf("reading the directory of fabrics: %w", err)
	}
	return out, nil
}

// The directory is data of the system fabric, so it is everywhere and converges like everything else:
//
//	_locations/NAME          {name, city, country, latitude, longitude, url, mesh, copying}
//	_fabrics/ID              a fabric: see package listing
//	_fabrics/TENANT:_system  {tenant, name, metadata}: the system fabric is everywhere and is listed for its metadata alone
//
// The fabric _system of every other tenant is listed as others are, and is everywhere whatever its listing says.
//
// A location of a fabric is dropped by taking its name out of locations.
const (
	LocationsCollection = reserved.Locations
	FabricsCollection   = reserved.Fabrics
)

// EachStored reads a collection of a system fabric that is not open.
func EachStored(r registry.Registry, system registry.Registration, collection string, visit func(key string, doc value.Value)) error {
	core, err := fabric.OpenCore(r.DB, fabric.Options{Number: system.Number, Random: env.Real().Rand.Uint64})
	if err != nil {
		return err
	}
	view := core.NewView(env.RealClock().WallMs())
	scanErr := view.Each(collection, "", false, func(d fabric.Document) bool {
		var doc value.Value
		if doc, err = DecodeEntry(d); err == nil {
			visit(strings.Clone(d.Key), doc)
		}
		return err == nil
	})
	if fabric.CodeOf(scanErr) == fabric.CollectionNotFound { // it was being copied
		scanErr = nil
	}
	return errors.Join(err, scanErr, view.Close())
}

// FoundedBy reports whether the member table of f has one of the founders. If not, f is left over from a dropped fabric with the same id.
// A listing without founders, as earlier versions wrote it, matches any fabric.
func FoundedBy(founders []clock.Origin, f *fabric.Fabric) bool {
	_, members := f.Known()
	return len(founders) == 0 || slices.ContainsFunc(founders, func(o clock.Origin) bool { return members.StateOf(o) != 0 })
}

func NamesOfMembers(members []member.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

// CopyPollInterval is the time between two looks at a copy that is under way.
const CopyPollInterval = 20 * time.Millisecond

// Each visits the documents of a collection of the directory.
func (r Reader) Each(collection string, visit func(d fabric.Document, doc value.Value)) error {
	if r.System == nil {
		return nil
	}
	v := r.System.View()
	defer func() { _ = v.Close() }()
	var damaged *DamagedEntries
	err := v.Each(collection, "", false, func(d fabric.Document) bool {
		doc, err := DecodeEntry(d)
		if err != nil {
			damaged = damaged.With(d.Key, err)
			return true
		}
		visit(d, doc)
		return true
	})
	if fabric.CodeOf(err) == fabric.CollectionNotFound { // it has not been copied here yet
		return nil
	}
	if err == nil && damaged != nil {
		return damaged
	}
	return err
}

// WasDropped tells whether all creations of a copy with these members were dropped.
func (r Reader) WasDropped(f registry.Named, members member.Table) (bool, error) {
	here := listing.Listing{Key: f.ID, Tenant: f.Tenant, Name: f.Name}.Generation()
	latest, err := r.Latest()
	if err != nil {
		return false, err
	}
	dropped := here == 0 || latest[registry.FabricName{Tenant: f.Tenant, Name: f.Name}].Generation() > here // the next one took its place
	err = r.Each(FabricsCollection, func(d fabric.Document, doc value.Value) {
		l := listing.Of(d.Key, doc)
		if l.ID != f.ID {
			return
		}
		if l.IsRegion() {
			l.Inherit(r.ParentIn(latest, f.Ref()))
		}
		dropped = members.IsZero()
		for o := range l.Dropped {
			dropped = dropped || members.StateOf(o) != 0
		}
		for _, o := range l.LiveFounders() {
			dropped = dropped && members.StateOf(o) == 0
		}
	})
	return dropped, err
}

// Listings lists the fabrics that exist, by id. After an error the list is incomplete, so a missing fabric need not be dropped.
func (r Reader) Listings() (map[string]listing.Listing, error) {
	out := map[string]listing.Listing{}
	latest, err := r.Latest()
	for _, l := range latest {
		if l.Lives() {
			out[l.ID] = l
		}
	}
	return out, err
}

// Latest gives of each name the fabric that exists, or the last one that was dropped.
func (r Reader) Latest() (map[registry.FabricName]listing.Listing, error) {
	return r.resolve(func(visit func(fabric.Document, value.Value)) error { return r.Each(FabricsCollection, visit) })
}

// Everywhere names the locations of the planet.
func (r Reader) Everywhere() map[string]bool {
	out := map[string]bool{}
	if r.System != nil {
		for _, m := range r.System.Status().Members.Remaining() {
			out[m.Name] = true
		}
	}
	return out
}

// Drops returns the latest listing of a region, and its dropped creations in the present parent.
func (r Reader) Drops(ref regional.Ref) (listing.Listing, []clock.Origin, error) {
	name := registry.FabricName{Tenant: ref.Tenant, Name: ref.FabricName()}
	latest, err := r.LatestOf(name)
	if r.System == nil {
		return listing.Listing{}, nil, err
	}
	return latest[name], latest[name].DroppedIn(r.ParentIn(latest, ref)), err
}

// ErrNoDirectory keeps callers from concluding, from an empty system fabric, that all regions were dropped.
var ErrNoDirectory = errors.New("the directory of fabrics is being copied to this location")

// LevelOf reads the level of an entry in the directory. It is 0 if that has none.
func LevelOf(doc value.Value) uint32 {
	field, _ := doc.Get("level")
	level, _ := field.Int64()
	return uint32(level)
}

func ListingPatch(key string, patch value.Value) fabric.Write {
	write := fabric.NewWrite(fabric.Update, FabricsCollection, key, patch)
	write.KeepNull, write.MergeObjects = false, true
	return write
}
