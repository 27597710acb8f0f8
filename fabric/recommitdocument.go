package fabric

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// A location that is cut off keeps accepting writes. If the others evict it meanwhile, it rejoins with a fresh copy of the data, which
// lacks those unsent transactions. Recommit then rebases each of them onto the fresh copy.
//
// This file does that for one document: replayDocument tries the old CRDT operations in memory, refusal checks that they overwrite no
// other writer's change, and write turns the outcome into an ordinary Write. A refused transaction goes to storeAsConflicts.

// documentReplay holds a document's current state, and its next state if an unsent transaction is applied again.
type documentReplay struct {
	*unsentDocument
	collection *schema.Collection // nil when it does not exist
	lastWrite  clock.Stamp        // the hybrid logical timestamp of its newest write, zero if there is none
	rev        string             // the current revision; empty if the document does not exist for readers
	current    value.Value
	next       value.Value
	nextExists bool  // the document exists after the transaction
	mergeErr   error // why the operations cannot be applied
}

// replayDocument reads a document and applies the operations of the old transaction to it.
func replayDocument(v *View, old *unsentDocument) (*documentReplay, error) {
	d := &documentReplay{unsentDocument: old}
	var ok bool
	if d.collection, ok = v.state.schema.Identified(schema.Identity{Name: old.collection, Generation: old.generation}); !ok {
		return d, nil
	}
	storeKey := v.core.keys.Document(nil, d.collection.Number, old.key)
	record, found, err := v.reader.Get(storeKey)
	if err != nil {
		return nil, err
	}
	if found {
		d.lastWrite, _ = codec.RecordRev(record)
	}
	if found && !codec.RecordHidden(record) {
		stored, visible, err := visible(d.collection, old.key, record, v.wallMs)
		if err != nil {
			return nil, err
		}
		if visible {
			d.rev = stored.Rev()
			if d.current, err = stored.Value(); err != nil {
				return nil, corrupt(storeKey, err)
			}
		}
	}
	doc, err := v.core.decode(record, d.collection, v.state)
	if err != nil {
		return nil, corrupt(storeKey, err)
	}
	rebased := *old
	ops, absent := crdt.RebaseIncrements(old.ops, d.current)
	rebased.ops, rebased.before = ops, append(absent, old.before...)
	d.unsentDocument = &rebased
	// Merge the operations as a new write that has seen everything here. crdt.Pending is a placeholder stamp, newer than all others.
	for i := range d.ops {
		if _, d.mergeErr = doc.Merge(crdt.Pending, v.state.seen, d.ops[i], nil); d.mergeErr != nil {
			return d, nil
		}
	}
	d.next, d.nextExists = doc.View(d.collection.CRDT)
	return d, nil
}

// repeat returns the writes that repeat the transaction for the document, or why it must not be repeated.
func (d *documentReplay) repeat(untouched bool) (writes []Write, refusal string) {
	if change := d.keyChange(); change != nil {
		return d.keyWrite(*change, untouched)
	}
	if refusal := d.refusal(untouched); refusal != "" {
		return nil, refusal
	}
	writes, err := d.write()
	if err != nil {
		return nil, err.Error()
	}
	return writes, ""
}

// refusal returns why the transaction must not write the document, or "". untouched means that no other writer has changed the
// document since the transaction saw it.
func (d *documentReplay) refusal(untouched bool) string {
	if d.collection == nil {
		return "the collection " + d.documentID.collection + " that it wrote to does not exist"
	}
	if d.mergeErr != nil {
		return d.mergeErr.Error()
	}
	name := d.collection.Name + "/" + d.key
	exists := d.rev != ""
	for i := range d.ops {
		op := &d.ops[i]
		wholeDocument := len(op.Path) == 0
		if !exists && !wholeDocument {
			return "the document " + name + " that it changed does not exist"
		}
		exists = exists || op.Kind == crdt.OpInsert
		if !isOverwrite(op.Kind) || d.isUnchanged(op, untouched) {
			continue
		}
		if wholeDocument {
			return "the document " + name + " has been written since"
		}
		return "the field " + op.Path.String() + " of " + name + " has been written since"
	}
	return ""
}

// isUnchanged reports whether op can be repeated without losing another write: its field already holds the transaction's result, or
// still holds the value that the transaction overwrote. If that value is unknown, the document must be untouched, or else be absent
// while op writes all of it.
func (d *documentReplay) isUnchanged(op *crdt.Op, untouched bool) bool {
	current, exists := d.valueAt(d.current, d.rev != "", op.Path)
	if next, existsAfter := d.valueAt(d.next, d.nextExists, op.Path); existsAfter == exists && (!exists || value.Identical(current, next)) {
		return true
	}
	for i := range d.before { // before holds the overwritten values, where they are known
		if b := &d.before[i]; b.Path.Equal(op.Path) {
			return exists == (b.Kind != crdt.OpUnset) && (!exists || value.Identical(current, b.Value))
		}
	}
	return untouched || len(op.Path) == 0 && !exists
}

func (d *documentReplay) valueAt(doc value.Value, exists bool, path value.Path) (value.Value, bool) {
	if !exists {
		return value.Null(), false
	}
	return memberAt(doc, path)
}

// write returns the write that gives the document its state after the transaction, or none if it is absent and stays absent.
func (d *documentReplay) write() ([]Write, error) {
	w := NewWrite(Replace, d.collection.Name, d.key, d.next)
	w.IfRev = d.rev
	if _, has := d.next.Get(blob.Member); !has && blob.ListsFiles(d.current) { // a plain replacement would keep the files
		w.Document = d.next.With(blob.Member, value.Object())
	}
	for _, op := range d.ops {
		if op.Kind == crdt.OpDelta {
			w.Incremented = append(w.Incremented, op.Path)
		}
	}
	switch {
	case d.rev == "" && !d.nextExists:
		return nil, nil
	case !d.nextExists:
		w.Op, w.Document = Remove, value.Value{}
	case d.rev == "":
		w.Op = Insert
		if d.collection.GeneratesKeys { // this key was generated
			w.admitted = true // skips the validation that refuses a given key, so the schema is checked below
			if d.collection.Validator == nil {
				break
			}
			if violation, err := d.collection.Validator.Check(value.Null(), false, d.next); err != nil || violation != "" {
				return nil, failure(SchemaViolated, "%s", violation).in(d.collection.Name, d.key).from(err)
			}
		}
	}
	return []Write{w}, nil
}

// storeAsConflicts keeps the writes of a transaction that cannot be committed again. It stores them as conflict records at this
// location, in which Kept is the current value and Lost is the transaction's.
func (r *Recommit) storeAsConflicts(ctx context.Context, old *unsentTransaction, refusal string) error {
	records, createdOrRemoved, err := r.conflictRecords(old)
	if err != nil {
		return err
	}
	if err := r.storeConflicts(ctx, old.stamp.Origin, records, refusal); err != nil {
		return err
	}
	if r.refused == nil {
		r.refused = map[documentID]bool{}
	}
	// Remember the documents, because later transactions may depend on the refused writes.
	for _, d := range old.docs {
		r.refused[d.documentID] = createdOrRemoved[d.documentID] || r.refused[d.documentID]
	}
	return nil
}

// storeConflicts stores records about the writes of an evicted incarnation, at this location only.
func (r *Recommit) storeConflicts(ctx context.Context, evicted clock.Origin, records []ConflictRecord, refusal string) error {
	return r.Fabric.pipeline.exclusive(ctx, func(core *Core, wall int64) error {
		m := merging{core: core, wallMs: wall}
		writer, _ := core.members.ByOrigin(evicted)
		for i := range records {
			records[i].Reason, records[i].At = reasonSalvaged+": "+refusal, wall
			key := m.conflictAt(records[i].Lost.Stamp, records[i])
			if writer.Failed && r.IsHidden != nil && !r.IsHidden(records[i].Collection) {
				m.out.Puts = append(m.out.Puts, sequencer.Put{Key: conflictNote(core.keys, noteUnseen, key)})
			}
		}
		core.redis.noteRefusal(refusal, wall)
		// Commit without a log entry (Quiet), so that the records do not replicate.
		m.out.Quiet, m.out.Snapshot = true, core.seq.Number()
		return core.quietly(&m.out)
	})
}

// conflictRecords returns one record for each path that the transaction wrote, and the documents that a replay would create or remove.
func (r *Recommit) conflictRecords(old *unsentTransaction) (out []ConflictRecord, createdOrRemoved map[documentID]bool, err error) {
	v := r.Fabric.View()
	defer func() { _ = v.Close() }()
	out, createdOrRemoved = old.schemaConflicts(), map[documentID]bool{}
	for _, t := range old.docs {
		d, err := replayDocument(v, t)
		if err != nil {
			return nil, nil, err
		}
		createdOrRemoved[t.documentID] = slices.ContainsFunc(d.ops, func(op crdt.Op) bool { return len(op.Path) == 0 && op.Kind != crdt.OpKey })
		for i := range d.ops {
			path := d.ops[i].Path
			if slices.ContainsFunc(d.ops[:i], func(op crdt.Op) bool { return path.HasPrefix(op.Path) }) {
				continue // the record of the earlier operation covers it
			}
			c := ConflictRecord{Collection: v.state.schema.NameOf(t.collection, t.generation), Key: t.key, Path: path.String()}
			c.Kept.Stamp, c.Lost.Stamp = d.lastWrite, old.stamp
			c.Kept.Value, c.Kept.Present = d.valueAt(d.current, d.rev != "", path)
			c.Lost.Value, c.Lost.Present = d.valueAt(d.next, d.nextExists, path)
			if d.collection == nil || d.mergeErr != nil || !d.nextExists { // the replay gave no document, so show the operation's value
				c.Lost.Value, c.Lost.Present = d.ops[i].Described(), d.ops[i].Kind != crdt.OpUnset
			}
			out = append(out, c)
		}
	}
	for i := range old.other { // time series points, messages and truncations
		c := ConflictRecord{Collection: v.state.schema.NameOf(old.other[i].Collection, old.other[i].Generation)}
		var payload []byte
		c.Lost.Stamp = old.stamp
		switch old.other[i].Kind {
		case codec.Points:
			// Do not bring back personal data that has since been erased, or moved to another geo-partition.
			filter := subjectFilter{fabric: r.Fabric, view: v}
			if c.Lost.Value, c.Lost.Present = filter.filterPoints(&old.other[i]), true; filter.err != nil {
				return nil, nil, filter.err
			}
		case codec.Messages:
			payload = AppendMessages(nil, old.other[i].Data)
		}
		if payload != nil {
			c.Lost.Present = true
			if c.Lost.Value, err = value.Parse(payload, storedLimits); err != nil {
				return nil, nil, err
			}
		}
		out = append(out, c)
	}
	return out, createdOrRemoved, nil
}
