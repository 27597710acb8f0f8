package exec

import (
	"bytes"
	"cmp"
	"errors"
	"hash/fnv"
	"slices"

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
	buildAt    int64                       // the value of fetcher.rejected from which a table may grow
	held       int64                       // bytes, counted in shared.evictable
	disabled   bool
	row        []value.Value // the scratch row on which keys are evaluated
	encoded    []byte
}

// openDocuments opens a range of keys for an outer row.
func (f *fetcher) openDocuments(c *rows.Collection, b rows.Bounds, row []value.Value) (rows.Cursor, error) {
	if matches := f.matches(c, nil, b, row); matches != nil && matches.beatsScan() {
		return &matchedDocuments{matches: matches, hash: f.hash, bounds: b}, nil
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

// tableBounds returns what the table must have before it serves a range. One scan of everything is cheapest, but it would pass hidden
// documents, and open regions that the ranges avoid. Shards have no policy that could refuse that.
func (h *rangeHash) tableBounds(b rows.Bounds) rows.Bounds {
	if p := h.collection.Placement; h.fetcher.hashStep.Restricted || p != nil && p.Shards == 0 && h.fetcher.t.Region == "" {
		return b
	}
	return rows.Bounds{}
}

// matches returns the part of a range that may match a row, or nil if the caller must read the whole range.
func (f *fetcher) matches(c *rows.Collection, x *rows.Index, b rows.Bounds, row []value.Value) *matchCursor {
	if f.hashStep == nil || f.rejected <= f.hashStep.Cost || f.t.failed != nil {
		return nil
	}
	if f.t.JoinsTransaction && !f.hashStep.ReadsAll { // it must not conflict with writes to documents that only the table reads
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
	table := h.tableFor(x, h.tableBounds(b))
	if table == nil || f.t.step() != nil {
		return nil
	}
	hash, ok := h.sum(f.hashStep.probes, row)
	if !ok {
		h.disable()
		return nil
	}
	return table.find(hash, b)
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

// tableFor returns the table of an index after adding what it lacks of a range, or nil. If that takes far more reads than the loop has
// wasted, it tries again later. Other failures leave the loop to its ranges, where it meets the error itself if that concerns the query.
func (h *rangeHash) tableFor(x *rows.Index, b rows.Bounds) *rangeTable {
	if h.disabled {
		return nil
	}
	if h.tables[x] == nil {
		h.tables[x] = &rangeTable{}
	}
	f, table := h.fetcher, h.tables[x]
	for {
		gap, at, found := table.firstGap(b)
		if !found {
			return table
		}
		if f.rejected < h.buildAt || len(table.covered) >= maxCoveredRanges {
			return nil
		}
		items, text := len(table.items), len(table.text)
		switch err := h.eachDocument(x, gap, func(entry []byte, doc *rows.Row) error { return h.add(table, entry, doc) }); {
		case errors.Is(err, errTableCost):
			table.items, table.text, h.buildAt = table.items[:items], table.text[:text], 4*f.rejected
			return nil
		case err != nil:
			h.disable()
			return nil
		}
		before := table.bytes()
		table.addRun(items)
		table.cover(gap, at)
		h.charge(table.bytes() - before)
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

// eachDocument visits a range of entries with their documents.
func (h *rangeHash) eachDocument(x *rows.Index, b rows.Bounds, visit func(entry []byte, doc *rows.Row) error) error {
	t := h.fetcher.t
	if x == nil {
		cursor, err := t.Snapshot.Documents(h.collection, b)
		if err != nil {
			return err
		}
		for err == nil && cursor.Next() {
			t.stats.ScannedFull++
			err = visit(nil, cursor.Row())
		}
		return cmp.Or(err, cursor.Err(), cursor.Close())
	}
	cursor, err := t.entries(h.collection, x, b)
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

// matchedDocuments reads the documents of a matchCursor. A region can refuse a lookup by key and still allow a scan, so after a failed
// lookup it scans the range, and skips the keys that it has passed.
type matchedDocuments struct {
	matches *matchCursor
	hash    *rangeHash
	bounds  rows.Bounds
	scan    rows.Cursor // nil until a lookup fails
	doc     rows.Row
	err     error
}

func (c *matchedDocuments) Next() bool {
	t := c.hash.fetcher.t
	for c.scan == nil && c.err == nil && c.matches.Next() {
		doc, found, err := t.Snapshot.Get(c.hash.collection, string(c.matches.Key()))
		if err != nil {
			c.hash.disable()
			c.scan, c.err = t.Snapshot.Documents(c.hash.collection, c.bounds)
		} else if found {
			c.doc = doc
			return true
		}
	}
	for c.err == nil && c.scan != nil && c.scan.Next() {
		c.doc = *c.scan.Row()
		if order := bytes.Compare(c.doc.Key, c.matches.Key()); order == 0 || order < 0 == c.bounds.Reverse {
			return true
		}
		c.err = t.step()
	}
	return false
}

func (c *matchedDocuments) Row() *rows.Row { return &c.doc }

func (c *matchedDocuments) Err() error {
	if c.err != nil || c.scan == nil {
		return c.err
	}
	return c.scan.Err()
}

func (c *matchedDocuments) Close() error {
	if c.scan == nil {
		return nil
	}
	return c.scan.Close()
}
