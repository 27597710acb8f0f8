package functions

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"

	"github.com/selvedge-db/selvedge/value"
)

// effects holds digests of the writes of a dry run.
type effects map[effectTarget]*effect

// effectTarget groups the writes that can be compared.
type effectTarget struct {
	what uint64 // a digest of the method and its first argument, such as the collection
	key  string // the first scanned row that the write names, if any
	bulk bool   // it is a part of the parameters of a query with a loop, which runs may cut into batches differently
}

type effect struct {
	first  uint64
	counts map[uint64]int
}

func digest(name string, v value.Value) uint64 {
	sum := sha256.Sum256(value.AppendJSON([]byte(name), v))
	return binary.BigEndian.Uint64(sum[:])
}

func (e effects) add(target effectTarget, write uint64, times int) {
	if e[target] == nil {
		e[target] = &effect{first: write, counts: map[uint64]int{}}
	}
	if e[target].counts[write] += times; target.bulk {
		e[target].counts[write] = 1
	}
}

func (e effects) merge(other effects) {
	for target, writes := range other {
		for write, times := range writes.counts {
			e.add(target, write, times)
		}
	}
}

// withoutKeys merges the writes of all rows. Runs can file one write under different keys, because it may name a row of a later page.
func (e effects) withoutKeys() effects {
	merged := effects{}
	for target, writes := range e {
		for write, times := range writes.counts {
			merged.add(effectTarget{what: target.what, bulk: target.bulk}, write, times)
		}
	}
	return merged
}

// contradict reports whether both runs write a row, and other begins with a write that e lacks. That holds even if they did not get
// equally far. The order is no evidence, because rows of several regions can name the same row.
func (e effects) contradict(other effects) bool {
	all := e.withoutKeys()
	for target, theirs := range other {
		if e[target] != nil && target.key != "" && all[effectTarget{what: target.what, bulk: target.bulk}].counts[theirs.first] == 0 {
			return true
		}
	}
	return false
}

func (e effects) equal(other effects) bool {
	ours, theirs := e.withoutKeys(), other.withoutKeys()
	return ours.includes(theirs) && theirs.includes(ours)
}

// includes ignores a query with a loop that only other has, because its text may list the rows of a batch.
func (e effects) includes(other effects) bool {
	for target, theirs := range other {
		if ours := e[target]; ours == nil && !target.bulk || ours != nil && !maps.Equal(ours.counts, theirs.counts) {
			return false
		}
	}
	return true
}

// keyIn returns the first key of a scanned row in a value, or "".
func (s *splitCheck) keyIn(v value.Value) string {
	if v.Kind() == value.KindString && s.keys[v.Str()] {
		return v.Str()
	}
	for _, item := range v.Items() {
		if key := s.keyIn(item); key != "" {
			return key
		}
	}
	for _, m := range v.Members() {
		if key := s.keyIn(m.Value); key != "" {
			return key
		}
	}
	return ""
}

// recordParameters records the parameters of a query with a loop, each item of a list by itself.
func (r *dryRun) recordParameters(query uint64, path string, v value.Value, withScalars bool) {
	switch v.Kind() {
	case value.KindObject:
		for _, m := range v.Members() {
			r.recordParameters(query, path+"."+m.Name, m.Value, withScalars)
		}
	case value.KindArray:
		for _, item := range v.Items() {
			r.effects.add(effectTarget{query, r.keyIn(item), true}, digest(path, item), 1)
		}
	default:
		if withScalars {
			r.effects.add(effectTarget{what: query, bulk: true}, digest(path, v), 1)
		}
	}
}
