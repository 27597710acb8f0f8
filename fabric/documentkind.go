package fabric

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// documentKind is the kind of collections of documents, edges and key-values.
type documentKind struct{}

func (documentKind) declare(*CollectionSpec) error { return nil }

func (documentKind) lacks(*CollectionSpec, feature) error { return nil }

func (documentKind) keepUp(c *Core, wallMs int64) (bool, error) {
	folding, err := c.fold(wallMs)
	if err != nil {
		return false, err
	}
	expiring, err := c.expire(wallMs)
	return folding || expiring, err
}

func (documentKind) prepare(c *Core, p *Prepared, collection *schema.Collection, w Write, place int) *Error {
	content, key, err := c.content(collection, &w)
	if err != nil {
		return err.in(w.Collection, w.Key)
	}
	generated := key == ""
	if generated {
		if key = w.Fresh; key == "" {
			if key, err = freshKey(c, collection, p.wallMs); err != nil {
				return err.in(w.Collection, "")
			}
		}
	}
	if collection.Promises.Strong() {
		if here, failed := (promising{c, p}).atHome(collection, key); failed != nil {
			return failure(Failed, "reading the home of %s/%s failed", w.Collection, key).from(failed)
		} else if !here {
			if w.Op == lapse {
				p.needs.lacks, p.needs.unconfirmed = nil, false // the home publishes the expiry
			}
			return nil
		}
	}
	d, failed := c.document(p, collection, key, generated)
	if failed != nil {
		return failure(Failed, "reading %s/%s failed", w.Collection, key).from(failed)
	}
	r := pendingResult{doc: d, op: w.Op, old: w.ReturnOld, new: w.ReturnNew, created: !d.exists}
	if err := precondition(d, &w); err != nil {
		return err.in(w.Collection, key)
	}
	d.last, d.depth = place, max(d.depth, w.Depth)
	switch w.Op {
	case expel:
		d.existed, d.exists, d.dirty = d.stored, false, d.stored
		return nil
	case expect:
		if d.oldRev() != w.IfRev {
			return failure(RevConflict, "the document has been written since it was read").in(w.Collection, key)
		}
		p.results = append(p.results, r)
		return nil
	case disown:
		d.disowned()
		return nil
	case lapse:
		d.lapses(p.judgedMs)
		return nil
	case SealField:
		return d.seal(p, &w, r)
	case Remove:
		if d.exists {
			d.exists, d.dirty = false, true
		}
		p.results = append(p.results, r)
		return nil
	}
	if err := d.assign(&w, content, generated); err != nil {
		return err.in(w.Collection, key)
	}
	p.results = append(p.results, r)
	return nil
}

// assign gives a document the content of a write, if its collection admits the result.
func (d *writing) assign(w *Write, content value.Value, generated bool) *Error {
	next := content
	if d.exists && (w.Op == Update || w.Op == UpsertPatch) {
		next = value.MergePatch(d.value, content, w.KeepNull, w.MergeObjects)
	} else if !w.KeepNull && w.Op == UpsertPatch {
		next = value.MergePatch(value.Object(), content, false, true)
	}
	if err := checkEdge(d.collection, next); err != nil {
		return err
	}
	if !w.admitted {
		if err := admit(d, next, generated); err != nil {
			return err
		}
	}
	d.value, d.exists, d.dirty = next, true, true
	return nil
}

func (documentKind) writeTx(t *Tx, _ *schema.Collection, w Write) (TxWritten, error) {
	d, failed := t.find(&w)
	if failed != nil {
		return TxWritten{}, t.noted(failed)
	}
	t.state.Reads, t.state.results = t.state.Reads[:0], t.state.results[:0]
	if w.Key != "" { // no other location has a document with a generated key
		t.Target(w.Collection, w.Key)
	}
	before := *d
	out, err := t.write(d, &w)
	if err != nil {
		*d = before
		return TxWritten{}, t.noted(err)
	}
	t.targets.accept(d)
	return out, nil
}

func (documentKind) keyed(*schema.Collection, string) error { return nil }

func (documentKind) each(v *View, in *schema.Collection, after string, reverse bool, visit func(Document) bool) error {
	return v.each(in, after, reverse, visit)
}

func (documentKind) count(v *View, in *schema.Collection) (int64, error) {
	if v.tx != nil {
		if err := v.tx.count(in); err != nil {
			return 0, err
		}
	}
	return v.Estimate(in)
}

func (documentKind) estimate(v *View, c *schema.Collection) (int64, error) {
	n, err := v.stored(c.Number)
	if err != nil || !c.Expiring() {
		return n, err
	}
	for _, space := range []byte{layout.Expiring, layout.Expired} {
		lower := layout.Number(v.core.keys.Space(nil, space), c.Number)
		upper := layout.Long(append([]byte(nil), lower...), uint64(v.wallMs)+1)
		if err := each(v.reader, lower, upper, func(_, _ []byte) error { n--; return nil }); err != nil {
			return 0, err
		}
	}
	return n, nil
}

func (documentKind) truncate(m *merging, collection *schema.Collection, stamp clock.Stamp, seen clock.Vector, _ *sequencer.Prepared) error {
	c := m.core
	return c.eachRecord(collection.Number, func(dkey, record []byte) error {
		d := &writing{collection: collection, key: string(dkey[layout.PrefixLen+5:]), dkey: dkey}
		if err := d.before(record); err != nil {
			return err
		}
		doc, err := c.decode(record, collection, &c.pub)
		if err != nil {
			return corrupt(dkey, err)
		}
		losses, err := doc.Merge(stamp, seen, crdt.Op{Kind: crdt.OpUnset}, nil)
		if err != nil {
			return err
		}
		m.losses(d, doc, losses)
		return m.store(d, doc)
	})
}

func (k documentKind) drop(c *Core, was *schema.Collection, work *sequencer.Prepared) {
	// Without records there are no entries either. Ranges that hold nothing are not deleted: each makes reads of the store slower
	// until it is flushed.
	holds := !c.emptyCollection(was.Number)
	if holds {
		for _, space := range k.spaces(c.keys, was) {
			c.deleteSpace(space)
		}
	}
	for i := range was.Indexes {
		c.endIndex(was, was.Indexes[i].Name, holds, work)
	}
	space := c.keys.DocumentSpace(was.Number)
	for key := range c.overlay {
		if strings.HasPrefix(key, string(space)) {
			c.overlay[key] = nil
		}
	}
}

func (documentKind) digest(ctx context.Context, v *View, in *schema.Collection) (uint64, error) {
	d := digester{View: v, c: in, ctx: ctx}
	err := d.collection()
	return d.sum, err
}

func (documentKind) spaces(keys layout.Keys, in *schema.Collection) [][]byte {
	return [][]byte{keys.DocumentSpace(in.Number),
		layout.Number(keys.Space(nil, layout.Expiring), in.Number),
		layout.Number(keys.Space(nil, layout.Expired), in.Number),
		layout.Number(keys.Space(nil, layout.Hidden), in.Number)}
}
