package exec

import (
	"bytes"
	"cmp"
	"errors"
	"hash/fnv"
	"slices"
	"sort"
	"unsafe"

	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// rangeHashStep is a compiled plan.RangeHash.
type rangeHashStep struct {
	*plan.RangeHash
	keys, probes []closure.Eval
}

func (s *scope) rangeHash(h *plan.RangeHash) (*rangeHashStep, error) {
	evals, err := s.exprs(slices.Concat(h.Keys, h.Probes)...)
	if err != nil {
		return nil, err
	}
	return &rangeHashStep{RangeHash: h, keys: evals[:len(h.Keys)], probes: evals[len(h.Keys):]}, nil
}

// rangeHash narrows the ranges of an inner loop to the documents with the outer row's join key, and keeps their order. It survives
// resets of the loop. Its tables use only memory that the query leaves free: without them the loop reads whole ranges again.
type rangeHash struct {
	fetcher    *fetcher
	collection *rows.Collection
	tables     map[*rows.Index]*rangeTable // nil is the primary index
	buildAt    int64                       // the value of fetcher.rejected from which a table is built
	held       int64                       // bytes, counted in shared.evictable
	disabled   bool
	row        []value.Value // the scratch row on which keys are evaluated
	encoded    []byte
}

// rangeTable is a copy of an index, sorted by the hash of the join key and then in the order of the index.
type rangeTable struct {
	items []rangeItem
	text  []byte // the entry and the document key of each item
}

type rangeItem struct {
	hash             uint64
	offset           int
	entryLen, keyLen int32 // the primary index has no entries
}

func (t *rangeTable) key(i rangeItem) []byte {
	return t.text[i.offset+int(i.entryLen):][:i.keyLen:i.keyLen]
}

// position returns what bounds are compared with: the entry, or the key in the primary index.
func (t *rangeTable) position(i rangeItem) []byte {
	return slices.Clip(t.text[i.offset:][:cmp.Or(i.entryLen, i.keyLen)])
}

func (t *rangeTable) bytes() int64 {
	return int64(cap(t.text) + cap(t.items)*int(unsafe.Sizeof(rangeItem{})))
}

// search returns the place of the first item that is not before a hash and a bound. A nil upper bound is behind all items of the hash.
func (t *rangeTable) search(hash uint64, bound []byte, upper bool) int {
	return sort.Search(len(t.items), func(i int) bool {
		if t.items[i].hash != hash {
			return t.items[i].hash > hash
		}
		return (bound != nil || !upper) && bytes.Compare(t.position(t.items[i]), bound) >= 0
	})
}

// openDocuments opens a range of keys for an outer row.
func (f *fetcher) openDocuments(c *rows.Collection, b rows.Bounds, row []value.Value) (rows.Cursor, error) {
	if matches := f.matches(c, nil, b, row); matches != nil && matches.beatsScan() {
		return &matchedDocuments{matchCursor: matches, reader: f.t.Snapshot, collection: c}, nil
	}
	return f.t.Snapshot.Documents(c, b)
}

// openEntries opens a range of an index for an outer row.
func (f *fetcher) openEntries(c *rows.Collection, x *rows.Index, b rows.Bounds, row []value.Value) (rows.EntryCursor, error) {
	if matches := f.matches(c, x, b, row); matches != nil {
		return matches, nil
	}
	return f.t.entries(c, x, b)
}

// mayHash reports whether a table is safe. Across regions it would open those that the ranges avoid, and a region may refuse the lookups
// by key. Shards have no such policy. The caller's transaction must not conflict with writes outside the ranges.
func (t *task) mayHash(c *rows.Collection, h *plan.RangeHash) bool {
	if t.JoinsTransaction && !h.ReadsAll {
		return false
	}
	return c.Placement == nil || c.Placement.Shards > 0 || t.Region != ""
}

// matches returns the part of a range that may match a row, or nil if the caller must read the whole range.
func (f *fetcher) matches(c *rows.Collection, x *rows.Index, b rows.Bounds, row []value.Value) *matchCursor {
	if f.hashStep == nil || f.rejected <= f.hashStep.Cost || f.t.failed != nil || !f.t.mayHash(c, f.hashStep.RangeHash) {
		return nil
	}
	if f.hash == nil {
		f.hash = &rangeHash{fetcher: f, collection: c, tables: map[*rows.Index]*rangeTable{}, row: make([]value.Value, f.width)}
		f.t.hashes = append(f.t.hashes, f.hash)
	}
	h := f.hash
	if f.t.mustEvict() {
		h.disable()
	}
	if !h.disabled && h.tables[x] == nil && f.rejected >= h.buildAt {
		h.build(x)
	}
	table := h.tables[x]
	if table == nil || f.t.step() != nil {
		return nil
	}
	hash, ok := h.sum(f.hashStep.probes, row)
	if !ok {
		h.disable()
		return nil
	}
	from := table.search(hash, b.Lower, false)
	return &matchCursor{table: table, rest: table.items[from:max(from, table.search(hash, b.Upper, true))], reverse: b.Reverse}
}

// sum hashes a join key. It reports a warning or an error only as false, because the query itself might never evaluate this key.
func (h *rangeHash) sum(evals []closure.Eval, row []value.Value) (hash uint64, ok bool) {
	t := h.fetcher.t
	mark := t.grown
	t.speculative, h.encoded = true, h.encoded[:0]
	for _, eval := range evals {
		h.encoded = value.AppendKey(h.encoded, eval(&t.env, row))
	}
	t.releaseTransient(mark)
	ok = t.failed == nil
	t.speculative, t.failed = false, nil // the next check finds a cancellation again
	sum := fnv.New64a()
	_, _ = sum.Write(h.encoded) // a hash does not fail
	return sum.Sum64(), ok
}

var (
	errTableCost     = errors.New("the hash table costs more than it has been estimated to")
	errTableUnusable = errors.New("the hash table does not fit, or a join key fails")
)

// build makes the table of an index. If that takes far more reads than the loop has wasted, it tries again later. Other failures leave the
// loop to its ranges, where it meets the error itself if that concerns the query.
func (h *rangeHash) build(x *rows.Index) {
	f, table := h.fetcher, &rangeTable{}
	err := h.eachDocument(x, func(entry []byte, doc *rows.Row) error { return h.add(table, entry, doc) })
	switch {
	case errors.Is(err, errTableCost):
		h.charge(-table.bytes())
		h.buildAt = 4 * f.rejected
	case err != nil:
		h.disable()
	default:
		slices.SortFunc(table.items, func(a, b rangeItem) int { return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.offset, b.offset)) })
		h.tables[x] = table
		f.t.notePeak(f.t.used.Load())
	}
}

func (h *rangeHash) add(table *rangeTable, entry []byte, doc *rows.Row) error {
	f := h.fetcher
	if err := f.t.step(); err != nil {
		return err
	}
	if int64(len(table.items)) > 2*f.rejected {
		return errTableCost
	}
	f.takeFilterInputs(doc, h.row)
	hash, ok := h.sum(f.hashStep.keys, h.row)
	before := table.bytes()
	table.items = append(table.items, rangeItem{hash, len(table.text), int32(len(entry)), int32(len(doc.Key))})
	table.text = append(append(table.text, entry...), doc.Key...)
	h.charge(table.bytes() - before)
	if !ok || h.disabled || f.t.mustEvict() {
		return errTableUnusable
	}
	return nil
}

// eachDocument visits all entries of an index with their documents.
func (h *rangeHash) eachDocument(x *rows.Index, visit func(entry []byte, doc *rows.Row) error) error {
	t := h.fetcher.t
	if x == nil {
		cursor, err := t.Snapshot.Documents(h.collection, rows.Bounds{})
		if err != nil {
			return err
		}
		for err == nil && cursor.Next() {
			t.stats.ScannedFull++
			err = visit(nil, cursor.Row())
		}
		return cmp.Or(err, cursor.Err(), cursor.Close())
	}
	cursor, err := t.entries(h.collection, x, rows.Bounds{})
	if err != nil {
		return err
	}
	read := func() (rows.Row, bool, error) { return t.Snapshot.Get(h.collection, string(cursor.Key())) }
	if documents, ok := cursor.(rows.DocumentCursor); ok {
		read = documents.Document
	}
	var doc rows.Row
	for err == nil && cursor.Next() {
		t.stats.ScannedIndex++
		var found bool
		if doc, found, err = read(); found && err == nil {
			err = visit(cursor.Entry(), &doc)
		}
	}
	return cmp.Or(err, cursor.Err(), cursor.Close())
}

func (h *rangeHash) charge(bytes int64) {
	h.held += bytes
	h.fetcher.t.evictable.Add(bytes)
}

// disable drops the tables for the rest of the run. An open cursor keeps its table until its range ends.
func (h *rangeHash) disable() {
	h.charge(-h.held)
	h.tables, h.disabled = nil, true
}

// mustEvict reports whether the run and its range tables together exceed the memory limit.
func (t *task) mustEvict() bool { return t.Memory > 0 && t.used.Load()+t.evictable.Load() > t.Memory }

// evict drops the range tables of the task.
func (t *task) evict() {
	for _, h := range t.hashes {
		h.disable()
	}
	t.hashes = nil
}

// matchCursor reads consecutive items of a table.
type matchCursor struct {
	table   *rangeTable
	rest    []rangeItem
	current rangeItem
	reverse bool
	err     error
}

// beatsScan reports whether to look the matches up by key. A lookup costs as much as many rows of a scan.
func (c *matchCursor) beatsScan() bool {
	const fewMatches, lookupCost = 4, 16
	return len(c.rest) <= max(fewMatches, len(c.table.items)/lookupCost)
}

func (c *matchCursor) Next() bool {
	switch last := len(c.rest) - 1; {
	case last < 0 || c.err != nil:
		return false
	case c.reverse:
		c.current, c.rest = c.rest[last], c.rest[:last]
	default:
		c.current, c.rest = c.rest[0], c.rest[1:]
	}
	return true
}

func (c *matchCursor) Entry() []byte { return c.table.position(c.current) }
func (c *matchCursor) Key() []byte   { return c.table.key(c.current) }
func (c *matchCursor) Err() error    { return c.err }
func (c *matchCursor) Close() error  { return nil }

// matchedDocuments reads the documents of a matchCursor.
type matchedDocuments struct {
	*matchCursor
	reader     rows.Reader
	collection *rows.Collection
	doc        rows.Row
}

func (c *matchedDocuments) Next() (found bool) {
	for !found && c.matchCursor.Next() {
		c.doc, found, c.err = c.reader.Get(c.collection, string(c.Key()))
	}
	return found && c.err == nil
}

func (c *matchedDocuments) Row() *rows.Row { return &c.doc }
