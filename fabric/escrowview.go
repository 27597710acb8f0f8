package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// A bounded counter, such as a stock that must not fall below 0, keeps its bounds under concurrent writes by escrow: the distance to
// each bound is divided among the locations. With a stock of 10, one location may be allowed to subtract 6 and another 4, without
// asking each other. The API calls these shares rights. This file reports them from a read snapshot (View).

// CounterRights describes a bounded counter and each location's escrow.
type CounterRights struct {
	Value    value.Value // set even if the document does not show the field
	Min, Max value.Value // null where there is no such bound
	Here     Allowance   // of this location
	By       []Allowance // every location with escrow, this one included, ordered by replica id (clock.Origin)
}

// Allowance is how far a location can lower and raise a counter without coordination. Null means no limit.
type Allowance struct {
	Location string
	Down, Up value.Value
}

// CounterRights describes a bounded counter of a document, which may be absent. bounded is false if the field has no bounds.
func (v *View) CounterRights(collection, key string, path value.Path) (r CounterRights, bounded bool, err error) {
	c, err := v.collection(collection)
	if err != nil {
		return r, false, err
	}
	decl := c.CRDT.At(path)
	if decl.Sides == 0 { // neither a lower nor an upper bound
		return r, false, nil
	}
	storeKey := v.core.keys.Document(nil, c.Number, key)
	record, _, err := v.reader.Get(storeKey)
	if err != nil {
		return r, true, err
	}
	doc, err := v.core.decode(record, c, v.state)
	if err != nil {
		return r, true, corrupt(storeKey, err)
	}
	a := accountOf(doc, c, path) // the counter's value and its escrow by location
	decimal := func(n int64, side crdt.Sides) value.Value {
		if decl.Sides&side == 0 {
			return value.Null()
		}
		return crdt.Decimal(n, decl.Scale)
	}
	r.Value, r.Min, r.Max = crdt.Decimal(a.Sum, decl.Scale), decimal(decl.Min, crdt.Down), decimal(decl.Max, crdt.Up)
	allowance := func(o clock.Origin) Allowance {
		return Allowance{Location: nameOf(v.state.members, o), Down: decimal(a.total(v.core, o, crdt.Down), crdt.Down), Up: decimal(a.total(v.core, o, crdt.Up), crdt.Up)}
	}
	r.Here = allowance(v.state.self)
	// Escrow is held by the location that got the initial amount, and by those in Rights. successor maps a location that has left
	// to the one that inherited its escrow, and any other to itself. total includes inherited escrow.
	holders := []clock.Origin{v.core.promises.owners.successor(a.initialHolder)}
	for i := range a.Rights {
		holders = append(holders, v.core.promises.owners.successor(a.Rights[i].Origin))
	}
	slices.Sort(holders)
	for _, o := range slices.Compact(holders) {
		if a.total(v.core, o, crdt.Down) != 0 || a.total(v.core, o, crdt.Up) != 0 {
			r.By = append(r.By, allowance(o))
		}
	}
	return r, true, nil
}
