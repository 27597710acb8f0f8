package fabric

import (
	"bytes"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// In a collection that is declared strong, only one location at a time may write a document. That right, the document's home, works like
// an exclusive lock that moves between locations. A collection has either one home per document, or one for all (schema.HomeCollection).
//
// Locking only what is written allows write skew: Paris reads A and writes B, while Tokyo reads B and writes A. So a transaction with
// TxOptions.Strong also needs the homes of what it has read. A home arrives together with all writes of its previous holder, so validating
// the read set at this location then finds the conflict.

// requireReadHomes runs while a transaction's commit is prepared. With TxOptions.Strong, it records in c that the commit needs the homes
// of the strong documents that were read. It refuses a scan of a collection with one home per document, because no home covers a range.
func (e *txEnding) requireReadHomes(c constraintCheck) error {
	if !e.tx.options.Strong {
		return nil
	}
	candidates := c.p.schema.WithUpkeep() // includes every strong collection
	for _, coll := range candidates {
		if !coll.Promises.Strong() || !e.touched(coll) {
			continue
		}
		keys, byKey := e.keysRead(coll)
		if !byKey && coll.Promises.Home != schema.HomeCollection {
			return failure(BadArgument, `the transaction is at the level strong and has read more of %s than single documents, each of which has a home of its own: `+
				`read them by key, or declare "strong": {"home": "collection"}`, coll.Name).in(coll.Name, "")
		}
		if !byKey {
			keys = []string{""} // stands for the whole collection
		}
		for _, key := range keys {
			if err := c.requireDocument(coll, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// keysRead lists the documents of a collection that were read. byKey is false after a range scan, an index lookup or a count.
func (e *txEnding) keysRead(coll *schema.Collection) (keys []string, byKey bool) {
	for i := range coll.Indexes {
		if e.reads(e.tx.core.keys.IndexSpace(nil, coll.Indexes[i].Number)) {
			return nil, false
		}
	}
	prefix := e.tx.core.keys.DocumentSpace(coll.Number) // of the store keys of the collection's documents
	single := sequencer.Scanned{Ranges: make([]sequencer.Range, 1)}
	for _, r := range e.scanned.Ranges { // the key ranges of the transaction's read set
		single.Ranges[0] = r
		overlapsCollection := single.Meets(sequencer.Range{Lower: prefix, Upper: layout.End(prefix)})
		if !overlapsCollection {
			continue
		}
		isPointRead := bytes.HasPrefix(r.Lower, prefix) && bytes.Equal(r.Upper, sequencer.Point(r.Lower).Upper)
		if !isPointRead {
			return nil, false
		}
		keys = append(keys, string(r.Lower[len(prefix):]))
	}
	return keys, !e.tx.counted[coll.Number]
}

// HomeMoved reports whether the home of a whole collection has changed hands since the version vector known. A home that has left and
// returned counts as moved, because another location has written in between.
func (ps *Promises) HomeMoved(collection string, known clock.Vector) (bool, error) {
	c := ps.core
	state := c.state.Load()
	coll, ok := state.schema.Collection(collection)
	if !ok || coll.Promises.Home != schema.HomeCollection {
		return false, nil
	}
	// A system document names the holder of the home, so its revision is the time and the replica id (Origin) of the last transfer.
	key := ownerKey(c, state.schema, homeResource(coll, "").name())
	if key == nil {
		return false, nil
	}
	record, found, err := c.db.Get(key)
	if err != nil || !found {
		return false, err
	}
	transfer, _ := codec.RecordRev(record)
	unseen := known.At(transfer.Origin) < transfer.Time
	// Version vectors omit the replicas that have left the fabric or were evicted (Closed), so their transfers would always look unseen.
	return unseen && state.members.StateOf(transfer.Origin) != member.Closed, nil
}

// VisibleVector returns the version vector of the state that a reader would see now, durable or not.
func (c *Core) VisibleVector() clock.Vector { return c.state.Load().vector }
