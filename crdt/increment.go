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

// RebaseIncrements rewrites the operations of an entry for a document that others may have created since. Repeating the insert of a first
// increment would reset the counters, so it gives way to writes of the fields that the document lacks. An insert that contradicts the
// document stays. absent has an unset for each of these fields. Only CountFromZero puts a delta below an insert.
func RebaseIncrements(ops []Op, document value.Value) (rebased, absent []Op) {
	for _, op := range ops {
		if op.Kind == OpInsert && slices.ContainsFunc(ops, func(o Op) bool { return o.Kind == OpDelta && o.Path.HasPrefix(op.Path) }) {
			current, _ := document.At(op.Path)
			if writes, agrees := appendMissing(nil, op.Path, current, op.Value); agrees {
				for _, w := range writes {
					rebased, absent = append(rebased, w), append(absent, Op{Kind: OpUnset, Path: w.Path})
				}
				continue
			}
		}
		rebased = append(rebased, op)
	}
	return rebased, absent
}

// appendMissing appends a write for each field of wanted that current lacks, and reports whether they agree in all others.
func appendMissing(writes []Op, path value.Path, current, wanted value.Value) (_ []Op, agrees bool) {
	if current.Kind() != value.KindObject || wanted.Kind() != value.KindObject {
		return writes, value.Identical(current, wanted)
	}
	for _, m := range wanted.Members() {
		switch member, found := current.Get(m.Name); {
		case found:
			if writes, agrees = appendMissing(writes, path.With(m.Name), member, m.Value); !agrees {
				return nil, false
			}
		case m.Value.Kind() == value.KindObject:
			writes = append(writes, Op{Kind: OpInsert, Path: path.With(m.Name), Value: m.Value})
		default:
			writes = append(writes, Op{Kind: OpAssign, Path: path.With(m.Name), Value: m.Value})
		}
	}
	return writes, true
}
