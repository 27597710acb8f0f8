package fabric

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/value"
)

// EachUnsent visits the transactions of this location's own log after a time, each as a record that Recommit reads once this
// incarnation is over and its data is gone. Writes must have ended, and be flushed.
//
// A record is the log record of the transaction, which can be read alone. In the place of changes to local collections it has
// the values that the transaction wrote over, as far as the history holds them, and its strong reads (recommitreads.go).
// Its dependencies include the own log up to the time: what others know of it after that may be of a fork, if the disk was an old copy.
func EachUnsent(f *Fabric, after clock.Time, visit func(stamp clock.Stamp, record []byte) error) error {
	v := f.View()
	defer func() { _ = v.Close() }()
	c, self := v.core, v.state.self
	before, err := traceOverwritten(v, after)
	if err != nil {
		return err
	}
	var past codec.Past
	first := true
	space := c.keys.LogSpace(self)
	return each(v.reader, c.keys.LogRecord(nil, self, after.Next()), layout.End(space), func(key, data []byte) error {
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
		if err != nil {
			return corrupt(key, err)
		}
		e.Local, e.Deps = codec.AppendChanges(nil, append(reads, before[t]...)), e.Deps.With(self, after)
		return visit(e.Stamp, codec.AppendLogRecord(nil, &e, codec.Past{}, true))
	})
}

// traceLook bounds how much of the history is read to find out what was written over, in bytes. What is not found is unknown.
const traceLook = 128 << 20

// documentID names a document beyond the life of a schema's numbers.
type documentID struct {
	collection string
	generation uint32
	key        string
}

// overwriting is a place of a document that an entry wrote, whose value before that is yet to be found.
type overwriting struct {
	entry clock.Time
	path  value.Path
}

// tracing goes back through the history and finds the values that entries wrote over.
type tracing struct {
	open  map[documentID][]overwriting
	names map[[2]string]bool            // collection and key of documents that are or were open
	found map[clock.Time][]codec.Change // by the entry that wrote over them
}

// traceOverwritten finds what the own entries after a time wrote over.
func traceOverwritten(v *View, after clock.Time) (map[clock.Time][]codec.Change, error) {
	t := tracing{map[documentID][]overwriting{}, map[[2]string]bool{}, map[clock.Time][]codec.Change{}}
	it, err := v.reader.Scan(v.core.keys.OrderRecord(0), v.core.keys.OrderRecord(1<<63))
	if err != nil {
		return nil, err
	}
	defer func() { _ = it.Close() }()
	looked := 0
	for ok := it.Last(); ok && looked < traceLook; ok = it.Prev() {
		looked += len(it.Value()) + historyStep
		record, err := changelog.DecodeRecord(orderOf(it.Key()), it.Value())
		if err != nil {
			return nil, corrupt(it.Key(), err)
		}
		for i := len(record.Transactions) - 1; i >= 0; i-- {
			stamp := record.Transactions[i].Stamp
			own := stamp.Origin == v.state.self && stamp.Time > after
			if stamp.IsZero() || !own && !t.concerned(record.Transactions[i].Changes) {
				continue
			}
			size, err := t.entry(v, stamp, own)
			if err != nil {
				return nil, err
			}
			looked += size
		}
	}
	return t.found, it.Err()
}

func (t *tracing) concerned(changes []changelog.Change) bool {
	for i := range changes {
		if t.names[[2]string{changes[i].Name, changes[i].Key}] {
			return true
		}
	}
	return false
}

// entry reads an entry: what it wrote is what later ones wrote over. An own one has written over something itself.
func (t *tracing) entry(v *View, stamp clock.Stamp, own bool) (size int, err error) {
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
		t.answer(id, ch.Ops)
		for j := range ch.Ops {
			if own && replaces(ch.Ops[j].Kind) {
				t.open[id] = append(t.open[id], overwriting{stamp.Time, ch.Ops[j].Path})
				t.names[[2]string{ch.Collection, ch.Key}] = true
			}
		}
	}
	return len(data), nil
}

// answer notes what the places that are open in a document held after some operations.
func (t *tracing) answer(id documentID, ops []crdt.Op) {
	var left []overwriting
	for _, w := range t.open[id] {
		said := false
		for i := len(ops) - 1; i >= 0 && !said; i-- {
			var before crdt.Op
			var known bool
			if before, known, said = leaves(&ops[i], w.path); known {
				t.found[w.entry] = append(t.found[w.entry], codec.Change{Kind: codec.Document, Collection: id.collection, Generation: id.generation,
					Key: id.key, Ops: []crdt.Op{before}})
			}
		}
		if !said {
			left = append(left, w)
		}
	}
	if t.open[id] = left; left == nil {
		delete(t.open, id)
	}
}

// replaces says whether an operation takes the place of what was there. The others add to it, whatever it was.
func replaces(kind crdt.OpKind) bool {
	switch kind {
	case crdt.OpInsert, crdt.OpAssign, crdt.OpUnset, crdt.OpMulti, crdt.OpSeal:
		return true
	}
	return false
}

// leaves says what a place holds after an operation, as the operation that would write just that. said is false when the
// operation is about something else; known is false when it changed only a part of the place.
func leaves(op *crdt.Op, path value.Path) (after crdt.Op, known, said bool) {
	if !path.HasPrefix(op.Path) {
		return after, false, op.Path.HasPrefix(path)
	}
	switch op.Kind {
	case crdt.OpInsert, crdt.OpAssign:
		v, there := memberAt(op.Value, path[len(op.Path):])
		return placed(path, v, there), true, true
	case crdt.OpUnset, crdt.OpExpire:
		return placed(path, value.Null(), false), true, true
	}
	return after, false, true
}

// placed is the operation that makes a place hold a value, or nothing.
func placed(path value.Path, v value.Value, there bool) crdt.Op {
	switch {
	case !there:
		return crdt.Op{Kind: crdt.OpUnset, Path: path}
	case v.Kind() == value.KindObject:
		return crdt.Op{Kind: crdt.OpInsert, Path: path, Value: v}
	}
	return crdt.Op{Kind: crdt.OpAssign, Path: path, Value: v}
}

// memberAt is what an object holds at a path.
func memberAt(v value.Value, path value.Path) (value.Value, bool) {
	for _, name := range path {
		below, ok := v.Get(name)
		if !ok {
			return value.Null(), false
		}
		v = below
	}
	return v, true
}
