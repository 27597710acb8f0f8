package regionschema

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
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
			if n, _ := v.Estimate(c); n > 0 { // a failure of the store is reported elsewhere
				return true
			}
		}
	}
	return false
}
