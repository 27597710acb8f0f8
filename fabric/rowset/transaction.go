package rowset

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Transaction is an interactive transaction of a fabric. What it reads counts as read, save for statistics that only
// estimate (Estimates).
type Transaction struct {
	*Snapshot
	options fabric.TxOptions
	tx      *fabric.Tx
}

// Begin implements rows.Store.
func (s *Store) Begin(ctx context.Context) (rows.Transaction, error) {
	t, err := s.BeginTx(ctx, fabric.TxOptions{})
	if err != nil {
		return nil, err
	}
	return t, nil
}

// BeginTx is Begin with options.
func (s *Store) BeginTx(ctx context.Context, o fabric.TxOptions) (*Transaction, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	t, err := s.openTx(s.fabric.Begin(o))
	if err != nil {
		return nil, err
	}
	return t.passGate(ctx, o)
}

func (t *Transaction) passGate(ctx context.Context, o fabric.TxOptions) (*Transaction, error) {
	s := t.store
	t, err := passGate(ctx, t, func() (*Transaction, error) { return s.openTx(s.fabric.Begin(o)) })
	if err == nil {
		t.options = o
	}
	return t, err
}

func (s *Store) openTx(tx *fabric.Tx, err error) (*Transaction, error) {
	if err != nil {
		return nil, err
	}
	snapshot, err := s.open(tx.View())
	if err != nil {
		_ = tx.Rollback() // nothing was written
		return nil, err
	}
	return &Transaction{Snapshot: snapshot, tx: tx}, nil
}

// Again implements rows.Transaction.
func (t *Transaction) Again(ctx context.Context) (rows.Transaction, error) {
	next, err := t.AgainTx(ctx)
	if err != nil {
		return nil, err
	}
	return next, nil
}

// AgainTx is Again for those who need the fabric's transaction.
func (t *Transaction) AgainTx(ctx context.Context) (*Transaction, error) {
	next, err := t.store.openTx(t.tx.Again(ctx))
	if err != nil {
		return nil, err
	}
	return next.passGate(ctx, t.options)
}

// Tx is the fabric's transaction, for whoever writes to it in other ways than queries do. Both see the same.
func (t *Transaction) Tx() *fabric.Tx { return t.tx }

// Close implements rows.Snapshot: it rolls back what was not committed.
func (t *Transaction) Close() error {
	t.closeParent()
	return t.tx.Rollback()
}

// Write implements rows.Transaction.
func (t *Transaction) Write(w rows.Write) (rows.Written, error) {
	if virtual(w.Collection) {
		return rows.Written{}, &fabric.Error{Code: fabric.BadArgument, Index: -1, Collection: w.Collection.Name,
			Message: "the collection lists collections and cannot be written"}
	}
	if t.parent != nil {
		if err := CheckScope(t.store.fabric, w.Collection.Name); err != nil {
			return rows.Written{}, err
		}
	}
	done, err := t.tx.Write(fabric.Write{Op: operation(w.Op), Collection: w.Collection.Name, Key: w.Key, Document: w.Document,
		IfRev: w.IfRev, KeepNull: w.KeepNull, MergeObjects: w.MergeObjects, Incremented: w.Incremented})
	if err != nil {
		return rows.Written{}, err
	}
	if w.Untold {
		return rows.Written{Key: done.Key, LacksFiles: done.LacksFiles}, nil
	}
	return rows.Written{Key: done.Key, LacksFiles: done.LacksFiles, Old: whole(done.Old), New: whole(done.New)}, nil
}

// Target implements rows.Transaction.
func (t *Transaction) Target(c *rows.Collection, key string) { t.tx.Target(c.Name, key) }

// Confirm implements rows.Transaction.
func (t *Transaction) Confirm(ctx context.Context, turn rows.Turn) error {
	return t.tx.Confirm(ctx, turn)
}

func operation(op rows.WriteOp) fabric.WriteOp {
	switch op {
	case rows.Insert:
		return fabric.Insert
	case rows.Update:
		return fabric.Update
	case rows.Replace:
		return fabric.Replace
	case rows.Remove:
		return fabric.Remove
	case rows.Overwrite:
		return fabric.Upsert
	case rows.Merge:
		return fabric.UpsertPatch
	}
	return 0
}

// whole is a document with its system attributes.
func whole(d *fabric.Document) value.Value {
	if d == nil {
		return value.Null()
	}
	return value.Lazy(d.AppendServed(make([]byte, 0, len(d.Text)+len(d.Collection)+2*len(d.Key)+64)))
}

// Commit implements rows.Transaction.
func (t *Transaction) Commit(ctx context.Context, c rows.CommitOptions) error {
	if t.parent != nil { // a write must not outlive global data that it was computed from
		if err := t.parent.Settle(ctx); err != nil {
			return err
		}
	}
	_, err := t.tx.Commit(ctx, fabric.TxCommit{Async: c.Async, Idempotency: c.Idempotency, Turn: c.Turn})
	return err
}

// Revise implements rows.Transaction.
func (t *Transaction) Revise(text []byte) []byte { return t.tx.Revise(text) }

var (
	_ rows.Store       = (*Store)(nil)
	_ rows.Transaction = (*Transaction)(nil)
)

// Estimates gives statistics that a planner may ask for without that counting as reading: in a transaction, Count of the
// snapshot itself is something read, and others' writes then conflict with it.
func (s *Snapshot) Estimates() rows.Statistics { return estimating{s} }

type estimating struct{ *Snapshot }

// Count implements rows.Statistics.
func (e estimating) Count(c *rows.Collection) (int64, error) {
	e.Snapshot = e.holder(c.Name)
	of, ok := e.Schema.Numbered(c.Number)
	if virtual(c) || !ok {
		return e.Snapshot.Count(c)
	}
	return e.view.Estimate(of)
}
