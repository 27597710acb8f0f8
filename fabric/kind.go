package fabric

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// collectionKind is the behaviour that depends on what a collection holds: documents (including edges and key-values), points
// of a time series, or messages. In its methods, Core is the fabric's state machine at this location, and View is a read snapshot.
type collectionKind interface {
	// declare validates the spec of a new collection of this kind.
	declare(spec *CollectionSpec) error
	// checkSupports returns an error if a collection of this kind cannot have the capability.
	checkSupports(coll *CollectionSpec, f capability) error
	// upkeep does a bounded round of background maintenance in the open group commit, and reports whether more is waiting.
	upkeep(c *Core, wallMs int64) (more bool, err error)
	// prepare computes the effect of a write and adds it to p, a transaction that has yet to commit. index is its position there. The write is
	// passed by value: a pointer would move each write to the heap.
	prepare(c *Core, p *Prepared, coll *schema.Collection, w Write, index int) *Error
	// writeTx adds one write to an interactive transaction.
	writeTx(t *Tx, coll *schema.Collection, w Write) (TxWritten, error)
	// checkKeyed refuses a lookup by key in a collection whose contents have no keys.
	checkKeyed(coll *schema.Collection, key string) error
	// each visits the visible documents, as View.Each does.
	each(v *View, coll *schema.Collection, after string, reverse bool, visit func(Document) bool) error
	// count is exact. estimate may lag, and is not added to a transaction's read set.
	count(v *View, coll *schema.Collection) (int64, error)
	estimate(v *View, coll *schema.Collection) (int64, error)

	// Two locations that create one name concurrently may leave a collection with data of several kinds. The following
	// methods are therefore called for each of allKinds, regardless of the collection's kind.

	// truncate applies a truncation to the data of this kind.
	truncate(t *truncationMerge) error
	// drop deletes all data of this kind in a collection that was dropped.
	drop(c *Core, dropped *schema.Collection, work *sequencer.Prepared)
	// digest hashes all data of this kind in a collection, as it shows at the time of the view.
	digest(ctx context.Context, v *View, coll *schema.Collection) (uint64, error)
	// spaces lists the key prefixes of all data of this kind in a collection, except its indexes.
	spaces(keys layout.Keys, coll *schema.Collection) [][]byte
}

// capability is a feature that only collections of documents support.
type capability uint8

const (
	ofSchema       capability = iota // a JSON Schema
	ofDeclarations                   // rules for merging concurrent writes to a field
	ofIndexes
	ofConstraints // declared constraints (schema.Promises)
	ofReferrers   // references from other collections to this one
	ofTruncation  // truncation within a transaction
	ofEvents      // a stream of the collection's changes
)

// allKinds lists the kinds in the order in which their data is handled.
var allKinds = [...]collectionKind{seriesKind{}, streamKind{}, documentKind{}}

// kindOf returns the kind of a collection, or documentKind if the collection is nil.
func kindOf(coll *schema.Collection) collectionKind {
	switch {
	case coll != nil && coll.Series != nil:
		return seriesKind{}
	case coll != nil && coll.Stream != nil:
		return streamKind{}
	}
	return documentKind{}
}
