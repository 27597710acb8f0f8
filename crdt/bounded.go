package crdt

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// A bounded counter stays within its bounds although every location changes it without coordination. It uses escrow: of a stock of 10
// with a minimum of 0, one replica may hold the rights to subtract 6, and another 4. Each replica, identified by its origin, may lower the
// counter by its Down rights and raise it by its Up rights. A change spends rights of one side and creates as many of the other, where
// those sides are bounded. A separate operation transfers rights between origins.
//
// The state of a bounded counter is kept outside the document's tree of fields, and no insert, unset or removal clears it. Clearing
// would lose a concurrent change together with the rights that it spent. The tree records only whether the field is visible
// (Node.Counted). Every write is therefore a delta: writing 7 over 10 subtracts 3, and creating a document with 500 adds 500
// to the hidden value of the counter.
//
// The state consists only of sums, so merging needs no timestamps and there is no history to compact.

// Sides selects the lower bound of a counter, the upper bound, or both.
type Sides uint8

const (
	Down Sides = 1 << iota // the lower bound: rights to subtract
	Up                     // the upper bound: rights to add
)

// Rights are the amounts that one origin may subtract and add, not counting Bounds.Initial.
type Rights struct {
	Origin   clock.Origin
	Down, Up int64
}

// Of returns the rights of one side.
func (r Rights) Of(side Sides) int64 {
	if side == Down {
		return r.Down
	}
	return r.Up
}

// BoundedCounter is the state of a bounded counter.
type BoundedCounter struct {
	Path   value.Path
	Sum    int64    // the value, in units of 10^-scale
	Rights []Rights // sorted by origin; an uncommitted transaction has origin 0
}

// isZero reports whether the state equals that of a counter that was never changed.
func (b *BoundedCounter) isZero() bool {
	return b.Sum == 0 && !slices.ContainsFunc(b.Rights, func(r Rights) bool { return r.Down != 0 || r.Up != 0 })
}

// rightsOf returns the rights of an origin, and adds an entry for it if there is none.
func (b *BoundedCounter) rightsOf(o clock.Origin) *Rights {
	i, found := slices.BinarySearchFunc(b.Rights, o, func(r Rights, o clock.Origin) int { return int(int64(r.Origin) - int64(o)) })
	if !found {
		b.Rights = slices.Insert(b.Rights, i, Rights{Origin: o})
	}
	return &b.Rights[i]
}

// Bounded returns the state of the bounded counter at a path, or the zero state if it was never changed. The caller must not
// modify it.
func (d *Document) Bounded(path value.Path) BoundedCounter {
	if i, found := d.findBounded(path); found {
		return d.bounded[i]
	}
	return BoundedCounter{Path: path}
}

// Counters lists the bounded counters with a non-zero state, sorted by path, for package codec. The caller must not
// modify them.
func (d *Document) Counters() []BoundedCounter {
	if !slices.ContainsFunc(d.bounded, func(b BoundedCounter) bool { return b.isZero() }) {
		return d.bounded
	}
	return slices.DeleteFunc(slices.Clone(d.bounded), func(b BoundedCounter) bool { return b.isZero() })
}

// OnlyCounters returns the part of an expired document that must be kept: its bounded counters. ok is false if it has
// none.
func (d *Document) OnlyCounters() (kept *Document, ok bool) {
	all := d.Counters()
	return &Document{touched: d.touched, bounded: all}, len(all) > 0
}

// SetCounters adds bounded counters to a document that was just restored.
func (d *Document) SetCounters(all []BoundedCounter) {
	for _, b := range all {
		counter := d.counterAt(b.Path)
		counter.Sum += b.Sum
		for _, r := range b.Rights {
			rights := counter.rightsOf(r.Origin)
			rights.Down, rights.Up = rights.Down+r.Down, rights.Up+r.Up
		}
	}
}

func (d *Document) findBounded(path value.Path) (int, bool) {
	return slices.BinarySearchFunc(d.bounded, path, func(b BoundedCounter, path value.Path) int { return slices.Compare(b.Path, path) })
}

func (d *Document) counterAt(path value.Path) *BoundedCounter {
	i, found := d.findBounded(path)
	if !found {
		d.bounded = slices.Insert(d.bounded, i, BoundedCounter{Path: slices.Clone(path)})
	}
	return &d.bounded[i]
}

// account applies a change (OpCount) or a transfer of rights by origin o to the state of its counter. Sums wrap around, as
// those of other counters do.
func (d *Document) account(o clock.Origin, op *Op) {
	b := d.counterAt(op.Path)
	from := b.rightsOf(o)
	if op.Kind == OpCount {
		b.Sum += op.Number
		if op.Sides&Down != 0 {
			from.Down += op.Number
		}
		if op.Sides&Up != 0 {
			from.Up -= op.Number
		}
		return
	}
	if op.Sides&Down != 0 {
		from.Down -= op.Number
		b.rightsOf(op.To).Down += op.Number
		return
	}
	from.Up -= op.Number
	b.rightsOf(op.To).Up += op.Number
}

// markCounted makes the field of a bounded counter visible, unless a later write has cleared it. The counter keeps its value in
// both cases.
func (m *merge) markCounted(n *Node) {
	if m.stamp.Compare(n.Stamp) < 0 {
		return
	}
	n.setRegister(Scalar, value.Int(0))
	n.Counted, n.Stamp = true, m.stamp
}

// CountFromHidden corrects the deltas that Difference computed for this document. Difference sees only visible values, but the
// bounded counter of a removed field may still be non-zero. old and existed are the arguments that Difference was given.
func (d *Document) CountFromHidden(old value.Value, existed bool, ops []Op, decls Declarations) {
	for i := range ops {
		if ops[i].Kind != OpCount {
			continue
		}
		visible := int64(0)
		if v, _ := old.At(ops[i].Path); existed {
			visible, _ = Units(v, decls.At(ops[i].Path).Scale)
		}
		ops[i].Number += visible - d.Bounded(ops[i].Path).Sum
	}
}

// showCounters copies the sums into the visible counter nodes of the tree.
func (d *Document) showCounters(decls Declarations) {
	for i := range d.bounded {
		n := &d.root
		for _, name := range d.bounded[i].Path {
			at, found := n.find(name)
			if !found {
				n = nil
				break
			}
			n = n.Children[at].Node
		}
		if n != nil && n.Counted {
			n.Value = Decimal(d.bounded[i].Sum, decls.At(d.bounded[i].Path).Scale)
		}
	}
}

// Bounds are the limits of a counter, in units of its scale. The zero value is unbounded.
type Bounds struct {
	Sides    Sides
	Min, Max int64
}

// Initial returns the rights of a counter that is still at its initial value, 0.
func (b Bounds) Initial() Rights { return Rights{Down: -b.Min, Up: b.Max} }

// Headroom returns how far a counter at sum is from the bound of a side. This equals the rights of all locations together.
func (b Bounds) Headroom(sum int64, side Sides) int64 {
	if side == Down {
		return sum - b.Min
	}
	return b.Max - sum
}

// parse reads one bound.
func (b *Bounds) parse(name string, v value.Value, scale int) error {
	units, exact := Units(v, scale)
	if !exact || units > MaxCount || units < -MaxCount {
		return fmt.Errorf("%s must be a number with at most %d digits after the point (the scale), and within 2^53 units of its last digit from 0", name, scale)
	}
	if name == "min" {
		if units > 0 {
			return fmt.Errorf("min is %s and must be 0 or less, since a counter begins at 0; use 0 to forbid negative values", v)
		}
		b.Sides, b.Min = b.Sides|Down, units
		return nil
	}
	if units < 0 {
		return fmt.Errorf("max is %s and must be 0 or more, since a counter begins at 0", v)
	}
	b.Sides, b.Max = b.Sides|Up, units
	return nil
}

// appendMembers appends the bounds to the JSON members of a declaration.
func (b Bounds) appendMembers(out []value.Member, scale int) []value.Member {
	if b.Sides&Up != 0 {
		out = append(out, value.Member{Name: "max", Value: Decimal(b.Max, scale)})
	}
	if b.Sides&Down != 0 {
		out = append(out, value.Member{Name: "min", Value: Decimal(b.Min, scale)})
	}
	return out
}
