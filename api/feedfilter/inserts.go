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
}

// NewInserts wraps filter; call its Apply instead of filter.Apply. keyValue says that the feed is of a key-value collection.
func NewInserts(filter *Filter, keyValue bool) *Inserts {
	return &Inserts{filter: filter, keyValue: keyValue}
}

// Apply is Filter.Apply, and also returns the effect of a write. It skips a write without its document, because a later change has it.
func (n *Inserts) Apply(ch *fabric.FeedChange) (visible bool, effect Effect) {
	return n.filter.memory.Apply(n.Judge(ch))
}

// Judge is Apply without the Memory.
func (n *Inserts) Judge(ch *fabric.FeedChange) (v Verdict) {
	if ch.Key == "" {
		return n.filter.Judge(ch)
	}
	if v.Classified, v.Document = true, documentHash(ch); ch.Type == "write" {
		v.Effect = n.effectOf(ch, &v)
	}
	v.Visible = n.filter.judge(ch, &v)
	v.IsWrite = ch.Type == "write"
	v.Superseded = v.IsWrite && ch.Document == nil
	return v
}

// effectOf classifies one write. ch.Before and ch.After are nil if unknown, and empty if the document was absent. The changelog
// drops previous states over time, but remembers absence. An ordered feed has no states for a transaction that is no longer in
// memory, or that changed nothing at this location; the write's operations then decide.
func (n *Inserts) effectOf(ch *fabric.FeedChange, v *Verdict) Effect {
	f := n.filter
	noChange := ch.After != nil && len(ch.After) == 0 && ch.Before != nil && len(ch.Before) == 0
	switch {
	case noChange: // the empty states say nothing about the document
	case ch.Before != nil && len(ch.Before) == 0: // the document did not exist
		return Insert
	case f.rights != nil && !f.wasVisible(f.rights.Collection(ch.Collection), ch, v): // the reader's roles hid it before the write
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
