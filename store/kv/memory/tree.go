package memory

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/RaduBerinde/btreemap"
)

// entry is a key with its value. A simulation has hundreds of stores, of which little is in a processor's cache: so most comparisons need the
// head alone, and an entry has one pointer for the collector to follow.
type entry struct {
	head  [headBytes / 8]uint64 // the key's first bytes, filled up with zeros
	bytes []byte                // the key; the value follows it, up to the capacity. Never changed
}

const headBytes = 24

// probe is an entry to search with. It shares the key.
func probe(key []byte) entry {
	var head [headBytes]byte
	copy(head[:], key)
	e := entry{bytes: key[:len(key):len(key)]}
	for i := range e.head {
		e.head[i] = binary.BigEndian.Uint64(head[8*i:])
	}
	return e
}

// newEntry copies a key and a value.
func newEntry(key, value []byte) entry {
	e := probe(key)
	e.bytes = make([]byte, len(key)+len(value))
	copy(e.bytes[copy(e.bytes, key):], value)
	e.bytes = e.bytes[:len(key)]
	return e
}

func (e *entry) key() []byte   { return e.bytes[:len(e.bytes):len(e.bytes)] }
func (e *entry) value() []byte { return e.bytes[len(e.bytes):cap(e.bytes)] }
func (e *entry) size() int64   { return int64(cap(e.bytes)) }

func compare(a, b entry) int {
	for i := range a.head {
		if a.head[i] != b.head[i] {
			return cmp.Compare(a.head[i], b.head[i])
		}
	}
	if len(a.bytes) <= headBytes || len(b.bytes) <= headBytes {
		return cmp.Compare(len(a.bytes), len(b.bytes))
	}
	return bytes.Compare(a.bytes[headBytes:], b.bytes[headBytes:])
}

// tree is a set of entries. A clone shares its nodes until one of the two changes them.
type tree struct {
	entries *btreemap.BTreeMap[entry, struct{}]
	bytes   int64 // of all keys and values
}

const degree = 12

func newTree() tree { return tree{entries: btreemap.New[entry, struct{}](degree, compare)} }

func (t *tree) clone() tree { return tree{t.entries.Clone(), t.bytes} }

func (t *tree) find(key []byte) (value []byte, found bool) {
	e, _, found := t.entries.Get(probe(key))
	return e.value(), found
}

// from and below are the ends of a range of keys; nil is open.
func from(lower []byte) btreemap.LowerBound[entry] { return btreemap.GE(probe(lower)) }

func below(upper []byte) btreemap.UpperBound[entry] {
	if upper == nil {
		return btreemap.Max[entry]()
	}
	return btreemap.LT(probe(upper))
}

// op is a change of a tree.
type op struct {
	kind  byte
	entry // of a range: the lower bound as key, the upper one as value
}

const (
	opSet byte = iota
	opDelete
	opRange
)

// apply makes a change, and appends to undo what takes it back when done in reverse order.
func (t *tree) apply(o op, undo []op) []op {
	switch o.kind {
	case opSet:
		old, _, had := t.entries.ReplaceOrInsert(o.entry, struct{}{})
		t.bytes += o.size() - old.size()
		if !had {
			return append(undo, op{opDelete, o.entry})
		}
		return append(undo, op{opSet, old})
	case opDelete:
		old, _, had := t.entries.Delete(o.entry)
		if !had {
			return undo
		}
		t.bytes -= old.size()
		return append(undo, op{opSet, old})
	}
	first := len(undo)
	t.entries.AscendFunc(from(o.key()), below(o.value()), func(e entry, _ struct{}) bool {
		undo = append(undo, op{opSet, e})
		return true
	})
	for _, gone := range undo[first:] {
		t.entries.Delete(gone.entry)
		t.bytes -= gone.size()
	}
	return undo
}
