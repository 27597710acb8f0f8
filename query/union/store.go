package union

import (
	"context"

	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Extend calls open, and returns the union around its result. It can thus look at the scope before the snapshot is taken.
type Extend func(ctx context.Context, open func() (rows.Snapshot, error)) (*Snapshot, error)

// Store makes unions of the snapshots and transactions of one scope. Transactions write that scope only.
type Store struct {
	Own    rows.Store
	Extend Extend
}

// rowRules is what query.Limited adds to a snapshot. A union passes it on, so that the planner sees the caller's rules.
type rowRules interface {
	SeesAll(c *rows.Collection) bool
	Shape() string
	Parameters() value.Value
	Conditions(c *rows.Collection) [][]predicate.Part
}

// Snapshot implements rows.Store.
func (s Store) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	u, err := s.Extend(ctx, func() (rows.Snapshot, error) { return s.Own.Snapshot(ctx) })
	if err != nil {
		return nil, err
	}
	if rules, ok := u.Snapshot.(rowRules); ok {
		return struct {
			*Snapshot
			rowRules
		}{u, rules}, nil
	}
	return u, nil
}

// Begin implements rows.Store.
func (s Store) Begin(ctx context.Context) (rows.Transaction, error) {
	return s.Extend.Transaction(ctx, s.Own.Begin)
}

// Transaction returns the union around the result of begin.
func (e Extend) Transaction(ctx context.Context, begin func(context.Context) (rows.Transaction, error)) (rows.Transaction, error) {
	u, err := e(ctx, func() (rows.Snapshot, error) { return begin(ctx) })
	if err != nil {
		return nil, err
	}
	t := &transaction{u, u.Snapshot.(rows.Transaction), e}
	if rules, ok := u.Snapshot.(rowRules); ok {
		return struct {
			*transaction
			rowRules
		}{t, rules}, nil
	}
	return t, nil
}

type transaction struct {
	*Snapshot
	own    rows.Transaction
	extend Extend
}

// Unwrap returns the scope's transaction, without its guard.
func (t *transaction) Unwrap() rows.Transaction {
	if guarded, ok := t.own.(interface{ Unwrap() rows.Transaction }); ok {
		return guarded.Unwrap()
	}
	return t.own
}

// Write implements rows.Transaction.
func (t *transaction) Write(w rows.Write) (rows.Written, error) {
	done, err := t.own.Write(w)
	t.wrote = t.wrote || err == nil
	return done, err
}

// Target implements rows.Transaction.
func (t *transaction) Target(c *rows.Collection, key string) { t.own.Target(c, key) }

// Confirm implements rows.Transaction.
func (t *transaction) Confirm(ctx context.Context, turn rows.Turn) error {
	return t.own.Confirm(ctx, turn)
}

// Commit implements rows.Transaction. It validates the reads of the own scope only.
func (t *transaction) Commit(ctx context.Context, c rows.CommitOptions) error {
	if err := t.source.Confirm(t.wrote); err != nil {
		return err
	}
	return t.own.Commit(ctx, c)
}

// Revise implements rows.Transaction.
func (t *transaction) Revise(text []byte) []byte { return t.own.Revise(text) }

// Again implements rows.Transaction.
func (t *transaction) Again(ctx context.Context) (rows.Transaction, error) {
	return t.extend.Transaction(ctx, t.own.Again)
}

// Wrote reports whether a write has succeeded.
func (t *transaction) Wrote() bool { return t.wrote }
