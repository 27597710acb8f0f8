package regionschema

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// HasUnplaced reports whether rows of a geo-partitioned ("placed") collection are stored outside its partitions.
//
// Rows that only certain locations may hold, say those in the EU, belong in a region: a separate database at those locations. The main
// database, parent, should have only the collection's definition. It gets rows too if one location creates the collection
// unpartitioned and writes to it, while another concurrently creates it partitioned.
func HasUnplaced(parent *fabric.Fabric) bool {
	s := parent.Schema()
	if parent.Scope.Region != "" || !s.HasPlaced() {
		return false
	}
	v := parent.View()
	defer func() { _ = v.Close() }()
	for key := range s.Definitions() {
		if c, live := s.Described(schema.Replicated, key); live {
			if has, _ := HasRows(v, UnplacedHolder(s, c)); has { // a failure of the store is reported elsewhere
				return true
			}
		}
	}
	return false
}

// UnplacedHolder returns what has the unplaced rows of a placed collection in the parent. That is the collection itself, except that a
// stream without a placement has an identity of its own, and only loses its name to a placed one.
func UnplacedHolder(s *schema.Schema, placed *schema.Collection) *schema.Collection {
	if placed.Stream != nil {
		if plain, ok := s.FindStream(streamname.Prefixed(placed.Name, false)); ok && plain.Stream != nil && plain.Placement == nil {
			return plain
		}
	}
	return placed
}

// HasRows reports whether a view shows a row of a collection. The estimate omits recent points, and includes truncated messages.
func HasRows(v *fabric.View, c *schema.Collection) (has bool, err error) {
	if c.HoldsDocuments() {
		n, err := v.Estimate(c)
		return n > 0, err
	}
	err = v.Each(c.Name, "", false, func(fabric.Document) bool {
		has = true
		return false
	})
	return has, err
}
