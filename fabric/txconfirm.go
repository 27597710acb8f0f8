package fabric

import (
	"bytes"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
)

// A transaction runs on the copy of its location, which may be stale. Only the home of a strong document can say that a write
// changes nothing or must be refused. So the transaction notes every strong document that it tries to write, and its outcome
// stands only once the homes of these targets are here and the documents are as it saw them.

// target is a strong document that a transaction has tried to write. The key is empty for the whole collection.
type target struct {
	collection *schema.Collection
	key        string
}

// txTargets are the targets of a transaction.
type txTargets struct {
	list   []target
	recent []target // named since the last ConfirmRecent
	// refused has an entry for each target. It is true while the last write has not succeeded and the home has not confirmed why.
	refused map[target]bool
}

// Target notes that the caller is about to decide a write by the state of a document. Write does so itself; Target is for callers that
// read the document first and may refuse or skip the write.
func (t *Tx) Target(collection, key string) {
	in, ok := t.view.state.schema.Collection(collection)
	if !ok || !in.Promises.Strong() || key != "" && t.core.checkKey(key) != nil { // no location has a document with an illegal key
		return
	}
	if t.targets.refused == nil {
		t.targets.refused = map[target]bool{}
	}
	one := target{in, key}
	if _, known := t.targets.refused[one]; !known {
		t.targets.list = append(t.targets.list, one)
	}
	t.targets.refused[one], t.targets.recent = key != "", append(t.targets.recent, one)
}

// accept notes that a write has succeeded. The commit confirms it.
func (s *txTargets) accept(d *writing) {
	if one := (target{d.collection, d.key}); s.refused[one] {
		s.refused[one] = false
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
	return slices.DeleteFunc(slices.Clone(s.list), func(one target) bool { return written[[2]string{one.collection.Name, one.key}] })
}

// Confirm is for a transaction that has failed before its commit. It returns nil when the failure may be reported: it does not come
// from a stale copy of a strong document, or from a state that a crash could take back. After Conflict the caller runs the transaction again.
func (t *Tx) Confirm(ctx context.Context, turn rows.Turn) error {
	err := t.confirm(ctx, turn, t.targets.list, t.options.ConfirmReads)
	if CodeOf(err) == BadArgument { // it has scanned, perhaps only to check a unique key: its own error says more
		err = t.confirm(ctx, turn, t.targets.list, false)
	}
	if err != nil {
		return err
	}
	return t.fabric.Settle(ctx, t.view.Number())
}

// ConfirmRecent is Confirm for a transaction that goes on. It covers the writes that were refused or skipped since the last call, and
// with reads also the strong documents that the transaction has read.
func (t *Tx) ConfirmRecent(ctx context.Context, turn rows.Turn, reads bool) error {
	var open []target
	for _, one := range t.targets.recent {
		if t.targets.refused[one] {
			open = append(open, one)
			t.targets.refused[one] = false // the commit covers it, whatever happens here
		}
	}
	t.targets.recent = nil
	return t.confirm(ctx, turn, open, reads)
}

// confirm brings homes here and compares their documents with the snapshot. It writes no document.
func (t *Tx) confirm(ctx context.Context, turn rows.Turn, targets []target, reads bool) error {
	if t.over || len(targets) == 0 && !reads {
		return nil
	}
	scanned := targetSet(t.view, targets)
	if reads {
		t.ending = &txEnding{tx: t, scanned: t.readSet()}
		scanned = &t.ending.scanned
	}
	_, err := t.fabric.pipeline.commit(ctx, committing{turn: turn}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		if core != t.core {
			return nil, replacedCore()
		}
		c := promising{core, core.begin(wall, inOrder)}
		err := c.ownTargets(targets)
		if err == nil && reads {
			err = t.ending.ownRead(c)
		}
		if err == nil && !c.p.Lacks() {
			err = c.handOn()
		}
		c.p.Quiet, c.p.Scanned = c.p.Empty(), scanned
		return c.p, err
	})
	return err
}

// targetSet is the read set that consists of some targets.
func targetSet(v *View, targets []target) *sequencer.Scanned {
	out := &sequencer.Scanned{Since: v.state.number}
	for _, one := range targets {
		if one.key != "" {
			out.Ranges = append(out.Ranges, sequencer.Point(v.core.keys.Document(nil, one.collection.Number, one.key)))
		}
	}
	slices.SortFunc(out.Ranges, func(a, b sequencer.Range) int { return bytes.Compare(a.Lower, b.Lower) })
	return out
}

// ownTargets notes that a transaction needs the homes of some targets.
func (c promising) ownTargets(targets []target) error {
	for _, one := range targets {
		in, ok := c.p.schema.Numbered(one.collection.Number)
		if !ok || !in.Promises.Strong() || one.key == "" && in.Promises.Home != schema.HomeCollection {
			continue
		}
		if err := c.ownDocument(in, one.key); err != nil {
			return err
		}
	}
	return nil
}

// ownDocument needs the home of a strong document that the transaction depends on. It also reads the document, so that handOn can return
// the home of an absent one.
func (c promising) ownDocument(in *schema.Collection, key string) error {
	here, err := c.atHome(in, key)
	switch {
	case err != nil || !here:
	case key == "":
		c.p.needs.scanned = append(c.p.needs.scanned, in)
	default:
		_, err = c.document(c.p, in, key, false)
	}
	return err
}
