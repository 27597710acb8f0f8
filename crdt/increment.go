package crdt

import (
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// Sum returns the exact value of the counter at path after an increment. A null counts as 0. The error is a *NotExpressible.
func Sum(path value.Path, current, amount value.Value, decl Declaration) (value.Value, error) {
	var d difference
	sum, _ := d.units(path, amount, decl)
	if !current.IsNull() {
		units, _ := d.units(path, current, decl)
		sum += units
	}
	return Decimal(sum, decl.Scale), d.err
}

// CountFromZero rewrites the result of Difference, so that a counter that appears at path gets a delta instead of a base. Concurrent
// bases replace each other, whereas deltas add up. A bounded counter has no base anyway.
func CountFromZero(ops []Op, path value.Path, decl Declaration) []Op {
	if decl.Type != Counter || decl.Disputed {
		return ops
	}
	for i, op := range ops {
		if op.Kind != OpAssign && op.Kind != OpInsert || !path.HasPrefix(op.Path) {
			continue
		}
		below := path[len(op.Path):]
		base, _ := op.Value.At(below)
		units, exact := Units(base, decl.Scale)
		if !exact {
			continue
		}
		delta := Op{Kind: OpDelta, Path: path, Number: units}
		if len(below) == 0 {
			ops[i] = delta
			return ops
		}
		ops[i].Value = withoutPath(op.Value, below)
		return append(ops, delta)
	}
	return ops
}

func withoutPath(object value.Value, path value.Path) value.Value {
	if len(path) == 1 {
		return object.Without(path[0])
	}
	member, _ := object.Get(path[0])
	return object.With(path[0], withoutPath(member, path[1:]))
}

// RebaseIncrements returns the operations of an entry without the inserts of first increments whose content the document has by now.
// Repeating such an insert would reset the counters. Only CountFromZero puts a delta below an insert.
func RebaseIncrements(ops []Op, document value.Value) []Op {
	return slices.DeleteFunc(slices.Clone(ops), func(insert Op) bool {
		if insert.Kind != OpInsert || !slices.ContainsFunc(ops, func(op Op) bool { return op.Kind == OpDelta && op.Path.HasPrefix(insert.Path) }) {
			return false
		}
		current, _ := document.At(insert.Path)
		return value.Identical(current, value.MergePatch(current, insert.Value, true, true))
	})
}
