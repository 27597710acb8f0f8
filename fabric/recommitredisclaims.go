package fabric

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// A salvaged change has seen everything, so no merge reports it as a duplicate. Salvage does that itself. The log of the other locations
// may be gone by then, so any write of the key that a decision had not seen counts as its rival.

// claimRefusal returns why a pop, a value of SET NX or a part of a stream must not be repeated, or "".
func claimRefusal(change *rediskey.Change, exists, untouched bool) string {
	switch {
	case change.Exclusive && !change.Writes() && !exists:
		return reasonSecondPop
	case !exists || untouched:
		return ""
	case change.Exclusive && change.Writes():
		return reasonSecondSet
	}
	return streamRefusal(change)
}

// noteRefusal lets the health warn of a refused duplicate.
func (r *redisState) noteRefusal(refusal string, wallMs int64) {
	if strings.HasPrefix(refusal, "duplicate: ") {
		r.duplicateMs.Store(wallMs)
	}
}

// reportMissedWrites precedes the replay of a transaction, and reports its decisions that have a rival.
func (r *Recommit) reportMissedWrites(ctx context.Context, old *unsentTransaction) error {
	for _, d := range old.docs {
		change := d.keyChange()
		if change == nil || !change.Decided || r.decidedKeys[d.ownDocument()] {
			continue
		}
		coll, exists := r.Fabric.Schema().Identified(schema.Identity{Name: d.collection, Generation: d.generation})
		if !exists {
			continue // the replay refuses it
		}
		rival, found, err := r.findRival(old, coll, d)
		if found && err == nil {
			err = r.Fabric.pipeline.exclusive(ctx, func(core *Core, wall int64) error {
				m := merging{core: core, wallMs: wall}
				m.reportDecisions(coll, change.Key, rival, old.stamp)
				m.out.Quiet, m.out.Snapshot = true, core.seq.Number()
				return core.quietly(&m.out)
			})
		}
		if err != nil {
			return err
		}
		if r.decidedKeys == nil {
			r.decidedKeys = map[documentID]bool{}
		}
		r.decidedKeys[d.ownDocument()] = found
	}
	return nil
}

// findRival looks for a write that a decision had not seen. It reads all members only for the first decision on a key. Of removals,
// which leave no stamp, it notices only that of the same document.
func (r *Recommit) findRival(old *unsentTransaction, coll *schema.Collection, d *unsentDocument) (rival clock.Stamp, found bool, _ error) {
	if change := d.keyChange(); !change.Writes() && !change.Exclusive { // a pop has a record of its own
		if _, exists, err := r.currentKey(d.documentID); err != nil || !exists {
			return rival, true, err
		}
	}
	id := d.ownDocument()
	if _, scanned := r.decidedKeys[id]; scanned {
		return rival, false, nil
	}
	v := r.Fabric.View()
	defer func() { _ = v.Close() }()
	lower := v.core.keys.Document(nil, coll.Number, id.key)
	err := each(v.reader, lower, layout.End(lower), func(storeKey, record []byte) error {
		id.key = string(storeKey[documentKeyOffset:])
		if last, _ := codec.RecordRev(record); last != r.recommitted[id] && last.Origin != old.stamp.Origin && !old.seen.Covers(last) {
			rival, found = maxStamp(rival, last), true
		}
		return nil
	})
	return rival, found, err
}
