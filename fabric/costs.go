package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A write normally commits without asking another location, but a declared constraint (a promise) can add a round trip. A "strong" document is
// written only by one location, its home. A new value of a unique key needs the consent of one location. A counter with bounds can be changed
// locally only within this location's share of the remaining range, its escrow. This file tells a user in advance what applies.

// Cost is the coordination that one promise needs for a write at this location.
type Cost struct {
	Promise     string       // a name such as strong or unique(email), or the path of a bounded counter
	Coordinator clock.Origin // the location that must be asked, or 0
	Unique      bool         // a unique key: Coordinator is asked only for a new value
	PerDocument bool         // the home is per document, not per collection
	Counter     bool         // a bounded counter: Down and Up apply
	// Down and Up are how far this location may lower and raise a bounded counter without coordination; null if unbounded.
	Down, Up value.Value
}

// Costs returns the coordination that a write of a document needs, by promise. An empty key stands for a new document.
func (ps *Promises) Costs(collection, key string) ([]Cost, error) {
	state := ps.core.state.Load()
	coll, ok := state.schema.Collection(collection)
	if !ok {
		return nil, failure(CollectionNotFound, "collection %q does not exist", collection)
	}
	out := []Cost{}
	ifRemote := func(o clock.Origin) clock.Origin {
		if o == state.self {
			return 0
		}
		return o
	}
	for _, name := range coll.Promises.Names() {
		cost := Cost{Promise: name}
		if name == schema.StrongName {
			home, err := ps.Home(collection, key)
			if err != nil {
				return nil, err
			}
			cost.Coordinator, cost.PerDocument = ifRemote(home), coll.Promises.Home != schema.HomeCollection
		}
		for _, fields := range coll.Promises.Unique {
			if name == schema.NameOf(schema.Unique, fields...) {
				// The declaring location grants unique values. If it has left the fabric, its successor does.
				cost.Coordinator, cost.Unique = ifRemote(ps.owners.successor(coll.Promises.Owner)), true
			}
		}
		out = append(out, cost)
	}
	counters, err := ps.counterCosts(state, coll, key)
	return append(out, counters...), err
}

// counterCosts returns this location's escrow for each bounded counter of a document.
func (ps *Promises) counterCosts(state *published, coll *schema.Collection, key string) (out []Cost, err error) {
	c := ps.core
	var doc *crdt.Document
	coll.CRDT.Visit(func(path value.Path, d crdt.Declaration) {
		if d.Sides == 0 || err != nil { // no Sides: the field has no bounds
			return
		}
		if doc == nil {
			var record []byte
			if record, _, err = c.db.Get(c.keys.Document(nil, coll.Number, key)); err == nil {
				doc, err = c.decode(record, coll, state)
			}
			if err != nil {
				return
			}
		}
		// a.total is this location's escrow, including what it has inherited from locations that have left.
		cost, a := Cost{Promise: path.String(), Counter: true}, accountOf(doc, coll, path)
		if d.Sides&crdt.Down != 0 {
			cost.Down = crdt.Decimal(a.total(c, state.self, crdt.Down), d.Scale)
		}
		if d.Sides&crdt.Up != 0 {
			cost.Up = crdt.Decimal(a.total(c, state.self, crdt.Up), d.Scale)
		}
		out = append(out, cost)
	})
	return out, err
}
