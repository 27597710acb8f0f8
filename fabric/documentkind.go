package fabric

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// documentKind is the part of writing, counting and dropping that is specific to collections of documents, graph edges and
// key-values. It implements collectionKind. Each item is stored as one record: its JSON text, and the CRDT metadata that merges
// concurrent writes of different locations. The methods work on a Core, the local replica of a fabric, or on a View, a snapshot of
// it.
type documentKind struct{}

func (documentKind) declare(*CollectionSpec) error { return nil }

func (documentKind) checkSupports(*CollectionSpec, capability) error { return nil }

// upkeep does a round of background garbage collection, and reports whether work remains.
func (documentKind) upkeep(c *Core, wallMs int64) (bool, error) {
	moreMetadata, err := c.fold(wallMs) // discards merge metadata that no location needs any more
	if err != nil {
		return false, err
	}
	moreExpired, err := c.expire(wallMs)
	if err != nil {
		return false, err
	}
	moreTruncated, err := c.truncations.upkeep(wallMs)
	return moreMetadata || moreExpired || moreTruncated, err
}

// prepare adds one write to p, a transaction that is not committed yet; position is the write's index in it. It resolves the key,
// checks the preconditions, and changes p's in-memory copy of the document. Nothing is stored before the commit.
func (documentKind) prepare(c *Core, p *Prepared, collection *schema.Collection, w Write, position int) *Error {
	content, key, err := c.content(collection, &w)
	if err != nil {
		return err.in(w.Collection, w.Key)
	}
	generated := key == ""
	if key, err = resolveWriteKey(&w, key, c, p, collection); err != nil {
		return err
	}
	// In a strongly consistent collection, only the location that owns a document may write it. If this one is not known to be the
	// owner, atHome records that in p.needs. The commit then acquires ownership and prepares the transaction again.
	if collection.Promises.Strong() {
		if isOwner, readErr := (constraintCheck{c, p}).atHome(collection, key); readErr != nil {
			return failure(Failed, "reading the home of %s/%s failed", w.Collection, key).from(readErr)
		} else if !isOwner {
			if w.Op == removeExpiredOp {
				// Do not acquire ownership for an expiry: the owner removes the document and publishes the event.
				p.needs.missing, p.needs.unconfirmed = nil, false
			}
			return nil
		}
	}
	d, err := c.documentToWrite(p, collection, &w, key, generated)
	if err != nil {
		return err
	}
	r := pendingResult{doc: d, op: w.Op, old: w.ReturnOld, new: w.ReturnNew, created: !d.exists}
	if w.Op == Insert && w.IgnoreExisting && d.exists && !generated {
		p.results = append(p.results, r)
		return nil
	}
	if err := precondition(d, &w); err != nil {
		return err.in(w.Collection, key)
	}
	d.last, d.generated = position, d.generated || generated || w.generated
	d.depth = max(d.depth, w.Depth) // the length of the chain of triggers that led to the change
	d.cause = max(d.cause, w.cause) // its tracing span
	switch w.Op {
	case expel: // removes the document even if it has expired
		d.existed, d.exists, d.dirty = d.stored, false, d.stored
		return nil
	case expect: // checks the revision, and writes nothing
		if d.oldRev() != w.IfRev {
			return failure(RevConflict, "the document has been written since it was read").in(w.Collection, key)
		}
		p.results = append(p.results, r)
		return nil
	case removeOrphanOp: // removes the document if the target of its foreign key is still missing
		d.removeOrphan()
		return nil
	case removeExpiredOp:
		d.removeExpired(p.judgedMs) // only if it has expired by that time
		return nil
	case SealField: // makes the value of a grow-only field final
		return d.seal(p, &w, r)
	case Remove:
		if d.exists {
			d.exists, d.dirty = false, true
		}
		p.results = append(p.results, r)
		return nil
	}
	if err := d.assign(c, p, &w, content, generated); err != nil {
		return err.in(w.Collection, key)
	}
	p.results = append(p.results, r)
	return nil
}

// documentToWrite reads the document that w writes, and checks that its expiry can be judged.
func (c *Core) documentToWrite(p *Prepared, collection *schema.Collection, w *Write, key string, generated bool) (*writing, *Error) {
	d, err := c.document(p, collection, key, generated)
	if err != nil {
		return nil, failure(Failed, "reading %s/%s failed", w.Collection, key).from(err)
	}
	return d, c.refuseEarlyWrite(p, d, w.Op)
}

// resolveWriteKey returns the full key of the document that w writes, and generates one if key is empty. In a geo-partitioned
// collection, the full key includes the partition, which must be the one that this replica stores.
func resolveWriteKey(w *Write, key string, c *Core, p *Prepared, collection *schema.Collection) (string, *Error) {
	if key == "" {
		key = w.Fresh // a key that was generated in advance, if any
	}
	if key == "" {
		var err *Error
		if key, err = freshKey(c, collection, p.wallMs); err != nil {
			return "", err.in(w.Collection, "")
		}
	}
	return placementCheck{c, p, collection}.document(w, key)
}

// assign applies the content of a write to d, a transaction's in-memory copy of a document, if its collection accepts the result.
func (d *writing) assign(c *Core, p *Prepared, w *Write, content value.Value, generated bool) *Error {
	content, err := d.resolveIncrement(w, content, generated)
	if err != nil {
		return err
	}
	content = d.withoutFiles(w, content)
	next := content
	if d.exists && (w.Op == Update || w.Op == UpsertPatch) {
		next = value.MergePatch(d.value, content, w.KeepNull, w.MergeObjects)
	} else if !w.KeepNull && w.Op == UpsertPatch {
		next = value.MergePatch(value.Object(), content, false, true)
	}
	// A collection can hold a stream's retained messages, as in MQTT. Such a document may include a copy of the original message. An
	// edit drops that copy, so that subscribers get the edited content.
	if d.exists && d.collection.Extra[RetainsOption] != "" {
		next = withoutStaleCopy(d.value, next)
	}
	d.assignsWhole = mergesRetained(d.collection) && c.assignsWholeObjects()
	if next, err = (fileCheck{c, p, d}).resolve(w, next); err != nil {
		return err
	}
	if err := checkEdge(d.collection, next); err != nil {
		return err
	}
	// The write must keep the field that chooses the document's geo-partition, and the result must pass the collection's validation
	// rules (admit). Interactive transactions and Recommit set w.admitted, and validate their writes themselves.
	if !w.admitted {
		if err := d.checkPlacingField(next); err != nil {
			return err
		}
		if err := admit(d, next, generated, p.writer, p.author); err != nil {
			return err
		}
	}
	d.value, d.exists, d.dirty = next, true, true
	return nil
}

// writeTx applies one write of an interactive (begin ... commit) transaction to its in-memory copy of the document. A refused write
// leaves the copy unchanged. The refusal may be due to a stale replica, so Tx.Target registers the document before the attempt: if
// it is strongly consistent, the commit then validates it whether or not the write succeeded.
func (documentKind) writeTx(t *Tx, _ *schema.Collection, w Write) (TxWritten, error) {
	d, findErr := t.find(&w)
	if findErr != nil {
		return TxWritten{}, t.noted(findErr) // noted stops all writes if the store has failed
	}
	t.state.Reads, t.state.results = t.state.Reads[:0], t.state.results[:0]
	if w.Key != "" { // no other location has a document with a generated key
		t.Target(w.Collection, w.Key)
	}
	before, onlyBlind := *d, w.isBlind(d.collection) && (t.written[d] == nil || len(d.blindWrites) > 0)
	out, err := t.write(d, &w)
	if err != nil {
		*d = before
		t.reader.Note(d.dkey) // the refusal of a blind write reveals something about the document
		return TxWritten{}, t.noted(err)
	}
	if onlyBlind {
		d.blindWrites = append(d.blindWrites, w)
		t.kept += docBytes + len(value.AppendJSON(nil, w.Document))
	} else {
		d.blindWrites = nil
	}
	t.targets.accept(d)
	return out, nil
}

func (documentKind) checkKeyed(*schema.Collection, string) error { return nil }

func (documentKind) each(v *View, coll *schema.Collection, after string, reverse bool, visit func(Document) bool) error {
	return v.each(coll, after, reverse, visit)
}

func (documentKind) count(v *View, coll *schema.Collection) (int64, error) {
	if v.tx != nil {
		if err := v.tx.count(coll); err != nil {
			return 0, err
		}
	}
	ofExpiredKeys, err := v.countExpiredKeyDocuments(coll.Number)
	if err != nil {
		return 0, err
	}
	if buildsExpiry(coll) || ofExpiredKeys > 0 && coll.Expiring() { // a document may have expired in both ways
		return countByScan(v, coll)
	}
	n, err := v.Estimate(coll)
	return n - ofExpiredKeys, err
}

func (documentKind) estimate(v *View, c *schema.Collection) (int64, error) {
	n, err := v.stored(c.Number)
	if err != nil || !c.Expiring() {
		return n, err
	}
	// The stored count includes the documents that have expired and are not deleted yet.
	for _, space := range []byte{layout.Expiring, layout.Expired} {
		lower := layout.Number(v.core.keys.Space(nil, space), c.Number)
		upper := layout.Long(append([]byte(nil), lower...), uint64(v.wallMs)+1)
		if err := each(v.reader, lower, upper, func(_, _ []byte) error { n--; return nil }); err != nil {
			return 0, err
		}
	}
	return n, nil
}

func (documentKind) truncate(t *truncationMerge) error { return t.removeDocuments() }

// drop deletes the records and indexes of a dropped collection, including what the open group commit has written to it.
func (k documentKind) drop(c *Core, dropped *schema.Collection, work *sequencer.Prepared) {
	// A collection without records has no index entries either. Empty ranges are not deleted, because each range deletion slows
	// reads until the store is flushed.
	hasRecords := isLargeOnDisk(c, dropped) || !c.emptyCollection(dropped.Number)
	if hasRecords {
		for _, space := range k.spaces(c.keys, dropped) {
			// The sweep of a truncation owes feeds the removals of the records, and deletes them afterwards.
			if !c.truncations.unfinished.Of(space).Sweeping() {
				c.deleteSpace(space)
			}
		}
	}
	for i := range dropped.Indexes {
		c.endIndex(dropped, dropped.Indexes[i].Name, hasRecords, work)
	}
	c.endIndex(dropped, expiryBuildName, false, work)
	c.promises.overruled.forget(dropped.Number)
	space := c.keys.DocumentSpace(dropped.Number)
	for key := range c.overlay { // the writes of the open group commit; nil marks a deletion
		if strings.HasPrefix(key, string(space)) {
			c.overlay[key] = nil
		}
	}
}

// isLargeOnDisk is also true of a collection that was just emptied, in which the search for a record would step over all deleted ones.
func isLargeOnDisk(c *Core, coll *schema.Collection) bool {
	const minBytes = 256 << 10
	space := c.keys.DocumentSpace(coll.Number)
	size, err := c.truncations.store.Size(space, layout.End(space))
	return err == nil && size >= minBytes
}

func (documentKind) digest(ctx context.Context, v *View, coll *schema.Collection) (uint64, error) {
	d := digester{View: v, coll: coll, ctx: ctx}
	err := d.hashCollection()
	return d.sum, err
}

// spaces returns the key prefixes under which the store holds the collection's data, apart from its indexes.
func (documentKind) spaces(keys layout.Keys, coll *schema.Collection) [][]byte {
	return [][]byte{keys.DocumentSpace(coll.Number),
		layout.Number(keys.Space(nil, layout.Expiring), coll.Number),
		layout.Number(keys.Space(nil, layout.Expired), coll.Number),
		layout.Number(keys.Space(nil, layout.Hidden), coll.Number),
		keys.RedisSpace(coll.Number)}
}
