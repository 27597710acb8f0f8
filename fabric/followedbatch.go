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

// followedBatch is what one batch of the store changes in the memory of a read-only replica; see Followers. Another machine of
// the location commits, and this one receives only the raw key-value operations. From their keys, followedBatch works out how
// to update the in-memory state in Core: the ends of the logs, the members, the schema, ownership and the changelog. It
// collects the changes before the store applies the batch, and makes them only afterwards.
type followedBatch struct {
	follower *follower
	core     *Core
	err      error // the first record that could not be decoded
	reload   bool  // the fabric is created, replaced or deleted, so the other fields do not count

	heads            []*sequencer.Head // the end of each log; shared with the core until hasEntries is set
	hasEntries       bool              // the batch has log entries
	hasRemoteEntries bool              // some entries are from other locations, and are not marks (see isMark)
	ahead            bool              // remote entries other than marks were applied after the last local entry
	records          []changelog.Record

	stateOps  []kv.Operation    // changes to the state records that a core keeps in memory
	ownerOps  []kv.Operation    // changes to OwnersCollection
	redefined []schema.Identity // collections whose schema document or index state changes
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
		// Deleting the head, the record with the fabric's version vector and clock, means that the fabric is dropped or replaced.
		b.reload = b.reload || overlaps(op, b.core.keys.State(layout.StateHead))
		return
	}
	if b.reload || len(op.Key) < layout.PrefixLen+2 {
		return
	}
	var err error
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
		case layout.StatePartial, layout.StateIdentity: // the progress of a snapshot's installation, and this location's replica id
			b.reload = true
		case layout.StateHead, layout.StateMembers, layout.StateCollection, layout.StateIndex, layout.StateStable,
			layout.StateWatermark, layout.StateStrippable, layout.StateCells:
			b.stateOps = append(b.stateOps, cloneOperation(op))
		}
	}
	if err != nil && b.err == nil {
		b.err = corrupt(op.Key, err)
	}
}

// addDocument notes a change of an ownership record or of a schema document. Schema documents are in the reserved collections,
// whose numbers are below schema.FirstNumber. Other documents need no update in memory.
func (b *followedBatch) addDocument(op kv.Operation, collection uint32, key []byte) {
	if collection >= schema.FirstNumber {
		if space := b.core.promises.owners.space; space != nil && bytes.HasPrefix(op.Key, space) {
			b.ownerOps = append(b.ownerOps, cloneOperation(op))
		}
	} else if holder, ok := b.core.schema.Numbered(collection); ok {
		if id, ok := schema.IdentityOf(holder.Name, string(key)); ok {
			b.redefined = append(b.redefined, id)
		}
	}
}

// addEntry advances the head of the log of an origin (one membership of a location) to a new entry.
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
	// Track whether this location has applied remote changes that its own log does not depend on yet. A local entry depends on them all.
	if origin == b.core.pub.self {
		b.ahead = false
	} else if !isMark(e.Body) {
		b.ahead, b.hasRemoteEntries = true, true
	}
	return nil
}

// isMark reports whether an entry's body has only marks, which record dependencies and change no data. The first byte rules out most bodies.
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
	case layout.StateStrippable: // all members can read log entries whose messages were removed
		c.streams.strippable.Store(true)
	case layout.StateCells: // all members support replicated state tables
		c.tables.levelStored = true
		c.tables.replicates.Store(true)
	}
	return nil
}

// updateNumber copies into the core the local number of a collection (4 bytes), or the number and state of an index (4 + 1).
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
		if collection, ok := schema.IdentityOf(home(local), key); ok { // home names the collection that holds schema documents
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
		holder, _ := edit.Reserved(home(id.Local))
		coll, err := readSchemaDocument(c, schemaDocument{id, c.keys.Document(nil, holder.Number, schema.Key(id.Name, id.Generation))}, edit)
		if err != nil {
			return err
		}
		if coll != nil {
			edit.Add(coll)
		}
	}
	// After an upgrade, reading the schema can assign collection or index numbers that the store lacks. Only those of the machine that
	// runs the fabric are valid, so if there are such fresh numbers, discard them and read the numbers and the whole schema again.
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
	}
	// c.pub is the working copy of the state that readers see. Bring it up to date, including the end of the local log and the final
	// log positions of former members, and publish it under the next commit number.
	c.pub.number++
	c.pub.schema, c.pub.members = c.schema, c.members
	c.pub.own, c.pub.ahead = sequencer.HeadIn(b.heads, c.pub.self).End, b.ahead
	c.pub.seen = withClosed(c.pub.vector, c.members, true)
	c.show()
	// The batch was durable when it arrived, so changelog readers may have its records at once.
	c.durable.Store(&durableState{number: c.pub.number, self: c.pub.self, vector: c.pub.vector, end: c.pub.own, heads: b.heads, members: c.members})
	for i := range b.records {
		c.tail.Add(b.records[i])
		c.observers.wake(&b.records[i], c.schema)
	}
}
