package fabric

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A location that returns after an eviction commits its unreplicated transactions again; see Recommit. Others may have changed
// the single-writer ("strong") documents that such a transaction read, and committing it regardless would cause write skew. Its
// log record therefore lists these reads in its local part, which is never sent or applied, as one change of the document
// _owners/reads:
//
//	[[COLLECTION, GENERATION, KEY, DIGEST], ...]
//
// DIGEST is a hash of the content before the transaction, 0 for an absent document. An empty KEY stands for a scan.
const readsKey = "reads"

// strongRead is one item of the list under readsKey.
type strongRead struct {
	documentID
	digest int64
}

func contentDigest(text []byte) int64 { return int64(xxhash.Sum64(text)>>12 | 1) } // exact as a JSON number

// logReads adds the list of strong reads to a transaction. A write that changes a document without a precondition depends on nothing, unless the
// transaction is interactive.
func logReads(p *Prepared, t *Transaction) {
	// Skip a transaction that logs nothing, depends on no ownership, or must first obtain something from another location.
	if len(p.Body) == 0 || len(p.needs.resources) == 0 || p.Lacks() {
		return
	}
	var list []value.Value
	add := func(coll *schema.Collection, key string, digest int64) {
		id := coll.Identity()
		list = append(list, value.Array(value.String(id.Name), value.Int(int64(id.Generation)), value.String(key), value.Int(digest)))
	}
	conditional := t.interactive || slices.ContainsFunc(t.Writes, func(w Write) bool { return w.IfRev != "" })
	for _, d := range p.docs {
		switch {
		case !d.collection.Promises.Strong() || d.changed && !conditional:
		case d.existed:
			add(d.collection, d.key, contentDigest(codec.RecordText(d.old)))
		default:
			add(d.collection, d.key, 0)
		}
	}
	for _, coll := range p.needs.scanned {
		add(coll, "", 0)
	}
	if len(list) > 0 {
		p.Local = codec.AppendChange(p.Local, codec.Change{Kind: codec.Document, Collection: OwnersCollection, Key: readsKey,
			Ops: []crdt.Op{{Kind: crdt.OpAssign, Path: value.Path{readsKey}, Value: value.Array(list...)}}})
	}
}

func isReadList(ch *codec.Change) bool {
	return ch.Kind == codec.Document && ch.Collection == OwnersCollection && ch.Key == readsKey && len(ch.Ops) == 1
}

// loggedReads extracts two changes from the local part of a log record: the list of reads, and the marker that says that the
// commit holds independent writes of a bulk request.
func loggedReads(local []byte) ([]codec.Change, error) {
	changes, err := codec.DecodeChanges(local)
	return slices.DeleteFunc(changes, func(ch codec.Change) bool { return !isReadList(&ch) && !isSharedMarker(&ch) }), err
}

func decodeReads(ch *codec.Change) (out []strongRead) {
	for _, item := range ch.Ops[0].Value.Items() {
		if parts := item.Items(); len(parts) >= 4 {
			generation, _ := parts[1].Int64()
			digest, _ := parts[3].Int64()
			out = append(out, strongRead{documentID{parts[0].Str(), uint32(generation), parts[2].Str()}, digest})
		}
	}
	return out
}

// checkReads returns why an old transaction must be refused. Otherwise it returns precondition writes, so that the new commit
// repeats the check once this location holds the documents' homes (the right to write them).
func (t *unsentTransaction) checkReads(v *View) (guards []Write, refusal string, err error) {
	for _, r := range t.reads {
		coll, ok := v.state.schema.Identified(schema.Identity{Name: r.collection, Generation: r.generation})
		if !ok {
			return nil, "the collection " + r.collection + " that it read does not exist", nil
		}
		if r.key == "" {
			return nil, "it scanned the strong collection " + coll.Name + ", where others may have written since", nil
		}
		d, found, err := v.Get(coll.Name, r.key)
		if err != nil {
			return nil, "", err
		}
		guard, digest := Write{Op: expect, Collection: coll.Name, Key: r.key}, int64(0) // expect checks the revision, and writes nothing
		if found {
			guard.IfRev, digest = d.Rev(), contentDigest(d.Text)
		}
		if digest != r.digest {
			return nil, "the document " + coll.Name + "/" + r.key + " that it read has been written since", nil
		}
		guards = append(guards, guard)
	}
	return guards, "", nil
}
