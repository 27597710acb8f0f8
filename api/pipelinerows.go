package api

import (
	"context"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// rowWriter writes the table rows of one step in an interactive transaction that checks promises at each write.
type rowWriter struct {
	tx *fabric.Tx
	// constrained are the tables that the step reads through the transaction, so that a row computed from a stale counter or strong document is
	// not committed. Joins with other tables cause no conflicts.
	constrained []string
	failed      error // the first failure that is not the refusal of a row
}

// constrainedTables lists the tables that the program writes and that have promises or merge rules.
func (w *piping) constrainedTables() (names []string) {
	for _, q := range w.plan.Program.Queries {
		if !q.Into.Table {
			continue
		}
		if in, ok := w.call.Fabric.Collection(q.Into.Target); ok && fabric.Constrained(in) {
			names = append(names, in.Name)
		}
	}
	return names
}

func newRowWriter(f *fabric.Fabric, constrained []string) (*rowWriter, error) {
	tx, err := f.Begin(fabric.TxOptions{MaxBytes: math.MaxInt}) // the size of a step bounds it
	if err != nil {
		return nil, ended(err)
	}
	return &rowWriter{tx: tx, constrained: constrained}, nil
}

// attach makes a step write through the transaction.
func (w *rowWriter) attach(step *flow.Step) {
	fabric.CheckEachWrite(w.tx)
	others, own := step.Find, joinedTables{view: w.tx.View()}
	step.Write = w.write
	step.Find = func(table, field string, is value.Value, visit func(value.Value) bool) (bool, error) {
		if !slices.Contains(w.constrained, table) {
			return others(table, field, is, visit)
		}
		if field == "_key" && is.Kind() == value.KindString && is.Str() != "" {
			w.tx.Target(table, is.Str()) // only its home knows whether a strong document is there to change
		}
		return own.find(table, field, is, visit)
	}
}

func (w *rowWriter) write(row *flow.Row) (refused error) {
	if row.Depth >= mostDepth || w.failed != nil {
		return nil // the outcome reports the circle, and commit the failure
	}
	_, err := w.tx.Write(documentWrite(row))
	if err != nil && (!ofDocument(err) || fabric.CodeOf(err) == fabric.Conflict) {
		w.failed = err
	}
	return err
}

// commit commits the rows together with the rest of the step.
func (w *rowWriter) commit(ctx context.Context, rest *fabric.Transaction) error {
	if w.failed != nil {
		return w.failed
	}
	for _, write := range rest.Writes {
		if _, err := w.tx.Write(write); err != nil {
			return err
		}
	}
	for _, m := range rest.Messages {
		if err := w.tx.Publish(m.Stream, m.Batch); err != nil {
			return err
		}
	}
	for _, p := range rest.Positions {
		w.tx.Position(p)
	}
	rest.Turn.Pause()
	err := fabric.ConfirmRefusals(ctx, w.tx)
	if rest.Turn.Resume(ctx); err != nil {
		return err
	}
	_, err = w.tx.Commit(ctx, fabric.TxCommit{Turn: rest.Turn})
	return err
}

// again begins the next attempt, which has right of way over later writers of the same documents.
func (w *rowWriter) again(ctx context.Context) error {
	next, err := w.tx.Again(ctx)
	if err != nil {
		return ended(err)
	}
	w.close()
	w.tx, w.failed = next, nil
	return nil
}

// close ends the transaction. A nil writer has none.
func (w *rowWriter) close() {
	if w != nil {
		_ = w.tx.Rollback() // after the commit it only frees
	}
}
