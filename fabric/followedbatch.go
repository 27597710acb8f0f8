package fabric

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// followedBatch keeps the memory of a read-only replica in step with its store.
//
// In a location with several machines, one machine commits to a fabric, and the others receive its raw key-value batches (see
// Followers). If a batch creates a collection, for example, their stores have it, but the schema that they cache in Core does not.
// followedBatch recognizes such changes by their keys, in three steps:
//
//  1. add inspects each operation before the store applies the batch.
//  2. updateCore refreshes the cached state afterwards.
//  3. publish shows that state to readers.
type followedBatch struct {
	follower *follower
	core     *Core
	err      error // the first record that could not be decoded
	reload   bool  // the fabric is created, replaced or deleted, so the other fields do not count

	// The store has one replication log for each replica of the fabric. heads has their ends. It is shared with the core until
	// hasEntries is set.
	heads            []*sequencer.Head
	hasEntries       bool               // the batch has log entries
	hasRemoteEntries bool               // some entries bring changes from other locations
	ahead            bool               // such changes were applied after this location's last entry
	records          []changelog.Record // for the local changelog, which change feeds read

	stateOps  []kv.Operation    // changes to the metadata records that Core caches
	ownerOps  []kv.Operation    // changes to which location may write a linearizable document or a unique value
	redefined []schema.Identity // collections whose catalog entry or index state changes
}

func cloneOperation(op kv.Operation) kv.Operation {
	if op.Kind == kv.OpDelete {
		op.Value = nil
	}
	return kv.Operation{Kind: op.Kind, Key: bytes.Clone(op.Key), Value: bytes.Clone(op.Value)}
}

// add notes one operation of the batch.
func (b *followedBatch) add(op kv.Operation) {
	if op.Kind == kv.OpDeleteRange {
		// StateHead holds the fabric's version vector and clock. Its deletion means that the fabric is dropped or replaced.
		b.reload = b.reload || overlaps(op, b.core.keys.State(layout.StateHead))
		return
	}
	if b.reload || len(op.Key) < layout.PrefixLen+2 {
		return
	}
	var err error
	// After the fabric's prefix, one byte names the key space. A document's key continues with its collection's number (4 bytes),
	// and a log entry's with the replica id (4) and the time (8).
	switch space, rest := op.Key[layout.PrefixLen], op.Key[layout.PrefixLen+1:]; {
	case space == layout.Documents && len(rest) > 4:
		b.addDocument(op, binary.BigEndian.Uint32(rest), rest[4:])
	case space == layout.Log && op.Kind == kv.OpSet && len(rest) == 12:
		err = b.addEntry(clock.Origin(binary.BigEndian.Uint32(rest)), clock.Time(binary.BigEndian.Uint64(rest[4:])), op.Value)
	case space == layout.Order && op.Kind == kv.OpSet && len(rest) == 8: // a changelog record
		var r changelog.Record
		r, err = changelog.DecodeRecord(orderOf(op.Key), op.Value)
		b.records = append(b.records, r)
	case space == layout.State:
		switch rest[0] {
		case layout.StatePartial, layout.StateIdentity:
			// The installation of a snapshot has progressed, or this location's replica id was written.
			b.reload = true
		case layout.StateHead, layout.StateMembers, layout.StateCollection, layout.StateIndex, layout.StateStable,
			layout.StateWatermark, layout.StateTruncate:
			b.stateOps = append(b.stateOps, cloneOperation(op))
		}
	}
	if err != nil && b.err == nil {
		b.err = corrupt(op.Key, err)
	}
}

// addDocument notes a change to ownership or to the catalog, which are both stored as documents. The catalog's collections have
// numbers below schema.FirstNumber. Other documents need no update in memory.
func (b *followedBatch) addDocument(op kv.Operation, collection uint32, key []byte) {
	if collection >= schema.FirstNumber {
		if space := b.core.promises.owners.space; space != nil && bytes.HasPrefix(op.Key, space) {
			b.ownerOps = append(b.ownerOps, cloneOperation(op))
		}
	} else if catalog, ok := b.core.schema.Numbered(collection); ok {
		if id, ok := schema.IdentityOf(catalog.Name, string(key)); ok {
			b.redefined = append(b.redefined, id)
		}
	}
}

// addEntry advances the end of a replica's log to a new entry. origin is the replica's id.
func (b *followedBatch) addEntry(origin clock.Origin, t clock.Time, record []byte) error {
	last := sequencer.HeadIn(b.heads, origin)
	if t <= last.End {
		return nil // an existing entry was rewritten, for example without its expired messages
	}
	e, err := codec.DecodeLogRecord(origin, t, record, last.Past)
	if err != nil {
		return err
	}
	if !b.hasEntries {
		b.hasEntries, b.heads = true, slices.Clone(b.heads)
	}
	i, found := slices.BinarySearchFunc(b.heads, origin, func(h *sequencer.Head, o clock.Origin) int { return cmp.Compare(h.Origin, o) })
	if !found {
		b.heads = slices.Insert(b.heads, i, nil)
	}
	b.heads[i] = &sequencer.Head{Origin: origin, End: t, Chain: e.Chain, Past: e.Past()}
	// A local entry causally depends on everything that was applied before it, so the local log then accounts for all remote changes.
	if origin == b.core.pub.self {
		b.ahead = false
	} else if !isMark(e.Body) {
		b.ahead, b.hasRemoteEntries = true, true
	}
	return nil
}

// isMark reports whether a log entry changes no data, and only records what its location had seen. The first byte rules out most entries.
func isMark(body []byte) bool {
	if len(body) == 0 || codec.ChangeKind(body[0]) != codec.Mark {
		return false
	}
	changes, err := codec.DecodeChanges(body)
	return err == nil && onlyMarks(changes)
}

// updateCore applies the batch to the core's working state, once the store has it. Readers see the result only after publish.
func (b *followedBatch) updateCore() error {
	if b.err != nil {
		return b.err
	}
	c, renumbered := b.core, false
	for _, op := range b.stateOps {
		name := op.Key[layout.PrefixLen+1]
		renumbered = renumbered || name == layout.StateCollection || name == layout.StateIndex
		if err := b.updateState(name, op); err != nil {
			return err
		}
	}
	for _, op := range b.ownerOps {
		c.promises.owners.observe(op.Key, op.Value)
	}
	if !renumbered && len(b.redefined) == 0 {
		return nil
	}
	if err := b.updateSchema(); err != nil {
		return err
	}
	return c.promises.owners.load(c)
}

// updateState refreshes the cached copy of one metadata record. c.pub is the draft of the state that publish shows to readers.
func (b *followedBatch) updateState(name byte, op kv.Operation) error {
	switch c := b.core; name {
	case layout.StateHead:
		head, err := sequencer.DecodeStoredHead(op.Value)
		if err == nil && head.Partial { // the record has only the changes since a base vector; ReadHead combines the two
			head, _, err = sequencer.ReadHead(c.db, c.keys)
		}
		if err == nil {
			c.pub.vector, c.pub.now = head.Vector, head.Mark // Mark is the clock's high-water mark
		}
		return err
	case layout.StateTruncate:
		return c.truncations.load(op.Key, op.Value)
	case layout.StateMembers:
		return c.loadMembers()
	case layout.StateCollection, layout.StateIndex:
		return b.updateNumber(name, op)
	case layout.StateStable: // the writes that every location has
		stable, err := codec.DecodeVector(op.Value)
		c.pub.stable = c.pub.stable.Max(stable)
		return err
	case layout.StateWatermark:
		t, err := purgedAt(c.db, c.keys) // the time up to which expired documents were deleted
		c.watermark = max(c.watermark, t)
		return err
	}
	return nil
}

// updateNumber caches the number that stands for a collection or index in this location's store keys. The value has 4 bytes,
// and for an index one more with its state.
func (b *followedBatch) updateNumber(name byte, op kv.Operation) error {
	n, id := b.core.numbers, string(op.Key[layout.PrefixLen+2:])
	switch {
	case name == layout.StateCollection && op.Kind == kv.OpDelete:
		delete(n.collections, id)
	case name == layout.StateCollection && len(op.Value) == 4:
		n.collections[id] = binary.BigEndian.Uint32(op.Value)
	case op.Kind == kv.OpDelete:
		delete(n.indexes, id)
	case name == layout.StateIndex && len(op.Value) == 5:
		n.indexes[id] = indexNumber{binary.BigEndian.Uint32(op.Value), op.Value[4]}
	default:
		return corrupt(op.Key, nil)
	}
	if name == layout.StateIndex {
		text, _, _ := strings.Cut(id, "\x00")
		key, local := strings.CutSuffix(text, "/local")
		catalogName := home(local)
		if collection, ok := schema.IdentityOf(catalogName, key); ok {
			b.redefined = append(b.redefined, collection)
		}
	}
	return nil
}

// updateSchema reads the redefined collections again.
func (b *followedBatch) updateSchema() (err error) {
	c := b.core
	edit, done := c.schema.Edit(), map[schema.Identity]bool{}
	for _, id := range b.redefined {
		if done[id] {
			continue
		}
		done[id] = true
		catalog, _ := edit.Reserved(home(id.Local))
		coll, err := readSchemaDocument(c, schemaDocument{id, c.keys.Document(nil, catalog.Number, schema.Key(id.Name, id.Generation))}, edit)
		if err != nil {
			return err
		}
		if coll != nil {
			edit.Add(coll)
		}
	}
	// After an upgrade, reading the schema can assign fresh numbers to collections or indexes that have none in the store. Only the
	// committing machine may assign numbers. So discard any fresh ones, and read the numbers and the whole schema again.
	if len(c.numbers.fresh) == 0 {
		c.schema, _ = edit.Schema()
		return nil
	}
	if c.numbers, err = loadNumbers(c.db, c.keys); err != nil {
		return err
	}
	whole, err := c.readSchema(c.db)
	if err == nil {
		c.schema = whole
	}
	return err
}

// publish makes the batch visible to readers and wakes them, as a commit does on the machine that runs the fabric.
func (b *followedBatch) publish() {
	c := b.core
	if len(b.records) == 0 {
		b.records = []changelog.Record{{}} // the schema can change without a changelog record
	}
	for i := range b.records {
		c.observers.notify(&b.records[i])
		c.overdue.noteChanges(&b.records[i], c.pub.number+1, c.schema)
	}
	// Complete the draft, and show it under the next commit number.
	c.pub.number++
	c.pub.schema, c.pub.members = c.schema, c.members
	c.pub.own, c.pub.ahead = sequencer.HeadIn(b.heads, c.pub.self).End, b.ahead
	// The version vector omits former members, so add the final positions of their logs.
	c.pub.seen = withClosed(c.pub.vector, c.members, true)
	c.show()
	// The batch was durable when it arrived, so changelog readers may have its records at once.
	c.durable.Store(&durableState{number: c.pub.number, self: c.pub.self, vector: c.pub.vector, end: c.pub.own, heads: b.heads, members: c.members})
	for i := range b.records {
		c.tail.Add(b.records[i])
		c.observers.wake(&b.records[i], c.schema, c.members)
	}
}
