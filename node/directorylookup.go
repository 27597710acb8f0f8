package node

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// listingReader reads the directory, the catalogue of all fabrics that is stored in the system fabric. A listing is the entry
// of one fabric. The reader derives two things that listings do not store: the locations of a fabric that is replicated
// everywhere, and whether a region (a child fabric) was dropped with its parent.
type listingReader struct {
	system   *fabric.Fabric // nil until it is open
	parentIn func(map[fabricName]listing.Listing, regional.Ref) listing.Listing
}

func (d *regionDirectory) reader() listingReader {
	if system := d.node.fabricByID(systemID); system != nil {
		return listingReader{system.fabric, d.parentIn}
	}
	return listingReader{}
}

// latestOf is like Node.latest, but returns only the newest listings of one fabric and its parent. Its cost does not depend on the number of fabrics.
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

// byName returns the newest listing of a name, which may be that of a dropped fabric. It is zero if the name was never listed.
func (r listingReader) byName(name fabricName) (listing.Listing, error) {
	latest, err := r.latestOf(name)
	return latest[name], err
}

// fabricCreations implements access.Config.FabricCreations. Its result distinguishes a fabric from a dropped one of the same name.
// It runs during authorization, so unlike resolve it never waits for the commit pipeline.
func (r listingReader) fabricCreations(tenant, name string) (creations []string, listed bool, err error) {
	v := r.system.View()
	defer func() { _ = v.Close() }()
	var latest listing.Listing
	err = eachGeneration(v, fabricName{tenant, name}, func(d fabric.Document, doc value.Value) {
		l := listing.Of(d.Key, doc)
		onlyMetadata := name == systemID && l.Generation() == 0
		if !onlyMetadata && (!listed || listing.Newer(l, latest) > 0) {
			latest, listed = l, true
		}
	})
	return latest.Creations(), listed, err
}

// eachGeneration visits the listings of one name: a fabric that is dropped and created again gets a new listing. It visits
// nothing until the directory has been copied to this location.
func eachGeneration(v *fabric.View, name fabricName, visit func(fabric.Document, value.Value)) error {
	var decodeErr error
	decode := func(d fabric.Document) {
		doc, err := decodeEntry(d)
		if decodeErr = cmp.Or(decodeErr, err); err == nil {
			visit(d, doc)
		}
	}
	key := name.tenant + ":" + name.name
	d, found, err := v.Get(fabricsCollection, key) // the key format of earlier versions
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
		return value.Null(), fmt.Errorf("%w: entry %s: %v", kv.ErrCorrupt, d.Key, err) // wrapping err would blame the JSON of the request
	}
	return doc.Clone(), nil
}

// find returns the current listing of a fabric, as Node.listings would. It returns false if the fabric was dropped or replaced.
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
		if old, ok := out[name]; !ok || listing.Newer(l, old) > 0 {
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
