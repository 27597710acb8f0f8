package node

import (
	"strings"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// latestOf is Node.latest for one fabric and its parent. Its cost does not depend on the number of fabrics.
func latestOf(n *Node, name fabricName) map[fabricName]listing.Listing {
	return resolveListings(n, func(visit func(fabric.Document, value.Value)) {
		system := n.fabricByID(systemID)
		if system == nil {
			return
		}
		v := system.fabric.View()
		defer func() { _ = v.Close() }()
		eachGeneration(v, name, visit)
		if ref := refOf(name.tenant, name.name); ref.Region != "" {
			eachGeneration(v, fabricName{ref.Tenant, ref.Fabric}, visit)
		}
	})
}

// eachGeneration visits the listings of one name. Like Node.everyOf, it visits nothing while the directory is not here.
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

// listingOf returns the entry that Node.listings has for one fabric.
func listingOf(n *Node, f named) (_ listing.Listing, lives bool) {
	name := fabricName{f.Tenant, f.Name}
	if l := latestOf(n, name)[name]; l.ID == f.ID && l.Lives() {
		return l, true
	}
	return listing.Listing{}, false
}
