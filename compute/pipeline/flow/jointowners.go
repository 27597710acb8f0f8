package flow

import (
	"bytes"
	"slices"
)

// A result can have a value that several subjects have supplied, such as the key of its group. If a later operator stores that row, it
// must stay until all of them are erased. They count as one joint owner, which has their hashes, because the row outlives the first erasure.

// The first bytes of the owners that are not names.
const (
	jointOwner  = 1 // holders follow
	hashedOwner = 2 // within those: a Subjects.Hash follows
)

func (r *Run) ownerErased(owner []byte) bool {
	switch owner[0] {
	case hashedOwner:
		return r.subjects.HashErased(owner[1:])
	case jointOwner:
		for o := range texts(owner[1:]) {
			if !r.anyErased(o) {
				return false
			}
		}
		return true
	}
	return r.subjects.Erased(owner)
}

// mayStoreResults reports whether the rows of a window can reach the state of another operator.
func (q *query) mayStoreResults() bool { return q.Rate != nil || len(q.downstream) > 0 }

// valueOwners returns the owners of a result that has a value with some holders.
func (o *windowBase) valueOwners(h holders) owners {
	common := h.owners()
	if !o.q.mayStoreResults() || hasText(h, common) { // the erasure of all holders would include one of common
		return common
	}
	var each [][]byte
	for holder := range texts(h) {
		var hashed []byte
		for owner := range texts(holder) {
			if len(owner) > 0 && owner[0] != jointOwner {
				owner = append([]byte{hashedOwner}, o.r.subjects.Hash(owner)...)
			}
			hashed = appendText(hashed, owner)
		}
		if hashed != nil {
			each = append(each, appendText(nil, hashed))
		}
	}
	slices.SortFunc(each, bytes.Compare) // equal holders give equal owners
	return common.union(appendText(nil, append([]byte{jointOwner}, slices.Concat(each...)...)))
}
