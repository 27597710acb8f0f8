package fabric

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A shard can lose all its members while its collection stays, and the readers of its feeds cannot know that. So the snapshot of a region
// has the changelog, and the new member resumes tokens from before its copy. Its changelog then begins earlier than its logs, at the
// vector in layout.StateHistory.

// includeHistory adds the changelog to the snapshot of a region, unless a truncation is unfinished: a feed would wait for the end of a
// sweep that the receiver may never record. It must be called with OpenSnapshot, on the sequencing side.
func (s *Snapshot) includeHistory() {
	c := s.core
	if c.region == "" || c.truncations.unfinished.Sweeping() {
		return
	}
	records := c.keys.Space(nil, layout.Order)
	s.skip, s.hasHistory = slices.DeleteFunc(s.skip, func(r keyRange) bool { return bytes.Equal(r.lower, records) }), true
}

// appendHistoryStart appends the pair that says where the changelog of the snapshot begins, if it has one.
func (s *Snapshot) appendHistoryStart(dst []byte) ([]byte, error) {
	if !s.hasHistory {
		return dst, nil
	}
	start, err := historyStart(s.reader, s.core.keys)
	dst = codec.AppendBytes(dst, s.core.keys.State(layout.StateHistory)[layout.PrefixLen:])
	return codec.AppendBytes(dst, codec.AppendVector(nil, start)), err
}

// sharedRecord returns a record of the changelog without the changes of local collections.
func (s *Snapshot) sharedRecord(key, data []byte) ([]byte, error) {
	r, err := changelog.DecodeRecord(orderOf(key), data)
	if err != nil {
		return nil, corrupt(key, err)
	}
	var shared []changelog.Transaction
	for _, t := range r.Transactions {
		hadChanges := len(t.Changes) > 0
		t.Changes = slices.DeleteFunc(t.Changes, func(ch changelog.Change) bool { return s.local[ch.Collection] })
		if !t.Stamp.IsZero() || !hadChanges || len(t.Changes) > 0 { // otherwise it would look like the end of an expiry round
			shared = append(shared, t)
		}
	}
	r.Transactions = shared
	return changelog.AppendRecord(nil, &r), nil
}

// isHistory reports whether a key, without the fabric's prefix, belongs to the changelog of a snapshot.
func isHistory(key []byte) bool {
	return key[0] == layout.Order || bytes.Equal(key, []byte{layout.State, layout.StateHistory})
}

// historyStart returns the transactions that precede the oldest record of the changelog.
func historyStart(r kv.Reader, keys layout.Keys) (clock.Vector, error) {
	data, found, err := r.Get(keys.State(layout.StateHistory))
	if err == nil && !found {
		data, found, err = r.Get(keys.State(layout.StateTrim))
	}
	if err != nil || !found {
		return nil, err
	}
	return codec.DecodeVector(data)
}

// inheritedHistory is the record layout.StateHistory, on the sequencing side.
type inheritedHistory struct {
	exists bool
	start  clock.Vector
}

func (h *inheritedHistory) load(r kv.Reader, keys layout.Keys) (err error) {
	var data []byte
	if data, h.exists, err = r.Get(keys.State(layout.StateHistory)); err == nil && h.exists {
		h.start, err = codec.DecodeVector(data)
	}
	return err
}

// cut adds to work that the records of some transactions are deleted.
func (h *inheritedHistory) cut(keys layout.Keys, deleted clock.Vector, work *sequencer.Prepared) {
	if h.exists {
		h.start = h.start.Max(deleted)
		work.Puts = append(work.Puts, sequencer.Put{Key: keys.State(layout.StateHistory), Value: codec.AppendVector(nil, h.start)})
	}
}
