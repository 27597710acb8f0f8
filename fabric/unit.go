package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// completeUnits extends the operations on a document so that each schema.Unit (fields that share a constraint) is written whole
// or not at all. Absent fields are unset explicitly, or a concurrent write of them would survive the merge.
func (d *writing) completeUnits(ops []crdt.Op) []crdt.Op {
	if !d.exists || len(ops) == 0 {
		return ops
	}
	inserted := slices.ContainsFunc(ops, func(op crdt.Op) bool { return len(op.Path) == 0 })
	units, rules := d.collection.Units, d.mergeRules()
	retains := mergesRetained(d.collection)
	if retains {
		units = withRetainedUnit(units, d.assignsWhole)
	}
	for _, u := range units {
		// Locations can declare a merge rule and a constraint for one field concurrently. The merge rule then wins.
		topFields := slices.DeleteFunc(slices.Clone(u.TopLevelFields), func(top string) bool { return rules.Below(value.Path{top}) })
		inUnit := func(op crdt.Op) bool { return len(op.Path) > 0 && slices.Contains(topFields, op.Path[0]) }
		if !inserted && !slices.ContainsFunc(ops, inUnit) {
			continue
		}
		if !inserted {
			ops = slices.DeleteFunc(ops, inUnit)
			for _, top := range topFields {
				if v, exists := d.value.Get(top); exists {
					ops = append(ops, assignOp(top, v))
				}
			}
		}
		ops = append(ops, unsetOps(d.value, topFields, u.Paths)...)
		if retains && d.assignsWhole {
			ops = withWholeObjects(ops, slices.DeleteFunc(topFields, func(top string) bool { return !isMessageField(top) }))
		}
	}
	return ops
}

// assignOp returns the operation that writes a whole top-level field of the document.
func assignOp(top string, v value.Value) crdt.Op {
	kind := crdt.OpAssign
	if v.Kind() == value.KindObject {
		kind = crdt.OpInsert
	}
	return crdt.Op{Kind: kind, Path: value.Path{top}, Value: v}
}

// unsetOps returns the operations that unset the absent paths under the given top-level fields. It uses the shortest absent
// prefix of a path, because a longer one would create the objects along it.
func unsetOps(doc value.Value, topFields []string, paths []value.Path) []crdt.Op {
	var out []crdt.Op
	for _, path := range paths {
		if !slices.Contains(topFields, path[0]) {
			continue
		}
		at := doc
		for i, name := range path {
			v, exists := at.Get(name)
			if !exists && at.Kind() == value.KindObject {
				absent := path[:i+1]
				if !slices.ContainsFunc(out, func(op crdt.Op) bool { return slices.Equal(op.Path, absent) }) {
					out = append(out, crdt.Op{Kind: crdt.OpUnset, Path: slices.Clone(absent)})
				}
				break
			}
			at = v
		}
	}
	return out
}
