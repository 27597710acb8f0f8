package matview

import (
	"bytes"
	"context"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/fabric"
)

// While a materialized view is rebuilt, readers still see the old rows in its collection. The new rows are staged in w.table, the view's
// internal key-value state, whose entries are called cells. This file moves them to the collection once the rebuild is complete.

// stagedCell returns the key of the cell in which a row is staged.
func stagedCell(key string) []byte { return append([]byte{stagedPrefix}, key...) }

// swap replaces the old rows by the staged ones, in one commit if they fit. The staged cells are deleted by the last commit, so a swap
// that a crash has interrupted is simply repeated.
func (w *writer) swap(ctx context.Context) error {
	defer w.table.Release()
	end := []byte{stagedPrefix + 1}
	for from := stagedCell(""); from != nil; {
		var next []byte
		w.table.Scan(from, end, func(key, text []byte) bool {
			if w.addPending(string(key[1:]), bytes.Clone(text)); w.isFull() {
				next = append(bytes.Clone(key), 0)
			}
			return next == nil
		})
		if err := w.commitIfFull(ctx); err != nil {
			return err
		}
		from = next
	}
	if err := w.removeUnstaged(ctx); err != nil {
		return err
	}
	w.table.DeleteRange(stagedCell(""), end)
	w.checkpoint.Staging = false
	return w.commitPending(ctx)
}

// removeUnstaged removes the old rows whose keys the new result lacks.
func (w *writer) removeUnstaged(ctx context.Context) error {
	for after := ""; ; {
		keys, err := w.storedKeys(after, circuitrunner.PartRows)
		if err != nil || len(keys) == 0 {
			return err
		}
		for _, after = range keys {
			if _, staged := w.table.Get(stagedCell(after)); !staged {
				w.addPending(after, nil)
			}
		}
		w.table.Release()
		if err := w.commitIfFull(ctx); err != nil {
			return err
		}
	}
}

// storedKeys returns the keys of the next rows in the collection. It stops at limit rows, or once they reach circuitrunner.PartBytes.
func (w *writer) storedKeys(after string, limit int) (keys []string, err error) {
	snapshot := w.view.fabric.View()
	defer func() { _ = snapshot.Close() }() // it was only read
	size := 0
	err = snapshot.Each(w.view.name, after, false, func(d fabric.Document) bool {
		keys, size = append(keys, d.Key), size+len(d.Text)
		return len(keys) < limit && size < circuitrunner.PartBytes
	})
	return keys, err
}

func (w *writer) isFull() bool {
	return len(w.pending) >= circuitrunner.PartRows || w.pendingBytes >= circuitrunner.PartBytes
}

func (w *writer) commitIfFull(ctx context.Context) error {
	if !w.isFull() {
		return ctx.Err()
	}
	return w.commitPending(ctx)
}
