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

// requireReadHomes makes the commit of a transaction with TxOptions.Strong require the homes of the strong (single-writer)
// documents that it has read. A home is one location's exclusive right to write such a document. Without this, two locations
// could each write what the other has read (write skew). A home arrives with all writes of its previous holder, so the reads are
// validated against them.
func (e *txEnding) requireReadHomes(c constraintCheck) error {
	if !e.tx.options.Strong {
		return nil
	}
	for _, coll := range c.p.schema.WithUpkeep() { // this list includes every collection with constraints
		if !coll.Promises.Strong() || !e.touched(coll) {
			continue
		}
		keys, byKey := e.keysRead(coll)
		if !byKey && coll.Promises.Home != schema.HomeCollection {
			return failure(BadArgument, `the transaction is at the level strong and has read more of %s than single documents, each of which has a home of its own: `+
				`read them by key, or declare "strong": {"home": "collection"}`, coll.Name).in(coll.Name, "")
		}
		if !byKey {
			keys = []string{""}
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
	space := e.tx.core.keys.DocumentSpace(coll.Number)
	single := sequencer.Scanned{Ranges: make([]sequencer.Range, 1)}
	for _, r := range e.scanned.Ranges { // the key ranges of the transaction's read set
		if single.Ranges[0] = r; !single.Meets(sequencer.Range{Lower: space, Upper: layout.End(space)}) {
			continue
		}
		if !bytes.HasPrefix(r.Lower, space) || !bytes.Equal(r.Upper, sequencer.Point(r.Lower).Upper) {
			return nil, false
		}
		keys = append(keys, string(r.Lower[len(space):]))
	}
	return keys, !e.tx.counted[coll.Number]
}

// HomeMoved reports whether the home of a whole collection was last transferred by a log entry that the version vector known
// does not cover. The home may have returned to where it was, but then another location has written in between.
func (ps *Promises) HomeMoved(collection string, known clock.Vector) (bool, error) {
	c := ps.core
	state := c.state.Load()
	coll, ok := state.schema.Collection(collection)
	if !ok || coll.Promises.Home != schema.HomeCollection {
		return false, nil
	}
	key := ownerKey(c, state.schema, homeResource(coll, "").name())
	if key == nil {
		return false, nil
	}
	record, found, err := c.db.Get(key)
	if err != nil || !found {
		return false, err
	}
	transfer, _ := codec.RecordRev(record)
	// Vectors omit the origins that have left the fabric or were evicted.
	return known.At(transfer.Origin) < transfer.Time && state.members.StateOf(transfer.Origin) != member.Closed, nil
}

// VisibleVector returns the vector of the state that a reader would see now, durable or not.
func (c *Core) VisibleVector() clock.Vector { return c.state.Load().vector }
