package derived

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
)

// sharded implements policy.Limit.Sharded.
func (l *limit) sharded(name string) []*rows.Collection {
	f := l.fabric
	if f.Scope.Region != "" {
		if parent := f.Scope.Parent(); parent != nil { // a shard lacks the collections of other shards
			f = parent
		}
	}
	isSharded := func(c *fabric.Collection) bool {
		return c.Placement != nil && c.Placement.ShardBy != "" && c.HoldsDocuments()
	}
	own, ok := find(l.fabric, name)
	if !ok || !isSharded(own) && (own.Type != fabric.EdgeCollection || !f.Schema().HasPlaced()) {
		return nil
	}
	list := []*rows.Collection{{Name: name, Type: uint8(own.Type), Placement: own.Placement, ChosenKeys: own.HasChosenKeys(), BareOrder: own.SortsByBareKeys()}}
	if own.Type == fabric.EdgeCollection {
		for _, c := range f.Schema().All() {
			if c.Name != name && isSharded(c) {
				list = append(list, &rows.Collection{Name: c.Name, Placement: c.Placement, ChosenKeys: c.HasChosenKeys()})
			}
		}
	}
	if !isSharded(own) && len(list) == 1 {
		return nil
	}
	return list
}
