// Package guard wraps a store so that queries see only what one caller may see.
//
// Guarantees: no query reads, finds, counts or writes anything through a guarded store that the caller's rights
// (package access/policy) forbid, regardless of its plan.
//
//   - A collection without any right does not exist: it is in no list, no graph and no error.
//   - An invisible document does not exist either. Visible documents lack their hidden fields, and the hash in their
//     revisions covers only the visible fields, because the real hash would let a caller test guesses of hidden values.
//   - An index that has a hidden field does not exist. Other indexes show the entries of visible documents.
//   - Inverted indexes are the exception: hits, scores and expansions are those of a collection that has only the visible documents,
//     without any field that is hidden in some document. A view exists only for a caller who may read all its collections.
//   - Count and Within count visible documents. Estimates are unfiltered: they are for planners alone, and plans made
//     with them are shown without estimates.
//   - Memberships (attributes that roles look up in collections, such as a caller's teams) are never older than the snapshot or transaction.
//   - A time series is readable only if row conditions use nothing but its key fields, and no field is hidden.
//   - A caller changes only visible documents, and the result must be one that the caller may write. Hidden fields keep
//     their values.
//
// Not guaranteed: a caller may learn that a key or a unique value exists from a refused
// write, or from timing.
//
// Errors: forbidden actions fail with *policy.DeniedError. Errors of the store are redacted.
package guard

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
)

// Store returns a store that enforces r. With nil rights it returns inner.
func Store(inner rows.Store, r *policy.Rights) rows.Store {
	if r == nil {
		return inner
	}
	return &store{inner: inner, rights: r}
}

// Transaction wraps an open transaction so that it enforces r.
func Transaction(inner rows.Transaction, r *policy.Rights) rows.Transaction {
	if r == nil {
		return inner
	}
	return newTransaction(inner, r, "")
}

type store struct {
	inner  rows.Store
	rights *policy.Rights
	region Region
}

// Snapshot implements rows.Store.
func (s *store) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	inner, rights, err := Open(s.rights, func() (rows.Snapshot, error) { return s.inner.Snapshot(ctx) })
	if err != nil {
		return nil, err
	}
	return &snapshot{inner: inner, rights: rights}, nil
}

// Begin implements rows.Store.
func (s *store) Begin(ctx context.Context) (rows.Transaction, error) {
	inner, err := s.inner.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return newTransaction(inner, s.rights, s.region), nil
}
