package fabric

import (
	"bytes"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
)

// A transaction runs on its location's copy, which may be stale. Only the home of a strong document, the one location that may
// write it, can decide that a write changes nothing or must be refused. So the transaction records every strong document that it
// tries to write. Its outcome is valid only once this location is the home of these targets and the documents are as it saw them.

// target is a strong document that a transaction has tried to write. The key is empty for the whole collection.
type target struct {
	collection *schema.Collection
	key        string
}

// txTargets are the targets of a transaction.
type txTargets struct {
	list   []target
	recent []target // recorded since the last ConfirmRecent
	// refused has an entry for each target. It is true while the last write has not succeeded and the home has not confirmed that outcome.
	refused map[target]bool
}

// Target records that the caller is about to decide a write by the state of a document. Write does so itself; Target is for callers that
// read the document first and may refuse or skip the write.
func (t *Tx) Target(collection, key string) {
	coll, ok := t.view.state.schema.Collection(collection)
	if !ok || !coll.Promises.Strong() || key != "" && t.core.checkKey(key) != nil { // no location has a document with an illegal key
		return
	}
	if t.targets.refused == nil {
		t.targets.refused = map[target]bool{}
	}
	tgt := target{coll, key}
	if _, known := t.targets.refused[tgt]; !known {
		t.targets.list = append(t.targets.list, tgt)
	}
	t.targets.refused[tgt], t.targets.recent = key != "", append(t.targets.recent, tgt)
}

// accept records that a write has succeeded. The commit confirms it.
func (s *txTargets) accept(d *writing) {
	if tgt := (target{d.collection, d.key}); s.refused[tgt] {
		s.refused[tgt] = false
	}
}

// unchanged lists the targets for which a commit has no write.
func (s *txTargets) unchanged(writes []Write) []target {
	if len(s.list) == 0 {
		return nil
	}
	written := make(map[[2]string]bool, len(writes))
	for i := range writes {
		written[[2]string{writes[i].Collection, writes[i].Key}] = true
	}
	return slices.DeleteFunc(slices.Clone(s.list), func(tgt target) bool { return written[[2]string{tgt.collection.Name, tgt.key}] })
}

// Confirm checks that the failure of a transaction before its commit may be reported. It returns nil if the failure comes neither
// from a stale copy of a strong document nor from a state that a crash could undo. After Conflict the caller runs the transaction
// again. turn is the caller's share of the processor, which is released while Confirm waits for other locations.
func (t *Tx) Confirm(ctx context.Context, turn rows.Turn) error {
	err := t.confirm(ctx, turn, t.targets.list, t.options.ConfirmReads)
	if CodeOf(err) == BadArgument { // the transaction scanned, perhaps only to check a unique key; its own error is more useful
		err = t.confirm(ctx, turn, t.targets.list, false)
	}
	if err != nil {
		return err
	}
	return t.fabric.Settle(ctx, t.view.Number()) // waits until what was read is durable
}

// ConfirmRecent is Confirm for a transaction that continues. It covers the writes that were refused or skipped since the last
// call, and, if reads is true, the strong documents that the transaction has read.
func (t *Tx) ConfirmRecent(ctx context.Context, turn rows.Turn, reads bool) error {
	var unconfirmed []target
	for _, tgt := range t.targets.recent {
		if t.targets.refused[tgt] {
			unconfirmed = append(unconfirmed, tgt)
			t.targets.refused[tgt] = false // the commit covers it in any case
		}
	}
	t.targets.recent = nil
	return t.confirm(ctx, turn, unconfirmed, reads)
}

// confirm acquires the homes of the targets and checks that their documents are still as the transaction read them. It writes no document.
func (t *Tx) confirm(ctx context.Context, turn rows.Turn, targets []target, reads bool) error {
	if t.over || len(targets) == 0 && !reads { // over: the transaction has ended
		return nil
	}
	readSet := targetSet(t.view, targets)
	if reads {
		t.ending = &txEnding{tx: t, scanned: t.readSet()}
		readSet = &t.ending.scanned
	}
	_, err := t.fabric.pipeline.commit(ctx, commitOptions{turn: turn}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		if core != t.core { // a state transfer from another location has replaced the local copy since the transaction began
			return nil, replacedCore()
		}
		// Prepare a commit that needs the homes of the targets and, with reads, those of the strong documents that were read. The
		// pipeline fetches any that are missing. Once all are here, the homes of absent documents go back to their default owner.
		c := constraintCheck{core, core.begin(wall, inOrder)}
		err := c.requireTargets(targets)
		if err == nil && reads {
			err = t.ending.requireReadHomes(c)
		}
		if err == nil && !c.p.Lacks() {
			err = c.releaseResources()
		}
		// The commit validates the read set, and makes no log entry if it writes nothing.
		c.p.Quiet, c.p.Scanned = c.p.Empty(), readSet
		return c.p, err
	})
	return err
}

// targetSet returns the read set that consists of the targets.
func targetSet(v *View, targets []target) *sequencer.Scanned {
	out := &sequencer.Scanned{Since: v.state.number}
	for _, tgt := range targets {
		if tgt.key != "" {
			out.Ranges = append(out.Ranges, sequencer.Point(v.core.keys.Document(nil, tgt.collection.Number, tgt.key)))
		}
	}
	slices.SortFunc(out.Ranges, func(a, b sequencer.Range) int { return bytes.Compare(a.Lower, b.Lower) })
	return out
}

// requireTargets records that a transaction needs the homes of some targets.
func (c constraintCheck) requireTargets(targets []target) error {
	for _, tgt := range targets {
		coll, ok := c.p.schema.Numbered(tgt.collection.Number)
		if !ok || !coll.Promises.Strong() || tgt.key == "" && coll.Promises.Home != schema.HomeCollection {
			continue
		}
		if err := c.requireDocument(coll, tgt.key); err != nil {
			return err
		}
	}
	return nil
}

// requireDocument records that the transaction needs the home of a strong document on which it depends. It also reads the
// document, so that releaseResources can hand the home of an absent one back to the default owner.
func (c constraintCheck) requireDocument(coll *schema.Collection, key string) error {
	isHome, err := c.atHome(coll, key)
	switch {
	case err != nil || !isHome:
	case key == "":
		c.p.needs.scanned = append(c.p.needs.scanned, coll)
	default:
		_, err = c.document(c.p, coll, key, false)
	}
	return err
}
