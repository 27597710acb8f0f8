package fabric

import (
	"cmp"
	"encoding/binary"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/value"
)

// A location that is cut off keeps accepting writes. If the others remove it from the fabric meanwhile, they no longer accept its log,
// and it must join again with a fresh copy of the data. This file saves its unreplicated transactions first, so that Recommit can replay
// them on that copy, as in a rebase. To detect conflicts, Recommit needs the values that each transaction overwrote. They are found by
// walking the history backwards.

// EachUnsent visits the transactions of this location's own log that are later than after, as records that Recommit can use without the
// old copy of the fabric. The caller has stopped and flushed all writes.
//
// The Local field of each record holds the values that the transaction overwrote, as far as the retained history has them, and its reads
// of single-writer documents (recommitreads.go). Its causal dependencies include this location's log only up to after: if the location
// was started from an old copy of its disk, the later entries that other locations have may belong to a fork.
//
// Records without a transaction follow, with the content of the Redis keys that the transactions have extended (redisextended.go).
func (f *Fabric) EachUnsent(after clock.Time, visit func(stamp clock.Stamp, record []byte) error) error {
	v := f.View()
	defer func() { _ = v.Close() }()
	c, self := v.core, v.state.self
	before, err := traceOverwritten(v, after)
	if err != nil {
		return err
	}
	// A record's dependencies are delta-encoded against those of the previous entry, its past. Unless the first record is
	// self-contained, its past has to be looked up.
	var past codec.Past
	first := true
	space := c.keys.LogSpace(self)
	var extensions unsentExtensions
	err = each(v.reader, c.keys.LogRecord(nil, self, after.Next()), layout.End(space), func(key, data []byte) error {
		t := clock.Time(binary.BigEndian.Uint64(key[len(space):]))
		if first && !codec.RecordIsWhole(data) {
			prev, _, err := codec.RecordChain(t, data)
			if err != nil {
				return corrupt(key, err)
			}
			if past, err = c.Past(self, prev); err != nil {
				return err
			}
		}
		first = false
		e, err := codec.DecodeLogRecord(self, t, data, past)
		if err != nil {
			return corrupt(key, err)
		}
		past = e.Past()
		reads, err := loggedReads(e.Local)
		if err = cmp.Or(err, extensions.note(v, &e)); err != nil {
			return corrupt(key, err)
		}
		e.Local, e.Deps = codec.AppendChanges(nil, append(reads, before[t]...)), e.Deps.With(self, after)
		return visit(e.Stamp, codec.AppendLogRecord(nil, &e, codec.Past{}, true)) // encoded as a self-contained record
	})
	if err != nil {
		return err
	}
	return extensions.eachRecord(v, visit)
}

// maxTraceBytes limits how much history is read to find overwritten values. Values that are not found stay unknown.
const maxTraceBytes = 128 << 20

// documentID identifies a document independently of local collection numbers.
type documentID struct {
	collection string
	generation uint32
	key        string
}

// overwrite is a path that an entry wrote and whose earlier value is not found yet.
type overwrite struct {
	entry clock.Time
	path  value.Path
}

// overwriteTracer walks the history backwards to find the values that entries overwrote.
type overwriteTracer struct {
	unresolved map[documentID][]overwrite
	names      map[[2]string]bool            // collection and key of the documents that are or were in unresolved
	found      map[clock.Time][]codec.Change // the overwritten values, by the entry that overwrote them
}

// traceOverwritten finds the values that this location's entries after a time overwrote.
func traceOverwritten(v *View, after clock.Time) (map[clock.Time][]codec.Change, error) {
	t := overwriteTracer{map[documentID][]overwrite{}, map[[2]string]bool{}, map[clock.Time][]codec.Change{}}
	it, err := v.reader.Scan(v.core.keys.OrderRecord(0), v.core.keys.OrderRecord(1<<63)) // the whole changelog
	if err != nil {
		return nil, err
	}
	defer func() { _ = it.Close() }()
	scanned := 0
	for ok := it.Last(); ok && scanned < maxTraceBytes; ok = it.Prev() {
		scanned += len(it.Value()) + historyStep // historyStep is a fixed cost per record
		record, err := changelog.DecodeRecord(orderOf(it.Key()), it.Value())
		if err != nil {
			return nil, corrupt(it.Key(), err)
		}
		for i := len(record.Transactions) - 1; i >= 0; i-- {
			stamp := record.Transactions[i].Stamp
			own := stamp.Origin == v.state.self && stamp.Time > after
			if stamp.IsZero() || !own && !t.touchesTracedDocument(record.Transactions[i].Changes) {
				continue
			}
			size, err := t.traceEntry(v, stamp, own)
			if err != nil {
				return nil, err
			}
			scanned += size
		}
	}
	return t.found, it.Err()
}

func (t *overwriteTracer) touchesTracedDocument(changes []changelog.Change) bool {
	for i := range changes {
		if t.names[[2]string{changes[i].Name, changes[i].Key}] {
			return true
		}
	}
	return false
}

// traceEntry reads one log entry for the values that later entries overwrote. If own is true, the paths that this entry overwrote are
// traced too.
func (t *overwriteTracer) traceEntry(v *View, stamp clock.Stamp, own bool) (size int, err error) {
	lkey := v.core.keys.LogRecord(nil, stamp.Origin, stamp.Time)
	data, found, err := v.reader.Get(lkey)
	if err != nil || !found {
		return 0, err
	}
	body, err := codec.RecordBody(stamp.Time, data)
	if err != nil {
		return 0, corrupt(lkey, err)
	}
	changes, err := codec.DecodeChanges(body)
	if err != nil {
		return 0, corrupt(lkey, err)
	}
	for i := len(changes) - 1; i >= 0; i-- {
		ch := &changes[i]
		if ch.Kind != codec.Document {
			continue
		}
		id := documentID{ch.Collection, ch.Generation, ch.Key}
		t.resolve(id, ch.Ops)
		for j := range ch.Ops {
			if own && isOverwrite(ch.Ops[j].Kind) {
				t.unresolved[id] = append(t.unresolved[id], overwrite{stamp.Time, ch.Ops[j].Path})
				t.names[[2]string{ch.Collection, ch.Key}] = true
			}
		}
	}
	return len(data), nil
}

// resolve records the values that operations left at the unresolved paths of a document.
func (t *overwriteTracer) resolve(id documentID, ops []crdt.Op) {
	var unresolved []overwrite
	for _, w := range t.unresolved[id] {
		affected := false
		for i := len(ops) - 1; i >= 0 && !affected; i-- {
			var before crdt.Op
			var known bool
			if before, known, affected = valueAfter(&ops[i], w.path); known {
				t.found[w.entry] = append(t.found[w.entry], codec.Change{Kind: codec.Document, Collection: id.collection, Generation: id.generation,
					Key: id.key, Ops: []crdt.Op{before}})
			}
		}
		if !affected {
			unresolved = append(unresolved, w)
		}
	}
	if t.unresolved[id] = unresolved; unresolved == nil {
		delete(t.unresolved, id)
	}
}

// isOverwrite reports whether an operation overwrites the previous value. The other operations modify it.
func isOverwrite(kind crdt.OpKind) bool {
	switch kind {
	case crdt.OpInsert, crdt.OpAssign, crdt.OpUnset, crdt.OpMulti, crdt.OpSeal:
		return true
	}
	return false
}

// valueAfter returns the value at a path after an operation, as the operation that would write it. affected is false if the
// operation is about another path; known is false if it changed only a part.
func valueAfter(op *crdt.Op, path value.Path) (after crdt.Op, known, affected bool) {
	if !path.HasPrefix(op.Path) {
		return after, false, op.Path.HasPrefix(path)
	}
	switch op.Kind {
	case crdt.OpInsert, crdt.OpAssign:
		v, exists := memberAt(op.Value, path[len(op.Path):])
		return writeOp(path, v, exists), true, true
	case crdt.OpUnset, crdt.OpExpire:
		return writeOp(path, value.Null(), false), true, true
	}
	return after, false, true
}

// writeOp returns the operation that sets a path to a value, or unsets it.
func writeOp(path value.Path, v value.Value, exists bool) crdt.Op {
	switch {
	case !exists:
		return crdt.Op{Kind: crdt.OpUnset, Path: path}
	case v.Kind() == value.KindObject:
		return crdt.Op{Kind: crdt.OpInsert, Path: path, Value: v}
	}
	return crdt.Op{Kind: crdt.OpAssign, Path: path, Value: v}
}

// memberAt returns the value at a path of an object.
func memberAt(v value.Value, path value.Path) (value.Value, bool) {
	for _, name := range path {
		child, ok := v.Get(name)
		if !ok {
			return value.Null(), false
		}
		v = child
	}
	return v, true
}
