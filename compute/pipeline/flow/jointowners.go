package flow

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// A result can have a value that several subjects have supplied, such as the key of its group. That row must stay until all of them are
// erased. They count as one joint owner. A stored one has their hashes, because the row outlives the first erasure.

// The first bytes of the owners that are not names.
const (
	jointOwner  = 1 // holders follow
	hashedOwner = 2 // within those: a Subjects.Hash follows
)

// maxJointBytes keeps the joint owners of results that derive from other results within maxOwnersBytes.
const maxJointBytes = 1 << 10

// combinedMark divides the owners of a result of several subjects' rows. Those after it have supplied only some of its values, such as
// an item of a list. Their erasure cannot remove the row without losing the others' result, so it waits until the row has left the state.
// Older versions read the mark as a joint owner that is never erased.
var combinedMark = append([]byte{jointOwner}, anonymousValue...)

// split returns the owners before and after combinedMark.
func (a owners) split() (whole, partial owners) {
	end := 0
	for name := range texts(a) {
		next := end + uvarintLen(len(name)) + len(name)
		if bytes.Equal(name, combinedMark) {
			return a[:end:end], a[next:]
		}
		end = next
	}
	return a, nil
}

// combined returns the owners of a group's result, given those of all its rows and those of its values.
func combined(contributors, values owners) owners {
	return contributors.union(appendText(nil, combinedMark)).union(values)
}

// verdictOf judges tracked owners.
func (r *Run) verdictOf(o owners) Verdict {
	verdict, limit := Keep, Remove
	if o.isOverflow() && len(o) > 1 {
		verdict = Undecided
	}
	for name := range texts(o) {
		switch {
		case bytes.Equal(name, combinedMark):
			limit = Undecided
		case len(name) > 0:
			verdict = max(verdict, min(limit, r.ownerVerdict(name)))
		}
	}
	return verdict
}

func (r *Run) ownerVerdict(owner []byte) Verdict {
	switch {
	case owner[0] == jointOwner:
		verdict := Remove
		for o := range texts(owner[1:]) {
			if verdict = min(verdict, r.holderVerdict(o)); verdict == Keep {
				break
			}
		}
		return verdict
	case owner[0] == hashedOwner && r.subjects.HashErased(owner[1:]), owner[0] != hashedOwner && r.subjects.Erased(owner):
		return Remove
	}
	return Keep
}

func (r *Run) holderVerdict(o owners) Verdict {
	if len(o) == 0 || bytes.Equal(o, nobody) {
		return Undecided
	}
	return r.verdictOf(o)
}

// mayStoreResults reports whether the rows of a window can reach the state of another operator.
func (o *windowBase) mayStoreResults() bool {
	return o.q.Rate != nil || len(o.q.downstream) > 0 || o.r.plan.Program.UsesCache
}

// valueOwners returns the owners of a result that has a value with some holders.
func (o *windowBase) valueOwners(h holders) owners {
	if bytes.Equal(h, anonymousValue) {
		return nobody
	}
	if only, ok := h.only(); ok {
		return only
	}
	common := h.owners()
	if hasText(h, common) && !bytes.Equal(common, nobody) { // the erasure of all holders would include one of common
		return common
	}
	if o.mayStoreResults() || len(h) > maxJointBytes {
		h = o.hashed(h)
	}
	return common.union(appendText(nil, append([]byte{jointOwner}, h...)))
}

// hashed replaces the names in a list by their hashes, and the holders beyond maxJointBytes by an overflow.
func (o *windowBase) hashed(h holders) holders {
	var each [][]byte
	size, overflows := 0, false
	for holder := range texts(h) {
		var hashed []byte
		for owner := range texts(holder) {
			if len(owner) > 0 && owner[0] != jointOwner {
				owner = append([]byte{hashedOwner}, o.r.subjects.Hash(owner)...)
			}
			hashed = appendText(hashed, owner)
		}
		if size += len(hashed); size > maxJointBytes && len(each) > 0 {
			overflows = true
		} else {
			each = append(each, appendText(nil, hashed))
		}
	}
	if overflows {
		each = append(each, appendText(nil, []byte(nobody)))
	}
	slices.SortFunc(each, bytes.Compare) // equal holders give equal owners
	return slices.Concat(each...)
}

// Subjects returns the lines of fabric.SubjectsProperty for a message that holds the row: the names of its subjects, and a condition
// for each value that several have supplied. nowMs is the time of the step.
func (r *Row) Subjects(s Subjects, nowMs int64) []string {
	if len(r.owners) == 0 {
		return []string{UnknownSubjects(nowMs)}
	}
	return subjectLister{&Run{subjects: s}, nowMs}.lines(r.owners)
}

// UnknownSubjects returns the line of Row.Subjects for a row whose subjects are not recorded.
func UnknownSubjects(nowMs int64) string {
	return subjectLister{nowMs: nowMs}.allOf(untrackedValue).String()
}

// Subjects is Row.Subjects for the values that the error of a result row may quote.
func (f *Fault) Subjects(s Subjects, nowMs int64) []string {
	return subjectLister{&Run{subjects: s}, nowMs}.lines(f.owners)
}

// subjectLister writes owners as lines of fabric.SubjectsProperty.
type subjectLister struct {
	r     *Run
	nowMs int64
}

// lines writes a combinedMark that no contributor precedes as a condition that is never met.
func (l subjectLister) lines(o owners) (lines []string) {
	for owner := range texts(o) {
		switch {
		case len(owner) == 0:
		case bytes.Equal(owner, combinedMark) && len(lines) > 0: // those already stand for the other contributors
		case bytes.Equal(owner, combinedMark):
			lines = append(lines, "[[]]")
		case owner[0] == jointOwner:
			lines = append(lines, l.allOf(owner[1:]).String())
		default:
			lines = append(lines, string(owner))
		}
	}
	return slices.Compact(lines)
}

func (l subjectLister) allOf(h holders) value.Value {
	var all []value.Value
	for holder := range texts(h) {
		var anyOf []value.Value
		if len(holder) == 0 || owners(holder).isOverflow() {
			anyOf = append(anyOf, value.Int(l.nowMs))
		}
		partial := false
		for owner := range texts(holder) {
			switch {
			case len(owner) == 0:
			case bytes.Equal(owner, combinedMark):
				partial = true
			case partial: // it may or may not have supplied this value
				anyOf = append(anyOf, value.OwnItems([]value.Value{value.OwnItems([]value.Value{l.term(owner)}), value.OwnItems([]value.Value{value.Int(l.nowMs)})}))
			default:
				anyOf = append(anyOf, l.term(owner))
			}
		}
		all = append(all, value.OwnItems(anyOf))
	}
	return value.OwnItems(all)
}

func (l subjectLister) term(owner []byte) value.Value {
	switch owner[0] {
	case jointOwner:
		return l.allOf(owner[1:])
	case hashedOwner:
		return value.String(string(owner[1:]))
	}
	return value.String(l.r.subjects.Hash(owner))
}
