package node

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// To serve a request for the fabric "shop", a location has to know whether it exists and which locations store it. The answer is in
// the directory: a collection of the system fabric, which every location replicates. Its documents are called listings. If "shop" is
// dropped and created again, it gets another listing with a higher generation number, so a lookup has to choose among several.
// It takes the latest: a live listing before a dropped one, and then the highest generation.

// listingReader looks up fabrics in the directory. It derives two things that listings do not store: the locations of a fabric that
// is replicated everywhere, and whether a region (a geo-partition, listed as a child fabric) was dropped with its parent.
type listingReader struct {
	system   *fabric.Fabric                                                     // nil until it is open
	parentIn func(map[fabricName]listing.Listing, regional.Ref) listing.Listing // finds the listing of a region's parent
}

func (d *regionDirectory) reader() listingReader {
	if system := d.node.fabricByID(systemID); system != nil {
		return listingReader{system.fabric, d.parentIn}
	}
	return listingReader{}
}

// latestOf returns the latest listing of a name and, for a region, of its parent. Its cost does not depend on the number of fabrics.
func (r listingReader) latestOf(name fabricName) (map[fabricName]listing.Listing, error) {
	return r.resolve(func(visit func(fabric.Document, value.Value)) error {
		v := r.system.View()
		defer func() { _ = v.Close() }()
		err := eachGeneration(v, name, visit)
		if ref := refOf(name.tenant, name.name); err == nil && ref.Region != "" {
			err = eachGeneration(v, fabricName{ref.Tenant, ref.Fabric}, visit)
		}
		return err
	})
}

// byName returns the latest listing of a name, which may be that of a dropped fabric. It is zero if the name was never listed.
func (r listingReader) byName(name fabricName) (listing.Listing, error) {
	latest, err := r.latestOf(name)
	return latest[name], err
}

// fabricCreations returns ids by which access control tells a fabric from a dropped one of the same name. There can be several,
// because locations can create the same fabric concurrently. It implements access.Config.FabricCreations and runs during
// authorization, so unlike resolve it never waits for the commit pipeline.
func (r listingReader) fabricCreations(tenant, name string) (creations []string, listed bool, err error) {
	v := r.system.View()
	defer func() { _ = v.Close() }()
	var latest listing.Listing
	err = eachGeneration(v, fabricName{tenant, name}, func(d fabric.Document, doc value.Value) {
		l := listing.Of(d.Key, doc)
		onlyMetadata := name == systemID && l.Generation() == 0 // not a listing, but the system fabric's metadata
		if !onlyMetadata && (!listed || listing.CompareRecency(l, latest) > 0) {
			latest, listed = l, true
		}
	})
	return latest.Creations(), listed, err
}

// eachGeneration visits all listings of one name. It visits nothing until the directory has been copied to this location.
func eachGeneration(v *fabric.View, name fabricName, visit func(fabric.Document, value.Value)) error {
	var decodeErr error
	decode := func(d fabric.Document) {
		doc, err := decodeEntry(d)
		if decodeErr = cmp.Or(decodeErr, err); err == nil {
			visit(d, doc)
		}
	}
	key := name.tenant + ":" + name.name
	d, found, err := v.Get(fabricsCollection, key) // earlier releases wrote keys without a generation
	switch code := fabric.CodeOf(err); {
	case code == fabric.CollectionNotFound, code == fabric.BadKey:
		return nil
	case err != nil:
		return err
	case found:
		decode(d)
	}
	err = v.Each(fabricsCollection, key+":", false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, key+":") {
			return false
		}
		decode(d)
		return true
	})
	return cmp.Or(err, decodeErr)
}

// decodeEntry returns the content of a document of the directory. The result stays valid after the visit.
func decodeEntry(d fabric.Document) (value.Value, error) {
	doc, err := d.Value()
	if err != nil {
		// err is not wrapped, because callers would take it for bad JSON in the request.
		return value.Null(), fmt.Errorf("%w: entry %s: %v", kv.ErrCorrupt, d.Key, err)
	}
	return doc.Clone(), nil
}

// damagedEntries is the error of a scan that has read the whole directory except some entries.
type damagedEntries struct {
	first   error
	tenants map[string]bool // those of the entries
}

func (e *damagedEntries) Error() string { return e.first.Error() }
func (e *damagedEntries) Unwrap() error { return e.first }

// with adds an entry. e may be nil.
func (e *damagedEntries) with(key string, err error) *damagedEntries {
	if e == nil {
		e = &damagedEntries{first: err, tenants: map[string]bool{}}
	}
	tenant, _, _ := strings.Cut(strings.Clone(key), ":")
	e.tenants[tenant] = true
	return e
}

// errorFor returns the error of a scan of the directory, unless it concerns only other tenants. The tenant "" stands for all.
func errorFor(tenant string, err error) error {
	if damaged, ok := errors.AsType[*damagedEntries](err); ok && tenant != "" && !damaged.tenants[tenant] {
		return nil
	}
	return err
}

// find returns the current listing of f. It returns false if f was dropped, or its name now belongs to a fabric with another id.
func (r listingReader) find(f named) (_ listing.Listing, exists bool, err error) {
	l, err := r.byName(fabricName{f.Tenant, f.Name})
	if err != nil || l.ID != f.ID || !l.Lives() {
		return listing.Listing{}, false, err
	}
	return l, true, nil
}

// listsLocation reports whether a fabric exists, and its listing names a location.
func (r listingReader) listsLocation(f named, location string) (bool, error) {
	l, _, err := r.find(f)
	return l.Locations[location], err
}

// resolve picks the latest listing of each name among the documents that the iterator each yields. If they include a region,
// they must include its parent too.
func (r listingReader) resolve(each func(visit func(fabric.Document, value.Value)) error) (map[fabricName]listing.Listing, error) {
	out := map[fabricName]listing.Listing{}
	if r.system == nil {
		return out, nil
	}
	everywhere, allMembers := map[string]bool{}, r.system.Status().Members.Remaining()
	for _, m := range allMembers {
		everywhere[m.Name] = true
	}
	err := each(func(d fabric.Document, doc value.Value) {
		l := listing.Of(d.Key, doc)
		l.Rev, l.Stamp = d.Rev(), d.Stamp
		l.Resolve(allMembers) // fills in the locations of a fabric that is replicated everywhere
		name := fabricName{l.Tenant, l.Name}
		if l.Name == systemID {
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
			l.Inherit(r.parentIn(out, refOf(l.Tenant, l.Name))) // marks the region as dropped if its parent was
			out[name] = l
		}
	}
	if err != nil {
		return out, fmt.Errorf("reading the directory of fabrics: %w", err)
	}
	return out, nil
}
