package codec

import (
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// maxReusedChanges keeps a LazyDecoder from holding the memory of one large entry.
const maxReusedChanges = 16

// LazyDecoder is DecodeChanges for a caller that mostly stores new documents as they are, one entry after another. If a change only inserts
// a document, its value may be a value.Lazy over the body, whose text is then in Data. Finding a member in that takes a scan, so call
// Change.Parse before a merge. The zero value is ready.
type LazyDecoder struct {
	changes    []Change
	inserts    []crdt.Op
	collection string // the last one that was named
}

// Decode reads a body. The changes and their operations are valid until Reset, which must precede the next call.
func (d *LazyDecoder) Decode(body []byte) (_ []Change, err error) {
	d.changes, err = appendChanges(d.changes, body, d)
	return d.changes, err
}

// Reset releases the last body.
func (d *LazyDecoder) Reset() {
	if max(cap(d.changes), cap(d.inserts)) > maxReusedChanges {
		d.changes, d.inserts = nil, nil
	}
	clear(d.changes)
	clear(d.inserts)
	d.changes, d.inserts = d.changes[:0], d.inserts[:0]
}

func (d *LazyDecoder) insertOf(text []byte) []crdt.Op {
	n := len(d.inserts)
	d.inserts = append(d.inserts, crdt.Op{Kind: crdt.OpInsert, Value: value.Lazy(text)})
	return d.inserts[n : n+1 : n+1]
}

// readCollection allocates no name that equals the last one. d may be nil.
func (d *LazyDecoder) readCollection(r *Reader) string {
	if d == nil {
		return r.name("collection")
	}
	if ahead := *r; string(ahead.Bytes()) == d.collection && ahead.err == nil {
		*r = ahead
	} else {
		d.collection = r.name("collection")
	}
	return d.collection
}

// Parse turns a change of a LazyDecoder into that of DecodeChanges.
func (c *Change) Parse() (err error) {
	if c.Kind == Document && c.Data != nil {
		c.Ops[0].Value, err = value.Parse(c.Data, bodyLimits())
		c.Data = nil
	}
	return err
}
