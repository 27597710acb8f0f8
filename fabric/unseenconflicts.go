package fabric

import (
	"context"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// After an eviction that no operator has ordered, nobody expects the conflicts that salvage creates. So each has a note at this location,
// and its time in the history begins only when it has been shown.

// The kinds of notes. A conflict has at most one.
const (
	noteUnseen = 'u' // it has no value
	noteSeen   = 's' // its value is a time in Unix milliseconds
)

func conflictNotes(keys layout.Keys, kind byte) []byte {
	return append(keys.State(layout.StateConflictNotes), kind)
}

// conflictNote returns the key of a note on the conflict record with a key.
func conflictNote(keys layout.Keys, kind byte, record []byte) []byte {
	return append(conflictNotes(keys, kind), record[layout.PrefixLen+1:]...)
}

func hasUnseenConflicts(r kv.Reader, keys layout.Keys) (bool, error) {
	return hasConflictNotes(r, conflictNotes(keys, noteUnseen))
}

func hasConflictNotes(r kv.Reader, prefix []byte) (bool, error) {
	it, err := r.Scan(prefix, layout.End(prefix))
	if err != nil {
		return false, err
	}
	found := it.Next()
	return found, errors.Join(it.Err(), it.Close())
}

// HasUnseenConflicts reports whether conflicts are kept until Fabric.MarkSeen.
func (v *View) HasUnseenConflicts() (bool, error) { return hasUnseenConflicts(v.reader, v.core.keys) }

// MarkSeen records that conflicts were shown to a user, so that they expire. The records need their Position.
func (f *Fabric) MarkSeen(ctx context.Context, shown []ConflictRecord) error {
	core := f.Core()
	var unseen [][]byte
	for i := range shown {
		if !strings.HasPrefix(shown[i].Reason, reasonSalvaged) {
			continue
		}
		key, err := hex.AppendDecode(core.keys.Space(nil, layout.Conflicts), []byte(shown[i].Position))
		if err != nil {
			return err
		}
		if _, found, err := core.db.Get(conflictNote(core.keys, noteUnseen, key)); err != nil {
			return err
		} else if found {
			unseen = append(unseen, key)
		}
	}
	if len(unseen) == 0 {
		return nil
	}
	return f.pipeline.exclusive(ctx, func(core *Core, wall int64) error {
		work := sequencer.Prepared{Quiet: true, Snapshot: core.seq.Number()}
		for _, key := range unseen {
			work.Deletes = append(work.Deletes, sequencer.Put{Key: conflictNote(core.keys, noteUnseen, key)})
			work.Puts = append(work.Puts, sequencer.Put{Key: conflictNote(core.keys, noteSeen, key), Value: codec.AppendUvarint(nil, uint64(wall))})
		}
		return core.quietly(&work)
	})
}

// trimConflict deletes a conflict record that was made before the history began at startMs, unless it was not shown by then.
func trimConflict(c *Core, work *sequencer.Prepared, key []byte, startMs int64) error {
	if _, unseen, err := c.db.Get(conflictNote(c.keys, noteUnseen, key)); unseen || err != nil {
		return err
	}
	note := conflictNote(c.keys, noteSeen, key)
	data, seen, err := c.db.Get(note)
	if err != nil {
		return err
	}
	if seen {
		if r := codec.NewReader("note on a conflict", data); int64(r.Uvarint()) > startMs {
			return nil
		}
		work.Deletes = append(work.Deletes, sequencer.Put{Key: note})
	}
	work.Deletes = append(work.Deletes, sequencer.Put{Key: append([]byte(nil), key...)})
	return nil
}
