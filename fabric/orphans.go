package fabric

import (
	"context"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// One location may remove a customer while another adds an order with a foreign key to that customer. The order is then an orphan: a document
// whose parent was removed. Every location hides it at once. The location that removed the parent also removes the orphan permanently, in
// rounds of background work, so that it does not reappear when the parent's key is reused.

// maxOrphansPerRound is how many orphans one round examines at most.
const maxOrphansPerRound = 1024

// OrphanRemovals returns the next batch of orphan removals for which this location is responsible. It runs between group commits.
// more is true until the scan has ended.
func (ps *Promises) OrphanRemovals() (writes []Write, more bool, err error) {
	c := ps.core
	if c.usable() != nil || c.pub.self == 0 { // self is 0 until this location has the fabric's data
		return nil, false, nil
	}
	after := ps.orphanCursor
	ps.orphanCursor = nil
	left, size := min(maxOrphansPerRound, c.limits.Writes), 0
	for _, coll := range c.pub.schema.WithUpkeep() { // the collections that need background maintenance
		for _, f := range coll.References {
			space := c.keys.OrphanSpace(f.Index.Number) // the key prefix that lists the orphans of this foreign key
			lower := space
			if len(after) > 0 {
				if number := after[:len(space)]; string(number) != string(space) {
					continue // the cursor belongs to a later index, or to a dropped one
				}
				lower, after = append(after, 0), nil
			}
			keys, err := c.take(lower, layout.End(space), left) // reads the first keys of the range
			if err != nil {
				return nil, false, err
			}
			for _, entry := range keys {
				key, err := index.Key(f.Index, entry[len(space):])
				if err != nil {
					return nil, false, corrupt(entry, err)
				}
				record, _, err := c.db.Get(c.keys.Document(nil, f.From.Number, key))
				if err != nil {
					return nil, false, err
				}
				if responsible, err := ps.mustRemoveOrphan(f, key, record); err != nil {
					return nil, false, err
				} else if responsible {
					writes, size = append(writes, NewWrite(removeOrphanOp, coll.Name, key, value.Value{})), size+len(key)+len(record)
				}
				if left--; left == 0 || size >= c.limits.BatchBytes/removalBatchDivisor {
					ps.orphanCursor = entry
					return writes, true, nil
				}
			}
		}
	}
	return writes, false, nil
}

// mustRemoveOrphan reports whether this location is responsible for an orphan because it removed the parent. If the remover has left
// the fabric, the location that commits joins and evictions (the anchor) is responsible.
func (ps *Promises) mustRemoveOrphan(f *schema.ForeignKey, key string, record []byte) (bool, error) {
	c := ps.core
	if !codec.RecordOrphaned(record) {
		return false, nil
	}
	doc, err := value.Parse(codec.RecordText(record), storedLimits)
	if err != nil {
		return false, corrupt([]byte(key), err)
	}
	target, ok := f.Target(doc)
	if !ok {
		return false, nil
	}
	pkey := c.keys.Document(nil, f.To.Number, target)
	parent, _, err := c.db.Get(pkey)
	// The parent must be a tombstone: hidden, and not because it is an orphan itself.
	if err != nil || !codec.RecordHidden(parent) || codec.RecordOrphaned(parent) {
		return false, err
	}
	state, err := codec.DecodeDocument(parent)
	if err != nil {
		return false, corrupt(pkey, err)
	}
	remover := state.Root().Stamp.Origin // the replica id in the timestamp of the removal
	if c.pub.members.StateOf(remover) == member.Closed {
		remover = c.pub.members.Anchor() // an earlier anchor may also remove it, which is harmless
	}
	return remover == c.pub.self, nil
}

// removeOrphan removes the document if it is still an orphan.
func (d *writing) removeOrphan() {
	if codec.RecordOrphaned(d.old) {
		d.existed, d.exists, d.dirty = true, false, true
	}
}

// orphansRound commits one batch of orphan removals. The next round retries a failure.
func orphansRound(ctx context.Context, f *Fabric, failures *upkeepFailures) (more bool) {
	if f.Failure() != nil {
		return false
	}
	var writes []Write
	var err error
	f.pipeline.betweenGroups(func(core *Core) { writes, more, err = core.promises.OrphanRemovals() })
	if err == nil && len(writes) > 0 {
		_, err = f.Commit(ctx, Transaction{Writes: writes})
	}
	failures.report(ctx, "removing orphans", err)
	return more && f.pipeline.latch(err) == nil // latch also stops all writes if the store has failed
}
