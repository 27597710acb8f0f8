package feedfilter

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
)

// Effect classifies a write relative to a reader's view: the set of documents that its roles let it see.
type Effect uint8

// The effects of a write.
const (
	Update  Effect = iota // the reader had the document
	Insert                // the document is new to the reader
	Unknown               // the history does not say which
)

// Inserts applies a Filter for a reader that must know whether a write adds a document to its view or changes one.
type Inserts struct {
	filter   *Filter
	keyValue bool
	// pending has the effects, other than Update, of writes that were superseded before the feed reached them, by the hash of
	// the document. An entry lasts until the feed reaches the change that has the document.
	pending map[uint64]Effect
}

// NewInserts wraps filter; call its Apply instead of filter.Apply. keyValue says that the feed is of a key-value collection.
func NewInserts(filter *Filter, keyValue bool) *Inserts {
	return &Inserts{filter: filter, keyValue: keyValue, pending: map[uint64]Effect{}}
}

// Apply is Filter.Apply, and also returns the effect of a write. It skips a write without its document, because a later change has it.
func (n *Inserts) Apply(ch *fabric.FeedChange) (visible bool, effect Effect) {
	if ch.Key == "" {
		return n.filter.Apply(ch), Update
	}
	hash := documentHash(ch)
	effect, pending := n.pending[hash]
	if ch.Type == "write" && effect != Insert {
		if own := n.effectOf(ch); !pending || own == Insert {
			effect = own
		}
	}
	visible = n.filter.Apply(ch)
	if ch.Type == "write" && ch.Document == nil {
		if effect != Update {
			n.pending[hash] = effect
		}
		return false, Update
	}
	delete(n.pending, hash)
	if !visible || ch.Type != "write" {
		return visible, Update
	}
	return true, effect
}

// effectOf classifies one write. ch.Before and ch.After are nil if unknown, and empty if the document was absent. The changelog
// drops previous states over time, but remembers absence. An ordered feed has no states for a transaction that is no longer in
// memory, or that changed nothing at this location; the write's operations then decide.
func (n *Inserts) effectOf(ch *fabric.FeedChange) Effect {
	f := n.filter
	noChange := ch.After != nil && len(ch.After) == 0 && ch.Before != nil && len(ch.Before) == 0
	switch {
	case noChange: // the empty states say nothing about the document
	case ch.Before != nil && len(ch.Before) == 0: // the document did not exist
		return Insert
	case f.rights != nil && !f.wasVisible(f.rights.Collection(ch.Collection), ch): // the reader's roles hid it before the write
		return Insert
	case ch.Before != nil, f.rights != nil && !f.rights.Collection(ch.Collection).SeesAllRows(): // it was visible
		return Update
	}
	switch {
	case !slices.ContainsFunc(ch.Operations, insertsDocument):
		return Update
	case n.keyValue: // setting an existing entry is logged as an insert, too
		return Unknown
	}
	return Insert
}

func insertsDocument(op fabric.Operation) bool {
	return op.Type == "insert" && len(op.Path) == 0
}
