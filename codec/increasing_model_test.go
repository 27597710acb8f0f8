package codec

import (
	"slices"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// increasing is the model's increasing field "i". Like the top bid of an auction, it can only rise, as compared by its member
// "amount", until a seal closes it to further writes.

var increasing = value.Path{"i"}

// bid adjusts the new document next so that it either keeps the increasing field or, at random and unless it is sealed, raises
// it. No other change is allowed.
func (l *modelLocation) bid(key string, old value.Value, existed bool, next value.Value, exists bool) (value.Value, error) {
	d, err := l.load(key)
	if err != nil || !exists {
		return next, err
	}
	present, hasField := old.Get("i")
	if !existed {
		present, hasField = value.Value{}, false
	}
	if _, sealed := d.Sealed(increasing); (sealed && existed) || l.w.IntN(3) > 0 {
		if hasField {
			return next.With("i", present), nil
		}
		return next.Without("i"), nil
	}
	amount, _ := present.Get("amount")
	n, _ := amount.Int64()
	return next.With("i", value.Object(value.Member{Name: "amount", Value: number(int(n) + 1 + l.w.IntN(5))},
		value.Member{Name: "bidder", Value: number(l.w.IntN(9))})), nil
}

// seal occasionally adds a seal to an update of an existing document.
func (l *modelLocation) seal(key string, existed, exists bool, ops []crdt.Op) ([]crdt.Op, error) {
	d, err := l.load(key)
	if _, sealed := d.Sealed(increasing); err != nil || sealed || !existed || !exists || l.w.IntN(8) > 0 {
		return ops, err
	}
	return append(ops, crdt.Op{Kind: crdt.OpSeal, Path: increasing}), nil
}

// keepLastOfOrigin discards all but the last value that each origin (replica) offered for the field, as an ordinary max field does.
func keepLastOfOrigin(n *crdt.Node) {
	if n.Slots != nil {
		list := n.Slots.Raises
		n.Slots.Raises = slices.DeleteFunc(slices.Clone(list), func(c crdt.Candidate) bool {
			return slices.ContainsFunc(list, func(d crdt.Candidate) bool { return d.Stamp.Origin == c.Stamp.Origin && c.Stamp.Less(d.Stamp) })
		})
	}
	for _, c := range n.Children {
		keepLastOfOrigin(c.Node)
	}
}

// restMost returns how many bytes of metadata a record may have once all locations have all writes. A sealed record also keeps
// the seal and the sealed value.
func restMost(rec []byte) int {
	if d, err := DecodeDocument(rec); err == nil {
		if _, sealed := d.Sealed(increasing); sealed {
			return 96
		}
	}
	return 32
}
