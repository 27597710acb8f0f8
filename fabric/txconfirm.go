package fabric

import (
	"bytes"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
)

// In a strong (linearizable) collection, only the location that owns a document, its home, is sure to have its current state. A
// commit acquires the ownership of what it writes, and so detects stale reads. But a refused write never gets that far. Suppose that
// Tokyo has removed a document, and a transaction in Frankfurt, which has not heard of that, inserts the same key. "The key exists"
// would be the wrong answer.
//
// So a transaction records every strong document that it tries to write, as a target. Before a refusal or a write without effect is
// reported, it is confirmed: this location acquires the ownership of the targets, and checks that they are as the transaction saw
// them.

// target is a strong document that a transaction has tried to write. The key is empty for the whole collection.
type target struct {
	collection *schema.Collection
	key        string
}

// txTargets are the targets of a transaction.
type txTargets struct {
	list   []target
	recent []target // recorded since the last ConfirmRecent
	// refused has an entry for each target. For a document, it is true from an attempt to write until the write succeeds or
	// ConfirmRecent picks it up.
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
	t.targets.refused[tgt] = key != "" // until accept is called
	t.targets.recent = append(t.targets.recent, tgt)
}

// accept records that a write to the document d has succeeded. The commit confirms it.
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

// Confirm is called when a transaction has failed before its commit. It returns nil if that failure may be reported, because it
// comes neither from a stale copy of a strong document nor from a state that a crash could undo. If it returns the code Conflict,
// the caller runs the transaction again. turn is the request's CPU slot, which is released while Confirm waits for other locations.
func (t *Tx) Confirm(ctx context.Context, turn rows.Turn) error {
	err := t.confirm(ctx, turn, t.targets.list, t.options.ConfirmReads)
	// BadArgument means that the reads include a scan that cannot be confirmed, perhaps only the check of a unique key. The
	// transaction's own error is more useful than that one, so confirm just the targets.
	if CodeOf(err) == BadArgument {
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
	err := t.confirm(ctx, turn, unconfirmed, reads)
	t.refused = t.refused && err != nil
	return err
}

// confirm acquires the ownership of the targets and, if reads is true, of the strong documents that were read. It then checks that
// they are unchanged. The commit path does both, so confirm runs a commit that writes no document.
func (t *Tx) confirm(ctx context.Context, turn rows.Turn, targets []target, reads bool) error {
	if t.over { // the transaction has ended
		return nil
	}
	if len(targets) == 0 && !reads {
		return t.confirmByDeputy(ctx, turn)
	}
	readSet := targetSet(t.view, targets)
	if reads {
		t.ending = &txEnding{tx: t, scanned: t.readSet()}
		readSet = &t.ending.scanned
	}
	_, err := t.fabric.pipeline.commit(ctx, commitOptions{onlyConfirms: true, turn: turn, strong: t.needsDeputy()}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		if core != t.core { // another location's snapshot has replaced the local copy since the transaction began
			return nil, replacedCore()
		}
		// List the documents that the commit, c.p, must own. If it lacks any, the pipeline acquires them and calls this function
		// again.
		c := constraintCheck{core, core.begin(wall, inOrder)}
		err := c.requireTargets(targets)
		if err == nil && reads {
			err = t.ending.requireReadHomes(c)
		}
		if err == nil && !c.p.Lacks() {
			// All are owned now. Give back those that do not exist, so that no ownership record is left behind for them.
			err = c.releaseResources()
		}
		if !inOrder && c.p.Lacks() {
			t.lock.ReleaseHold()
		}
		c.p.Quiet = c.p.Empty() // make no log entry if nothing is written
		c.p.Scanned = readSet   // conflict if any of these keys has changed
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

// requireTargets records that the commit must own the targets. A whole collection counts only if it is owned as one unit
// (schema.HomeCollection).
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

// requireDocument records that the commit must own a strong document. If this location owns it already, it also reads the document,
// so that releaseResources can tell whether it exists.
func (c constraintCheck) requireDocument(coll *schema.Collection, key string) error {
	isOwner, err := c.atHome(coll, key)
	switch {
	case err != nil || !isOwner:
	case key == "":
		c.p.needs.scanned = append(c.p.needs.scanned, coll)
	default:
		_, err = c.document(c.p, coll, key, false)
	}
	return err
}
