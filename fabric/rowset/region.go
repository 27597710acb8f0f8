package rowset

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
)

// A query may join customers, whose rows must stay in the EU, with products, which every location stores. Here customers is a placed
// collection: its rows are stored in regions, hidden fabrics that only the permitted locations hold. products is a global collection: it
// stays in the fabric that clients address, the parent of those regions. A query in a region therefore reads two snapshots, and this file
// picks the right one for each collection.

// openParent opens the snapshot from which a region reads global collections. It returns nil if the fabric is not a region.
func (s *Store) openParent() (*Snapshot, error) {
	if s.fabric.Scope.Parent == nil {
		return nil, nil
	}
	f := s.fabric.Scope.Parent()
	if f == nil || !f.Here() { // Here: the fabric's data has been copied to this location
		return nil, &fabric.Error{Code: fabric.ReadOnly, Index: -1, Message: "the global collections are not at this location yet; repeat the request"}
	}
	parent := s.parent.Load()
	if parent == nil || parent.fabric != f {
		parent = New(f, Options{Hidden: s.hidden})
		s.parent.Store(parent)
	}
	return parent.open(f.View())
}

// closeParent may be called twice, as a transaction's Close may.
func (s *Snapshot) closeParent() {
	if s.parent != nil && !s.parentClosed.Swap(true) {
		_ = s.parent.Close() // it was only read
	}
}

// holder returns the snapshot that has a collection. System collections, such as the graphs, are always the parent's.
func (s *Snapshot) holder(name string) *Snapshot {
	if s.parent == nil {
		return s
	}
	if _, own := s.Schema.Collection(name); own && !strings.HasPrefix(name, "_") {
		return s
	}
	return s.parent
}

// Option returns an entry of a collection's Extra as of the snapshot, or "".
func (s *Snapshot) Option(collection, key string) string {
	if c, ok := s.holder(collection).Schema.Collection(collection); ok {
		return c.Extra[key]
	}
	return ""
}

// rowsOf is like holder, for a read of rows. It refuses a placed collection outside its regions, where it would look empty.
func (s *Snapshot) rowsOf(c *rows.Collection) (*Snapshot, error) {
	s = s.holder(c.Name)
	if c.Placement != nil && s.store.fabric.Scope.Region == "" {
		return nil, &fabric.Error{Code: fabric.WrongScope, Index: -1, Collection: c.Name, Message: "the rows of this collection are stored in regions: " +
			"name one of them in the header " + region.Header + ", or read the collection with FOR in a query outside a transaction"}
	}
	return s, nil
}

// withGlobal adds the parent's collections to those of a region.
func (s *Snapshot) withGlobal(own []*rows.Collection) []*rows.Collection {
	if s.parent == nil {
		return own
	}
	all := slices.DeleteFunc(slices.Clone(own), func(c *rows.Collection) bool { return s.holder(c.Name) != s })
	for _, c := range s.parent.Collections() {
		if s.holder(c.Name) != s {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b *rows.Collection) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// CheckScope refuses a write to a collection whose rows are not stored in f: a placed one in the parent, or a global one in a region.
func CheckScope(f *fabric.Fabric, collection string) error {
	c, own := f.Collection(collection)
	refusal := ""
	switch name := f.Scope.Region; {
	case name != "" && (!own || strings.HasPrefix(collection, "_")):
		refusal = "this request runs in region " + name + ", which does not store the collection: write it in a request of its own"
	case name == "" && own && c.Placement != nil:
		refusal = "the rows of this collection are stored in regions: name one of them in the header " + region.Header
	default:
		return nil
	}
	return &fabric.Error{Code: fabric.WrongScope, Index: -1, Collection: collection, Message: refusal}
}
