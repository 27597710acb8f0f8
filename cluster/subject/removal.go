package subject

import (
	"errors"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// These limit the writes and the document bytes of one transaction of removals.
const (
	maxRemovalWrites = 10_000
	maxRemovalBytes  = 32 << 20
)

// planRemovals returns the next batch of writes that erase one person (a data subject, as in the GDPR). name is the key prefix of the person's
// documents, such as eu:ana, where eu is the region (geo-partition) that stores them. Other subjects' graph edges to or from those
// documents are removed too, and their foreign keys to them are set to null.
func planRemovals(v *fabric.View, name string, limit int) ([]fabric.Write, error) {
	b := removalBatch{view: v, name: name, limit: limit, planned: map[documentID]bool{}}
	err := b.fill()
	if errors.Is(err, errStopScan) {
		err = nil
	}
	return append(b.updates, b.removals...), err
}

type documentID struct{ collection, key string }

// removalBatch walks references depth first, so that a batch which ends early leaves no dangling reference.
type removalBatch struct {
	view     *fabric.View
	name     string
	limit    int
	bytes    int
	planned  map[documentID]bool // false while the document waits for the root of the walk
	updates  []fabric.Write
	removals []fabric.Write
	cycle    []fabric.Write // removals in a reference cycle, which must commit together with the root of the walk
}

func (b *removalBatch) fill() error {
	placed := placedCollections(b.view) // the collections that are partitioned by region
	for _, c := range placed {
		if err := eachDocumentKey(b.view, c, b.name, func(key string) error { return b.addRoot(c, key) }); err != nil {
			return err
		}
	}
	return eachForeignEdge(b.view, placed, b.name, b.addRoot)
}

// addRoot walks the references to one document, and then adds the removals that a cycle has held back.
func (b *removalBatch) addRoot(c *fabric.Collection, key string) error {
	if _, err := b.add(c, key); err != nil {
		return err
	}
	for _, w := range b.cycle {
		b.planned[documentID{w.Collection, w.Key}] = true
	}
	b.removals, b.cycle = append(b.removals, b.cycle...), nil
	return nil
}

func (b *removalBatch) isFull() bool {
	writes := len(b.updates) + len(b.removals)
	return writes >= b.limit || writes > 0 && b.bytes >= maxRemovalBytes
}

// add plans the removal of a document after those that refer to it. planned is false if it is part of a cycle.
func (b *removalBatch) add(c *fabric.Collection, key string) (planned bool, err error) {
	id := documentID{c.Name, key}
	if planned, visited := b.planned[id]; visited {
		return planned, nil
	}
	if b.isFull() {
		return false, errStopScan
	}
	b.planned[id], planned = false, true
	for _, f := range c.ReferencedBy {
		if err := eachReferrer(b.view, f, key, func(child string) error {
			released, err := b.removeReference(f, child)
			planned = planned && released
			return err
		}); err != nil {
			return false, err
		}
	}
	// Read the raw record, because View.Get hides documents that have expired, and orphans, whose foreign key has lost its target.
	raw := b.view.Ground()
	record, _, err := raw.Reader.Get(raw.Keys.Document(nil, c.Number, key))
	b.bytes += len(record)
	w := fabric.Write{Op: fabric.Expel, Collection: c.Name, Key: key} // a delete that also applies to an expired document
	if codec.RecordOrphaned(record) {
		w.Op = fabric.RemoveOrphan
	}
	if b.planned[id] = planned; planned {
		b.removals = append(b.removals, w)
	} else {
		b.cycle = append(b.cycle, w)
	}
	return planned, err
}

// removeReference plans the write that ends one reference.
func (b *removalBatch) removeReference(f *schema.ForeignKey, child string) (planned bool, err error) {
	if belongsTo(b.name, child) || f.From.Type == fabric.EdgeCollection && (f.Field == "_from" || f.Field == "_to") {
		return b.add(f.From, child)
	}
	d, found, err := b.view.Get(f.From.Name, child)
	switch {
	case err != nil:
		return false, err
	case !found: // it has expired
		return b.add(f.From, child)
	case b.isFull():
		return false, errStopScan
	}
	w := fabric.NewWrite(fabric.Update, f.From.Name, child, f.Patch(value.Null()))
	w.IfRev = d.Rev()
	b.updates, b.bytes = append(b.updates, w), b.bytes+len(d.Text)
	return true, nil
}
