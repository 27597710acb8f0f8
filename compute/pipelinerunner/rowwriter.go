package pipelinerunner

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// rowWriter writes the output of a stream processing job to collections, which its SQL calls tables. The job commits each batch of
// events (a step) atomically, but one row that violates a constraint, such as a unique key, must not fail the whole step. So rowWriter
// uses an interactive transaction, which checks each write as it is made and can refuse that row alone.
type rowWriter struct {
	tx *fabric.Tx
	// constrained lists the tables that the step reads through the transaction, so that it cannot commit a row computed from a
	// stale counter or strong (single-writer) document. Joins with other tables cause no conflicts.
	constrained []string
	failed      error // the first failure that is not the refusal of a row
}

// constrainedTables lists the tables that a program writes and that have constraints or merge rules.
func constrainedTables(f *fabric.Fabric, plan *flow.Plan) (names []string) {
	for _, q := range plan.Program.Queries {
		if !q.Into.Table {
			continue
		}
		if c, ok := f.Collection(q.Into.Target); ok && fabric.Constrained(c) {
			names = append(names, c.Name)
		}
	}
	return names
}

func newRowWriter(f *fabric.Fabric, constrained []string) (*rowWriter, error) {
	tx, err := f.Begin(fabric.TxOptions{MaxBytes: math.MaxInt}) // the size of a step bounds it
	if err != nil {
		return nil, stream.CommitError(err)
	}
	return &rowWriter{tx: tx, constrained: constrained}, nil
}

// attach makes a step write through the transaction.
func (w *rowWriter) attach(step *flow.Step) {
	w.tx.CheckEachWrite()
	findOutsideTx, txTables := step.Find, Tables{View: w.tx.View()}
	step.Write = w.write
	step.Find = func(table, field string, want value.Value, visit func(value.Value) bool) (bool, error) {
		if !slices.Contains(w.constrained, table) {
			return findOutsideTx(table, field, want, visit)
		}
		if field == "_key" && want.Kind() == value.KindString && want.Str() != "" {
			// Only the location that owns a single-writer document knows whether it exists, so record that the step depends on it.
			w.tx.Target(table, want.Str())
		}
		return txTables.Find(table, field, want, visit)
	}
}

func (w *rowWriter) write(row *flow.Row) (refused error) {
	// Depth is a hop count, which stops jobs that feed each other in a loop.
	if row.Depth >= consumer.MaxDepth || w.failed != nil {
		return nil // buildOutput reports the exceeded hop limit, and commit reports the failure
	}
	_, err := w.tx.Write(documentWrite(row))
	if err != nil && (!causedByRow(err) || fabric.CodeOf(err) == fabric.Conflict) {
		w.failed = err
	}
	return err
}

// commit commits the rows together with the rest of the step: other writes, messages, input positions and operator state (Cells).
func (w *rowWriter) commit(ctx context.Context, tables *fabric.Tables, rest *fabric.Transaction) error {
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
	tables.Write(w.tx, rest.Cells...)
	rest.Turn.Pause() // give up the CPU slot while waiting
	// If a counter's bound refused a write, check whether another location has made room meanwhile.
	err := w.tx.ConfirmRefusals(ctx)
	if rest.Turn.Resume(ctx); err != nil {
		return err
	}
	_, err = w.tx.Commit(ctx, fabric.TxCommit{Turn: rest.Turn})
	return err
}

// retry begins the next attempt, which has priority over later writers of the same documents.
func (w *rowWriter) retry(ctx context.Context) error {
	next, err := w.tx.Again(ctx)
	if err != nil {
		return stream.CommitError(err)
	}
	w.close()
	w.tx, w.failed = next, nil
	return nil
}

// close ends the transaction. It does nothing on a nil writer.
func (w *rowWriter) close() {
	if w != nil {
		_ = w.tx.Rollback() // after a commit it only frees memory
	}
}

// causedByRow reports whether an error comes from the data that is written, so that the step can continue without the
// row. Timeouts and other transient errors (Undecided) do not.
func causedByRow(err error) bool {
	switch fabric.CodeOf(err) {
	case fabric.PartitionMoved, fabric.CollectionNotFound: // the pipeline waits until the collection exists again
		return false
	}
	return !errcode.From(err).Undecided() && !errors.Is(err, delivery.ErrStalePosition) && !errors.Is(err, delivery.ErrGone) &&
		!errors.Is(err, delivery.ErrRepositioned) && !errors.Is(err, errUnreadable) && errcode.From(err).Code != errcode.TenantLimit
}
