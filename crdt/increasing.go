package crdt

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// An increasing field is a max register that can be closed, like the top bid of an auction. Each write (a raise) adds a candidate
// value, and a seal ends the bidding. Both carry a stamp: the commit timestamp and the id of the replica that wrote them. Readers see
// the best candidate that is not later than the earliest seal.
//
// A plain max register keeps only the last candidate of each replica. That is not enough here. Suppose Paris bids 10 at time 1 and 20
// at time 3, and then learns that Tokyo sealed at time 2: the result must go back to 10. Every candidate is therefore kept until it
// is stable, that is, until every location has it. A seal that arrives afterwards cannot exclude it, so only the best stable
// candidate is needed. Discarding such stable history is called folding; the parameter stable is the version vector that covers it.
//
// A field is a Node of the document's tree. The node's register holds the value that was assigned to it, and its Slots hold the
// candidates and the seals, the earliest seal first.

// Seal closes an increasing field to later writes.
type Seal struct {
	Stamp clock.Stamp
	At    clock.Time // the time of Stamp, which is kept when folding clears the stamp
}

// excludes reports whether a candidate with this stamp came too late for the seal. A folded (zero) stamp never does.
func (s Seal) excludes(stamp clock.Stamp) bool {
	return !stamp.IsZero() && (clock.Stamp{Time: s.At, Origin: s.Stamp.Origin}).Less(stamp)
}

// NotRaisedError refuses a write that does not raise an increasing field.
type NotRaisedError struct {
	Path    value.Path
	Present value.Value // the current value
	Removes bool        // the write removes the field
}

func (e *NotRaisedError) Error() string {
	if e.Removes {
		return fmt.Sprintf("%q only increases: it cannot be removed or replaced by something else; remove the document to reset it", e.Path.String())
	}
	return fmt.Sprintf("%q only increases: write a value greater than the current %.200s", e.Path.String(), value.AppendJSON(nil, e.Present))
}

// SealedError refuses a transaction that raises or seals a field which is already sealed in its snapshot.
type SealedError struct {
	Path value.Path
	At   clock.Time
}

func (e *SealedError) Error() string {
	return fmt.Sprintf("%q is sealed since %s: it can no longer be changed", e.Path.String(), e.At)
}

func compareSeals(a, b Seal) int {
	return clock.Stamp{Time: a.At, Origin: a.Stamp.Origin}.Compare(clock.Stamp{Time: b.At, Origin: b.Stamp.Origin})
}

// raise adds the value of the operation being merged as a candidate. It replaces an earlier candidate of the same transaction.
func (m *merge) raise(n *Node) {
	s := n.slots()
	if m.refuseSealed(s) {
		return
	}
	s.Raises = slices.DeleteFunc(s.Raises, func(c Candidate) bool { return c.Stamp == m.stamp })
	s.Raises = append(s.Raises, Candidate{Value: m.op.Value, Stamp: m.stamp})
	sortCandidates(s.Raises)
}

// seal adds a seal. Keeping only the earliest would be wrong: inserting the document again clears the seals that the writer has
// seen, and an insert in flight may have seen only the earliest. So all seals are kept until they are stable.
func (m *merge) seal(n *Node) {
	s := n.slots()
	if m.refuseSealed(s) || slices.ContainsFunc(s.Seals, func(x Seal) bool { return x.Stamp == m.stamp }) {
		return
	}
	s.Seals = append(s.Seals, Seal{Stamp: m.stamp, At: m.stamp.Time})
	slices.SortFunc(s.Seals, compareSeals)
}

// refuseSealed fails an uncommitted local transaction (its stamp is Pending) that changes a field which an earlier transaction
// has sealed, and reports whether it did.
func (m *merge) refuseSealed(s *Slots) bool {
	if m.stamp != Pending || len(s.Seals) == 0 || s.Seals[0].Stamp == Pending {
		return false
	}
	if m.err == nil {
		m.err = &SealedError{Path: slices.Clone(m.path), At: s.Seals[0].At}
	}
	return true
}

// clearSeals removes the seals that happened before the operation being merged.
func (m *merge) clearSeals(list []Seal) []Seal {
	return slices.DeleteFunc(list, func(s Seal) bool { return m.seen(s.Stamp) })
}

// ExcludedBy returns the raises of a field that have stopped counting with the merge of one transaction, and the seal that excludes
// them. The transaction has brought either the raise or that seal.
func (d *Document) ExcludedBy(stamp clock.Stamp, path value.Path) (raises []Candidate, by Seal) {
	s := d.slotsAt(path)
	if s == nil || len(s.Seals) == 0 {
		return nil, Seal{}
	}
	by = s.Seals[0]
	for _, c := range s.Raises {
		wasExcluded := by.Stamp != stamp || len(s.Seals) > 1 && s.Seals[1].excludes(c.Stamp)
		if by.excludes(c.Stamp) && (c.Stamp == stamp || !wasExcluded) {
			raises = append(raises, c)
		}
	}
	return raises, by
}

// eligible returns the candidates that no seal excludes, including those written while the field was declared a plain maximum.
func (s *Slots) eligible() []Candidate {
	return slices.DeleteFunc(slices.Concat(s.Raises, s.Max), func(c Candidate) bool {
		return len(s.Seals) > 0 && s.Seals[0].excludes(c.Stamp)
	})
}

// highest returns the value of an increasing field: the best, in the order that c defines, of the eligible candidates and base.
// base, if present, is the register's value, assigned at stamp. The field is absent if it was sealed before any raise.
func (c contest) highest(base value.Value, present bool, stamp clock.Stamp, s *Slots) (value.Value, bool) {
	if present && len(s.Seals) > 0 && s.Seals[0].excludes(stamp) {
		base, present = value.Value{}, false
	}
	if list := s.eligible(); len(list) > 0 {
		return c.winner(base, present, stamp, list), true
	}
	return base, present
}

// adoptMax moves into Raises the stable candidates that were written while the field was still declared as a plain maximum.
func (s *Slots) adoptMax(stable clock.Vector) {
	s.Max = slices.DeleteFunc(s.Max, func(c Candidate) bool {
		if covers(stable, c.Stamp) {
			s.Raises = append(s.Raises, c)
			return true
		}
		return false
	})
	sortCandidates(s.Raises)
}

// foldRaises drops the stable candidates that can no longer win: those that a seal excludes, and all but the best of the others.
func (c contest) foldRaises(s *Slots, stable clock.Vector) {
	var best clock.Stamp
	list := slices.DeleteFunc(s.eligible(), func(x Candidate) bool { return !covers(stable, x.Stamp) })
	if len(list) > 0 {
		best = list[c.best(list)].Stamp
	}
	s.Raises = slices.DeleteFunc(s.Raises, func(x Candidate) bool { return covers(stable, x.Stamp) && (len(list) == 0 || x.Stamp != best) })
}

// foldSeals drops every stable seal except the earliest seal. An operation that clears the earliest also clears the stable ones.
func foldSeals(list []Seal, stable clock.Vector) []Seal {
	if len(list) < 2 {
		return list
	}
	first := list[0]
	return slices.DeleteFunc(list, func(s Seal) bool { return s != first && covers(stable, s.Stamp) })
}

// foldIncreasing moves the result into the register once everything at the node is stable. Only the time of the seal is kept.
// It returns false, and changes nothing, if the children of the node must be folded first.
func (n *Node) foldIncreasing(decl *declared) bool {
	s := n.Slots
	var sealOnly *Slots
	if len(s.Seals) > 0 {
		sealOnly = &Slots{Seals: []Seal{{At: s.Seals[0].At}}}
	}
	shown, present := n.show(decl) // the value that readers see
	switch {
	case !present:
		n.setRegister(Absent, value.Value{})
	case shown.Kind() != value.KindObject:
		n.setRegister(Scalar, shown)
	case n.State == Object && value.Identical(shown, n.assemble(decl)): // the children already hold the winning object
	case n.membersFolded(): // the children have no merge metadata left, so the winning object can replace them
		*n = *plainNode(shown, clock.Stamp{})
	default:
		return false
	}
	n.Slots = sealOnly
	return true
}

// Sealed returns the earliest seal of an increasing field. Its stamp is zero once it is folded, which happens only when every
// location has it.
func (d *Document) Sealed(path value.Path) (Seal, bool) {
	s := d.slotsAt(path)
	if s == nil || len(s.Seals) == 0 {
		return Seal{}, false
	}
	return s.Seals[0], true
}

func (d *Document) slotsAt(path value.Path) *Slots {
	n := &d.root
	for _, name := range path {
		i, found := n.find(name)
		if !found {
			return nil
		}
		n = n.Children[i].Node
	}
	return n.Slots
}
