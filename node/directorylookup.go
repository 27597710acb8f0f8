package node

import (
	"maps"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// listingReader decodes listings, the entries for fabrics in the system fabric's directory. It derives what they do not store:
// the locations of a fabric that lives everywhere, and whether a region was dropped with its parent.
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
func (r listingReader) latestOf(name fabricName) map[fabricName]listing.Listing {
	return r.resolve(func(visit func(fabric.Document, value.Value)) {
		v := r.system.View()
		defer func() { _ = v.Close() }()
		eachGeneration(v, name, visit)
		if ref := refOf(name.tenant, name.name); ref.Region != "" {
			eachGeneration(v, fabricName{ref.Tenant, ref.Fabric}, visit)
		}
	})
}

// eachGeneration visits the listings of one name: a fabric that is dropped and created again gets a new one.
// Like Node.everyOf, it visits nothing until the directory is copied here.
func eachGeneration(v *fabric.View, name fabricName, visit func(fabric.Document, value.Value)) {
	decode := func(d fabric.Document) {
		if doc, err := d.Value(); err == nil {
			visit(d, doc.Clone())
		}
	}
	key := name.tenant + ":" + name.name
	if d, found, err := v.Get(fabricsCollection, key); found && err == nil { // as earlier versions wrote it
		decode(d)
	}
	_ = v.Each(fabricsCollection, key+":", false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, key+":") {
			return false
		}
		decode(d)
		return true
	})
}

// find returns the entry that Node.listings has for one fabric.
func (r listingReader) find(f named) (_ listing.Listing, lives bool) {
	name := fabricName{f.Tenant, f.Name}
	if l := r.latestOf(name)[name]; l.ID == f.ID && l.Lives() {
		return l, true
	}
	return listing.Listing{}, false
}

// resolve picks the latest listing of each name among some documents, which must include the parents of their regions.
func (r listingReader) resolve(each func(visit func(fabric.Document, value.Value))) map[fabricName]listing.Listing {
	out := map[fabricName]listing.Listing{}
	if r.system == nil {
		return out
	}
	everywhere, planet := map[string]bool{}, r.system.Status().Members.Remaining()
	for _, m := range planet {
		everywhere[m.Name] = true
	}
	each(func(d fabric.Document, doc value.Value) {
		l := listing.Of(d.Key, doc)
		l.Rev, l.Stamp = d.Rev(), d.Stamp
		l.Resolve(planet)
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
			l.Inherit(r.parentIn(out, refOf(l.Tenant, l.Name)))
			out[name] = l
		}
	}
	return out
}
