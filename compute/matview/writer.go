package matview

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A materialized view is kept up to date by a circuit, a dataflow that turns changed documents into changed result rows. Clients read the
// rows from a collection. During a rebuild the old rows stay there, and the new ones are staged in the key-value table that holds the
// circuit's state. The entries of that table are called cells, and this file adds two kinds:
//
//	checkpointCell       -> the checkpoint, as JSON
//	stagedPrefix | _key  -> a row of a rebuild
const (
	checkpointCell = materialized.FreePrefix + iota
	stagedPrefix
)

// checkpointEveryGroups is how often, in group commits, an idle view stores its checkpoint, so that a restart finds its position in the log.
const checkpointEveryGroups = 10_000

var errRowFailed = errors.New("a row cannot be computed incrementally")

// checkpoint says what the cells and rows of a view include. It is committed with them.
type checkpoint struct {
	circuitrunner.Progress
	Version int               `json:"version"`           // circuit.Version
	Variant string            `json:"variant,omitempty"` // of the plan
	Staging bool              `json:"staging"`           // the collection has old rows, and the new ones wait in cells
	Skipped map[string]string `json:"skipped"`
}

// isComplete reports whether the visible rows are a consistent (Exact) result of the query.
func (c *checkpoint) isComplete() bool { return c.Exact && !c.Staging }

// writer stores the result of a circuit as the rows of a view.
type writer struct {
	materialized.Rows
	view         *view
	table        *circuitrunner.Table
	inputs       []scopelog.Input // of a spanning view
	checkpoint   checkpoint
	storedAt     uint64            // the newest commit group when the checkpoint was stored
	pending      map[string][]byte // the rows of the next commit by key; nil removes one
	pendingBytes int
	tableBytes   int64 // the size of the table at the last commit
}

// openWriter reads the checkpoint of a view, or begins a build if there is none.
func openWriter(v *view, id fabric.TableID) (*writer, error) {
	table, err := circuitrunner.OpenTable(v.fabric, id)
	if err != nil {
		return nil, err
	}
	defer table.Release()
	w := &writer{view: v, table: table, tableBytes: table.Bytes(), pending: map[string][]byte{}}
	w.Rows = materialized.Rows{Plan: v.plan, Cells: table, Write: w.write}
	if cell, found := table.Get([]byte{checkpointCell}); !found {
		old, err := w.storedKeys("", 1)
		if err != nil {
			return nil, err
		}
		w.checkpoint = checkpoint{Version: circuit.Version, Variant: v.plan.Variant, Staging: len(old) > 0}
	} else if json.Unmarshal(cell, &w.checkpoint) != nil || w.checkpoint.Version != circuit.Version ||
		w.checkpoint.Variant != v.plan.Variant || w.checkpoint.Position == "" {
		return nil, circuitrunner.ErrRebuild
	}
	v.skipped = w.checkpoint.Skipped
	v.publishSkipped()
	return w, table.Err()
}

func (w *writer) write(key string, text []byte) {
	// If this fabric is one geo-partition (region) of a database, the keys of its rows begin with the region's name.
	key = materialized.RegionKey(w.view.fabric.Scope.Region, key)
	switch {
	case !w.checkpoint.Staging:
		w.addPending(key, text)
	case text == nil:
		w.table.Delete(stagedCell(key))
	default:
		w.table.Put(stagedCell(key), text)
	}
}

func (w *writer) addPending(key string, text []byte) {
	w.pendingBytes += len(text) - len(w.pending[key])
	w.pending[key] = text
}

func (w *writer) Pending() (rows, bytes int) { return len(w.pending), w.pendingBytes }

// Failure handles a document or group for which the query fails or, if f.Err is nil, no longer fails. If each row has the key of its source
// document or group, the failed one is skipped. Otherwise a missing row could make others wrong, so the view switches to full refreshes.
func (w *writer) Failure(f circuit.Failure) error {
	label := "the document " + f.Collection + "/" + f.Key
	if f.Key == "" {
		label = fmt.Sprintf("the group %.200s", f.Row)
	}
	switch {
	case f.Err == nil:
		w.view.clearSkipped(label)
	case w.Plan.HasSourceKeys():
		w.view.markSkipped(label, f.Err)
	default:
		return fmt.Errorf("%w: %w", errRowFailed, f.Err)
	}
	return nil
}

func (w *writer) Commit(ctx context.Context, p circuitrunner.Progress) error {
	v := w.view
	unchanged := p.Exact && w.checkpoint.Exact && w.table.DirtyBytes() == 0 && len(w.pending) == 0
	if unchanged && v.fabric.NewestOrder() < w.storedAt+checkpointEveryGroups {
		return nil
	}
	if w.checkpoint.Progress = p; !p.Exact {
		percent := min(99, 100*float64(p.DocumentsScanned)/float64(max(1, circuitrunner.SourceSize(ctx, v.fabric, v.plan.Circuit, w.inputs))))
		v.status.markIncomplete()
		v.status.update(func(s *State) { s.Progress = percent })
	}
	return w.commitPending(ctx)
}

// commitPending commits the pending rows, the cells and the checkpoint together.
func (w *writer) commitPending(ctx context.Context) error {
	writes, growth, err := w.takePending()
	if err != nil {
		return err
	}
	if check := w.view.views.cfg.CheckGrowth; check != nil && growth+w.table.Bytes() > w.tableBytes {
		if err := check(); err != nil {
			return err
		}
	}
	w.storedAt = w.view.fabric.NewestOrder()
	return w.view.commitRows(writes, func() error {
		w.checkpoint.Skipped = w.view.skipped
		cell, err := json.Marshal(w.checkpoint)
		if err != nil {
			return err
		}
		w.table.Put([]byte{checkpointCell}, cell)
		w.tableBytes = w.table.Bytes()
		return w.table.Commit(ctx, writes)
	})
}

// takePending returns writes for the pending rows that differ from the stored ones, and by how many bytes the rows grow.
func (w *writer) takePending() (writes []fabric.Write, growth int64, err error) {
	v := w.view
	snapshot := v.fabric.View()
	defer func() { _ = snapshot.Close() }() // it was only read
	for _, key := range slices.Sorted(maps.Keys(w.pending)) {
		stored, _, err := snapshot.Get(v.name, key)
		text := w.pending[key]
		growth += int64(len(text) - len(stored.Text))
		switch {
		case err != nil:
			return nil, 0, err
		case bytes.Equal(text, stored.Text):
			v.clearSkipped(rowLabel(key))
		case text == nil:
			writes = append(writes, v.rowRemoval(key))
		default:
			writes = append(writes, fabric.NewWrite(fabric.Upsert, v.name, key, value.Lazy(text)))
		}
	}
	w.pending, w.pendingBytes = map[string][]byte{}, 0
	return writes, growth, nil
}

func rowLabel(key string) string { return "the row " + key }

func (v *view) rowRemoval(key string) fabric.Write {
	w := fabric.NewWrite(fabric.Remove, v.name, key, value.Null())
	w.IgnoreAbsent = true
	return w
}

// commitRows calls commit until the fabric accepts the writes. It replaces each row that cannot be stored by its removal, and marks it as skipped.
func (v *view) commitRows(writes []fabric.Write, commit func() error) error {
	for i := 0; i < len(writes) && len(v.skipped) > 0; i++ {
		v.clearSkipped(rowLabel(writes[i].Key))
	}
	for {
		err := commit()
		var refused *fabric.Error
		if !errors.As(err, &refused) || refused.Index < 0 || refused.Index >= len(writes) || writes[refused.Index].Op == fabric.Remove {
			return err
		}
		switch w := &writes[refused.Index]; refused.Code {
		case fabric.TooLarge, fabric.BadDocument, fabric.BadKey, fabric.BadArgument:
			v.markSkipped(rowLabel(w.Key), err)
			*w = v.rowRemoval(w.Key)
		default:
			return err
		}
	}
}
