package fabric

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// Apply merges one entry of another location into the open group. Entries of an origin come in order and after
// their dependencies: replication sees to that, and Apply refuses what breaks it. The entry's slices are kept.
func (c *Core) Apply(e *codec.Entry, wallMs int64) error {
	if head := c.seq.Head(e.Stamp.Origin); e.Prev != head.End || e.Stamp.Time <= head.End {
		return fmt.Errorf("entry %s follows %s, the log here ends at %s", e.Stamp, e.Prev, head.End)
	}
	if err := c.usable(); err != nil {
		return err
	}
	defer c.merges.reset()
	changes, err := c.merges.decoder.Decode(e.Body)
	if err != nil {
		return fmt.Errorf("entry %s: %w", e.Stamp, err)
	}
	if len(changes) >= minBulkChanges {
		defer readAscending(c)()
	}
	m := &c.merges.entry
	m.core, m.entry, m.seen, m.wallMs = c, e, c.seenBy(e), wallMs
	m.out.Remote, m.out.Body, m.out.Snapshot, m.out.Mark = e, e.Body, c.seq.Number(), onlyMarks(changes)
	m.out.Unseen = onlyEscrowTransfers(changes)
	members := c.members
	for i := range changes {
		if err := m.change(&changes[i], i); err != nil {
			c.members = members
			m.undo()
			return fmt.Errorf("entry %s: %w", e.Stamp, err)
		}
	}
	if err = m.expirePurged(); err == nil {
		err = m.resolveReferences()
	}
	if err != nil {
		c.members = members
		m.undo()
		return fmt.Errorf("entry %s: %w", e.Stamp, err)
	}
	m.clear()
	chunkLog{c}.noteRemote(&m.out, changes)
	if _, err := c.seq.Sequence(&m.out, wallMs); err != nil {
		return c.breaks(fmt.Errorf("entry %s: %w", e.Stamp, err))
	}
	c.overlaid(&m.out)
	c.openLog = append(c.openLog, openRecord{e.Stamp, e.Body})
	c.counters.Entries++
	if len(m.schemaWrites) > 0 {
		if err := c.changeSchema(m.schemaWrites, m.overtaken); err != nil {
			return c.breaks(fmt.Errorf("entry %s: %w", e.Stamp, err))
		}
	}
	c.settle()
	return nil
}

// Refusal is an entry that was not applied, and with it all that follows it in its log.
type Refusal struct {
	Stamp clock.Stamp
	Prev  clock.Time // where that log ends here
	Err   error      // nil when it only depends on another that was refused
}

// remoteBytes is the size of a batch at which a group takes no more entries of other locations. Commits and readers of this location wait
// while a group is open, and must get their turns while a backlog is applied.
const remoteBytes = 1 << 20

// ApplySome merges entries of other locations, in causal order, into the open group until that is full, and returns the rest. One that cannot be
// applied holds up its own log and what depends on it, and nothing else. It adds to the refusals of the entries before these. After an error
// nothing more can be applied.
func (c *Core) ApplySome(entries []codec.Entry, refused []Refusal, wallMs int64) ([]codec.Entry, []Refusal, error) {
	for i := range entries {
		if i > 0 && c.seq.OpenBytes() >= remoteBytes {
			return entries[i:], refused, nil
		}
		e := &entries[i]
		held, behind := false, false
		for _, r := range refused {
			behind = behind || r.Stamp.Origin == e.Stamp.Origin
			held = held || e.Deps.Covers(r.Stamp)
		}
		if behind {
			continue
		}
		if held {
			refused = append(refused, Refusal{e.Stamp, e.Prev, nil})
			continue
		}
		if err := c.Apply(e, wallMs); err != nil {
			if c.usable() != nil {
				return nil, refused, err
			}
			refused = append(refused, Refusal{e.Stamp, e.Prev, err})
		}
	}
	return nil, refused, nil
}

// seenBy is everything that an entry's transaction had seen: its dependencies, its own log, and the logs of
// incarnations whose end it had seen. The next call overwrites it.
func (c *Core) seenBy(e *codec.Entry) clock.Vector {
	c.seen = append(c.seen[:0], e.Deps...)
	c.seen.Raise(e.Stamp.Origin, e.Prev)
	for raiseClosed(&c.seen, c.members, false) {
	}
	return c.seen
}

// withClosed adds the final ends of closed incarnations, whose rows vectors no longer carry: those whose end
// lies within the vector, or all.
func withClosed(v clock.Vector, members member.Table, all bool) clock.Vector {
	closed := members.Closed()
	if len(closed) == 0 {
		return v
	}
	v = append(make(clock.Vector, 0, len(v)+len(closed)), v...)
	for raiseClosed(&v, members, all) {
	}
	return v
}

// raiseClosed is one pass of withClosed, in place. True when it added a row, which may hold the end of another log.
func raiseClosed(v *clock.Vector, members member.Table, all bool) bool {
	before, closed := len(*v), members.Closed()
	for i := range closed {
		if m := &closed[i]; all || v.Covers(m.Closed) {
			v.Raise(m.Origin, m.End)
		}
	}
	return len(*v) > before
}

// settle takes the rows of closed incarnations out of the vector.
func (c *Core) settle() {
	v := c.seq.Vector()
	left := c.members.Settle(v)
	if len(left) == len(v) {
		return
	}
	for _, gone := range left.Diff(v) {
		c.seq.Forget(gone.Origin)
	}
}

// merging is one entry on its way into the store.
type merging struct {
	core   *Core
	entry  *codec.Entry
	seen   clock.Vector
	wallMs int64
	out    sequencer.Prepared
	// schemaWrites are the schema documents that the entry changes.
	schemaWrites []schemaDocument
	cleared      [][2][]byte      // ranges of keys that are deleted before out
	undone       []func()         // takes back what the entry changed in memory so far
	replaced     []replacedRecord // what undo puts back into the overlay
	// visibility has the merged documents of collections with declared references, nil when there are none.
	visibility *visibility
	// endedExpiry has copies of the collections that lose ttl indexes, with only those indexes.
	endedExpiry []*schema.Collection
	openKeys    map[string]map[string][]byte // see keysInOpenGroup
	restarted   []byte                       // see noteRestart
	// conflictKeys maps the store keys of the entry's conflict records to their subjects.
	conflictKeys conflictKeys
}

// replacedRecord is what the overlay had for a key.
type replacedRecord struct {
	key     string
	record  []byte
	existed bool
}

// undo takes back what a refused entry did, so that the entries after it in the group find what is in the batch.
func (m *merging) undo() {
	for i := len(m.undone) - 1; i >= 0; i-- {
		m.undone[i]()
	}
	for _, old := range slices.Backward(m.replaced) {
		if old.existed {
			m.core.overlay[old.key] = old.record
		} else {
			delete(m.core.overlay, old.key)
		}
	}
}

// overlay shows a record to what comes after it in the entry.
func (m *merging) overlay(dkey, record []byte) {
	old := replacedRecord{key: string(dkey)}
	old.record, old.existed = m.core.overlay[old.key]
	m.replaced = append(m.replaced, old)
	m.core.overlay[old.key] = record
}

func (m *merging) change(ch *codec.Change, number int) error {
	switch ch.Kind {
	case codec.Document:
		return m.document(ch)
	case codec.Truncate:
		if coll, ok := m.core.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation}); ok {
			return m.truncate(coll, ch.Data)
		}
		return nil
	case codec.Member:
		return m.core.applyMember(ch.Data, m.entry.Stamp)
	case codec.Idempotency:
		return m.core.rememberRemote(ch.Data, m.entry.Stamp, &m.out)
	case codec.Points:
		return m.points(ch, number)
	case codec.Messages:
		return m.messages(ch)
	case codec.Stripped:
		return m.stripped(ch)
	case codec.Cells:
		return m.core.tables.merge(&m.out, ch.Data)
	case codec.Conflict:
		return m.overwrite(ch.Data)
	case codec.KeyRemoval:
		return m.removeKeys(ch)
	case codec.Mark:
		return nil
	}
	return fmt.Errorf("change of %s is not known to this version", ch.Kind)
}

// applyMember changes the membership table. Seal stores it, once for all changes of the group.
func (c *Core) applyMember(data []byte, stamp clock.Stamp) error {
	change, err := member.DecodeChange(data)
	if err != nil {
		return err
	}
	table, err := c.members.Apply(change, stamp)
	if err != nil {
		return err
	}
	c.members, c.membersChanged = table, true
	return nil
}

// document merges the operations on one document.
func (m *merging) document(ch *codec.Change) error {
	c := m.core
	collection, ok := c.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok {
		m.dropped(ch, m.entry.Stamp)
		return nil
	}
	dkey := c.keys.Document(make([]byte, 0, 10+len(ch.Key)), collection.Number, ch.Key)
	old, err := c.current(dkey)
	if err != nil {
		return err
	}
	d := &c.merges.insert
	if *d = (writing{collection: collection, key: ch.Key, dkey: dkey, old: old, oldExpiry: index.Never}); m.insertsWhole(d, ch.Ops) {
		return m.insertWhole(d, ch)
	}
	d = &writing{collection: collection, key: ch.Key, dkey: dkey} // a merge may keep it beyond this change
	if isKeyChange(ch) {
		return m.key(ch, d, old)
	}
	if err := d.before(old); err != nil {
		return err
	}
	if err := ch.Parse(); err != nil {
		return err
	}
	doc := m.merged(d.dkey)
	if doc == nil {
		if doc, err = d.decodeOld(c, &c.pub); err != nil {
			return corrupt(d.dkey, err)
		}
	}
	if err := m.mergeTruncations(d, doc); err != nil {
		return err
	}
	d.freesUnique = keepFreedValues(doc, ch.Ops)
	exposed := m.exposedObjects(d, doc, ch.Ops)
	log := &logReader{core: c, change: ch}
	var losses []crdt.Loss
	for i := range ch.Ops {
		some, err := doc.Merge(m.entry.Stamp, m.seen, ch.Ops[i], log)
		if err != nil {
			return fmt.Errorf("%s/%s: %w", ch.Collection, ch.Key, err)
		}
		losses = append(losses, some...)
		if ch.Ops[i].Kind == crdt.OpExpire && len(m.schemaWrites) > 0 {
			doc.Touch(m.entry.Stamp, m.entry.Stamp.Origin) // see Core.expelled
		}
	}
	m.reportMixed(d, doc, exposed)
	m.losses(d, doc, m.addRemovedDefinition(d, doc, losses))
	m.reportExcluded(d, doc, ch.Ops)
	c.counters.Merged++
	told := len(m.out.Changes)
	if err := m.store(d, doc); err != nil || !onlyEscrowOps(ch.Ops) {
		return err
	}
	m.out.Changes = m.out.Changes[:told]
	return nil
}

// before notes what the document was in the store, whether expired or not.
func (d *writing) before(old []byte) error {
	d.old, d.oldExpiry = old, index.Never
	if old == nil || codec.RecordHidden(old) {
		return nil
	}
	if err := d.parseOld(); err != nil {
		return err
	}
	if d.stored = true; d.collection.Expiring() {
		d.oldExpiry = index.ExpiresAt(d.collection, d.oldValue)
	}
	return nil
}

// store takes in a merged document. Where references decide what is shown, that waits for the other documents of the entry.
func (m *merging) store(d *writing, doc *crdt.Document) error {
	if !d.collection.Linked() {
		return m.write(d, doc, doc.Exists())
	}
	if m.visibility == nil {
		m.visibility = newVisibility(m.core, m.core.current, nil, true)
	}
	m.visibility.add(d, doc)
	return nil
}

// write encodes a merged document and adds its effects and its change.
func (m *merging) write(d *writing, doc *crdt.Document, shown bool) error {
	const roomKept = 16 << 10 // bytes
	if d.record = codec.AppendDocument(m.core.encodedRecord[:0], doc, d.collection.CRDT); cap(d.record) <= roomKept {
		m.core.encodedRecord, d.record = d.record, bytes.Clone(d.record)
	}
	if shown != doc.Exists() {
		codec.Overrule(d.record)
	}
	if d.exists = shown; shown || d.collection.Linked() {
		d.value = doc.HiddenView(d.collection.CRDT)
	}
	d.text = codec.RecordText(d.record)
	_, d.hash = codec.RecordRev(d.record)
	if shown && (!d.stored || d.freesUnique) {
		m.reportFreedValues(freedValues(d, doc, m.wallMs))
	}
	return m.finish(d)
}

// finish adds the effects and the change of a document whose record is made.
func (m *merging) finish(d *writing) error {
	if s, ok := d.describes(); ok {
		m.schemaWrites = append(m.schemaWrites, s)
		if err := m.noteEndedExpiry(d, s.identity); err != nil {
			return err
		}
	}
	if err := m.core.effects(&m.out, d, nil, m.wallMs); err != nil {
		return err
	}
	if d.redis.purged {
		m.overlay(d.dkey, nil)
	} else {
		m.overlay(d.dkey, d.record)
	}
	m.core.links.add(m.core, d)
	// Also what was and stays removed is told: a reader who comes from another location may have the document.
	m.out.Changes = append(m.out.Changes, d.changelogEntry(m.wallMs))
	return nil
}

// losses records what lost to a concurrent write, once all operations on the document are merged. An object is recorded
// whole, not as the members that the write named: putting it back must not lose the others.
func (m *merging) losses(d *writing, doc *crdt.Document, losses []crdt.Loss) {
	if _, isDefinition := d.describes(); isDefinition {
		m.definitionLosses(d, doc, losses)
		return
	}
	if len(losses) == 0 || blob.IsCollection(d.collection.Name) {
		return
	}
	losses = joinDescriptorLosses(losses, doc, d.collection.CRDT)
	var ofSystem []ConflictRecord
	for i := range losses {
		l := &losses[i]
		if l.KeptMembers {
			l.Kept = doc.Members(l.Path, d.collection.CRDT)
		}
		if l.LostMembers {
			l.Lost = doc.Members(l.Path, d.collection.CRDT)
		}
		record := ConflictRecord{Collection: d.collection.Name, Key: d.key, Path: l.Path.String(), Reason: "concurrent", At: m.wallMs,
			Kept: ConflictSide{Value: l.Kept, Present: l.KeptPresent, Stamp: l.KeptStamp}, Lost: ConflictSide{Value: l.Lost, Present: l.LostPresent, Stamp: l.LostStamp}}
		if key := m.conflictAt(record.Lost.Stamp, record); l.LostMembers {
			m.replaces(&record, key)
		}
		if d.collection.System {
			ofSystem = append(ofSystem, record)
		}
	}
	if f := m.core.promises.fabric; len(ofSystem) > 0 && f != nil && f.cfg.OnSystemConflict != nil {
		f.cfg.OnSystemConflict(ofSystem)
	}
}

// storedConflict is the stamp of a lost write and the store key of its record.
type storedConflict struct {
	lost clock.Stamp
	key  []byte
}

// wholesMost bounds how many objects are remembered of which a lost state is recorded.
const wholesMost = 4096

// replaces deletes the record of an earlier state of a lost object, from the same location and lost to the same write: the
// later state has all of it. Without this, small writes to a large document that was removed would each record it whole.
func (m *merging) replaces(r *ConflictRecord, key []byte) {
	wholes := &m.core.upkeep.conflicts.wholes
	if len(*wholes) >= wholesMost || *wholes == nil {
		*wholes = map[uint64]storedConflict{}
	}
	id := guard(fmt.Appendf(nil, "%s\x00%s\x00%s\x00%s\x00%s", r.Collection, r.Key, r.Path, r.Kept.Stamp, r.Lost.Stamp.Origin))
	if old, ok := (*wholes)[id]; ok && old.lost.Less(r.Lost.Stamp) {
		m.out.Deletes = append(m.out.Deletes, sequencer.Put{Key: old.key})
	}
	(*wholes)[id] = storedConflict{r.Lost.Stamp, key}
}

// dropped records writes to a generation that has ended.
func (m *merging) dropped(ch *codec.Change, stamp clock.Stamp) {
	for i := range ch.Ops {
		op := &ch.Ops[i]
		if op.Kind == crdt.OpExpire {
			continue // nobody wrote anything
		}
		m.conflict(ConflictRecord{Collection: ch.Collection, Key: ch.Key, Path: op.Path.String(), Reason: "dropped", At: m.wallMs,
			Lost: ConflictSide{Value: op.Described(), Present: op.Kind != crdt.OpUnset, Stamp: stamp}})
	}
}

// overtaken records the writes to a collection that the entry, which drops it, had not seen: those that arrive after
// it are recorded, and so must those that came before it be.
func (m *merging) overtaken(collection *schema.Collection) error {
	return m.eachUnseen(collection, func(ch *codec.Change, stamp clock.Stamp) error {
		late := merging{core: m.core, wallMs: m.wallMs}
		switch ch.Kind {
		case codec.Document:
			late.dropped(ch, stamp)
		case codec.Points:
			if err := late.overtakenPoints(ch, stamp); err != nil {
				return err
			}
		case codec.Messages, codec.Stripped:
			late.droppedMessages(ch, stamp)
		}
		late.out.Quiet, late.out.Snapshot = true, m.core.seq.Number()
		return m.core.quietly(&late.out)
	})
}

func (m *merging) conflict(r ConflictRecord) { m.conflictAt(r.Lost.Stamp, r) }

// conflictAt stores a record in the conflicts feed at the position of a stamp, and returns its store key.
func (m *merging) conflictAt(stamp clock.Stamp, r ConflictRecord) (key []byte) {
	key = m.conflictKeys.choose(m.core, stamp, &r)
	m.core.counters.Conflicts++
	m.out.Puts = append(m.out.Puts, sequencer.Put{Key: key, Value: appendConflict(nil, &r)})
	return key
}

// subject tells the conflicts of one losing write apart.
func (r *ConflictRecord) subject() string { return r.Collection + "\x00" + r.Key + "\x00" + r.Path }

// place is the hash of the subject in the record's store key.
func (r *ConflictRecord) place() uint32 { return uint32(guard([]byte(r.subject()))) }

// logReader answers for one change what a running sum has forgotten.
type logReader struct {
	core   *Core
	change *codec.Change
}

// Deltas adds up the deltas of one origin in a stretch of its log, at one path of the document.
func (l *logReader) Deltas(o clock.Origin, path value.Path, after, upTo clock.Time) (int64, error) {
	c := l.core
	c.counters.LogReads++
	var sum int64
	add := func(body []byte) error {
		changes, err := codec.DecodeChanges(body)
		if err != nil {
			return err
		}
		for i := range changes {
			ch := &changes[i]
			if ch.Kind != codec.Document || ch.Collection != l.change.Collection || ch.Generation != l.change.Generation || ch.Key != l.change.Key {
				continue
			}
			sum += deltas(ch.Ops, path)
		}
		return nil
	}
	return sum, c.eachBody(o, after, upTo, func(_ clock.Time, body []byte) error { return add(body) })
}

// eachBody visits the bodies of a stretch of an origin's log, after one time up to another, the open group included.
func (c *Core) eachBody(o clock.Origin, after, upTo clock.Time, visit func(at clock.Time, body []byte) error) error {
	space := c.keys.LogSpace(o)
	err := each(c.db, c.keys.LogRecord(nil, o, after.Next()), c.keys.LogRecord(nil, o, upTo.Next()), func(key, data []byte) error {
		t := clock.Time(binary.BigEndian.Uint64(key[len(space):]))
		body, err := codec.RecordBody(t, data)
		if err != nil {
			return fmt.Errorf("log of origin %s at %s: %w: %w", o, t, kv.ErrCorrupt, err)
		}
		return visit(t, body)
	})
	for i := range c.openLog {
		if r := &c.openLog[i]; err == nil && r.stamp.Origin == o && r.stamp.Time > after && r.stamp.Time <= upTo {
			err = visit(r.stamp.Time, r.body)
		}
	}
	return err
}

// deltas adds up the deltas at a path in one entry; an operation that clears the path begins anew.
func deltas(ops []crdt.Op, path value.Path) (sum int64) {
	for i := range ops {
		switch op := &ops[i]; {
		case op.Kind == crdt.OpDelta && op.Path.Equal(path):
			sum += op.Number
		case (op.Kind == crdt.OpInsert || op.Kind == crdt.OpAssign && op.Value.Kind() == value.KindObject) && path.HasPrefix(op.Path),
			(op.Kind == crdt.OpAssign || op.Kind == crdt.OpUnset) && op.Path.Equal(path):
			sum = 0
		}
	}
	return sum
}

// showDeclarations writes the views of documents anew where a declaration chose another one for data that is
// there already.
func (c *Core) showDeclarations(ch redefinition) error {
	if ch.was == nil || ch.now == nil || !changesViews(ch.was, ch.now) {
		return nil
	}
	collection := ch.now
	m := merging{core: c, wallMs: c.seq.Clock().Now().Millis()}
	m.out.Quiet, m.out.Snapshot = true, c.seq.Number()
	err := eachUnfolded(c, ch.was, func(dkey, record []byte) error {
		if codec.RecordQuiet(record) {
			return nil // it has no CRDT state
		}
		d := &writing{collection: collection, key: string(dkey[layout.PrefixLen+5:]), dkey: dkey}
		if err := d.before(record); err != nil {
			return err
		}
		doc, err := c.decode(record, collection, &c.pub)
		if err != nil {
			return corrupt(dkey, err)
		}
		if shown, _ := doc.View(collection.CRDT); value.Identical(shown, d.oldValue) {
			return nil
		}
		return m.store(d, doc)
	})
	if err == nil {
		err = m.resolveReferences()
	}
	if err != nil || len(m.out.Puts) == 0 {
		return err
	}
	changes := m.out.Changes
	if _, err := c.seq.Sequence(&m.out, 0); err != nil {
		return err
	}
	c.seq.Amend(changes)
	return nil
}
