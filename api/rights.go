package api

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// CounterEscrow holds the escrow of one bounded counter: by how much each location may change it without asking the others. Package fabric calls this "rights",
// which is unrelated to permissions.
type CounterEscrow struct {
	Field string
	fabric.CounterRights
}

// Escrow returns, for each bounded counter of a document, the escrow of every location as known here. The document need not
// exist.
func (s *Service) Escrow(c *Call, collection, key string) ([]CounterEscrow, error) {
	if err := c.open(collection); err != nil { // refuses a collection that is hidden from the caller
		return nil, err
	}
	coll, ok := c.Fabric.Collection(collection)
	if !ok {
		return nil, Fail(CollectionNotFound, "%s", quote(collection))
	}
	v := c.Fabric.View()
	defer func() { _ = v.Close() }()
	declared, err := declarations(coll.CRDT.Value())
	if err != nil {
		return nil, err
	}
	var out []CounterEscrow
	for _, field := range slices.Sorted(maps.Keys(declared)) {
		path, err := value.ParsePath(field)
		if err != nil {
			return nil, AsError(err)
		}
		rights, bounded, err := v.CounterRights(collection, key, path)
		if err != nil {
			return nil, AsError(err)
		}
		if bounded {
			out = append(out, CounterEscrow{Field: field, CounterRights: rights})
		}
	}
	c.saw(c.Fabric.Seen()) // advances the session token
	return out, nil
}
