package api

import (
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// DocumentLimit returns the size above which a gateway may refuse a document without parsing it. It returns 0 for a collection that
// can store much less than it is sent, as a set does with duplicates.
func (c *Call) DocumentLimit(collection string) int {
	if c.Fabric == nil {
		return 0
	}
	limit := c.Fabric.Limits().DocumentBytes
	if coll, ok := c.Fabric.Collection(collection); ok {
		if coll.Series != nil {
			return 0
		}
		coll.CRDT.Visit(func(_ value.Path, d crdt.Declaration) {
			if d.Type != crdt.Counter {
				limit = 0
			}
		})
	}
	return limit
}
