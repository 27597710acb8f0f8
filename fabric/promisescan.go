package fabric

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

const (
	scanStepRounds    = 64  // a step of a scan reads as many records as this many rounds of a build
	scanYieldInterval = 256 // records after which a scan lets commits have its processor
)

// promiseScan finds the documents that violate new promises. It runs in steps, beside commits, and holds no snapshot between them.
//
// It first reads the index of each unique key and reference that has one, which is far cheaper than a lookup for each document. It reads
// the documents only for the promises that this has not proved.
type promiseScan struct {
	core     *Core
	coll     *Collection
	wallMs   int64 // documents that have expired by then are skipped
	passes   int   // over the collection or an index, if no promise is violated
	scanned  atomic.Int64
	finished atomic.Bool // found no longer changes

	mu      sync.Mutex
	found   activation
	indexes []indexCheck // those that remain
	cursor  string       // the key of the last scanned document
}

// indexCheck proves a promise from its index.
type indexCheck struct {
	promise   string
	index     *schema.Index
	reference *schema.ForeignKey // nil for a unique key
	next      []byte             // the store key of the next entry
	previous  []byte             // the values of the entry before it
}

func (ps *Promises) newScan(coll *Collection, pending map[string]uint64, wallMs int64) *promiseScan {
	c := ps.core
	s := &promiseScan{core: c, coll: coll, wallMs: wallMs}
	s.found = activation{pending: pending, violations: map[string]schema.Violations{}, inspections: ps.inspections(coll, pending)}
	add := func(promise string, x *schema.Index, fk *schema.ForeignKey) {
		if s.found.inspections[promise] != nil && x.Ready {
			s.indexes = append(s.indexes, indexCheck{promise: promise, index: x, reference: fk, next: c.keys.IndexSpace(nil, x.Number)})
		}
	}
	for _, fields := range coll.Promises.Unique {
		if x := indexOfFields(coll, fields); x != nil {
			add(schema.NameOf(schema.Unique, fields...), x, nil)
		}
	}
	for _, fk := range coll.References {
		if fk.Index != nil && !fk.Unindexed && isUnplaced(fk) {
			add(fk.PromiseName(), fk.Index, fk)
		}
	}
	s.passes = min(len(s.indexes)+1, len(s.found.inspections))
	s.finished.Store(s.passes == 0)
	return s
}

// indexOfFields returns the index of a unique key or, before its declaration, another one that lists the same values. It may return nil.
func indexOfFields(coll *Collection, fields []string) *schema.Index {
	if x, ok := coll.IndexNamed(schema.UniqueName(fields)); ok {
		return &x
	}
	for i := range coll.Indexes {
		if x := &coll.Indexes[i]; x.Type == schema.Persistent && slices.Equal(x.Fields, fields) {
			return x
		}
	}
	return nil
}

// isUnplaced reports whether the referring field alone names the parent, and this scope stores it.
func isUnplaced(fk *schema.ForeignKey) bool {
	return fk.From.Placement == nil && fk.To.Placement == nil
}

// step advances the scan. It is safe for concurrent use.
func (s *promiseScan) step() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.finished.Load():
	case len(s.indexes) > 0:
		err = s.checkIndex(&s.indexes[0])
	case len(s.found.inspections) > 0:
		err = s.checkDocuments()
	default:
		s.finished.Store(true)
	}
	return err
}

// count counts one record, and reports whether the step may read another.
func (s *promiseScan) count() bool {
	n := s.scanned.Add(1)
	if n%scanYieldInterval == 0 {
		yieldToCommits(s.core)
	}
	return n%int64(scanStepRounds*s.core.buildRound) != 0
}

// yieldToCommits gives up the processor for a moment if commits may be waiting for it.
func yieldToCommits(c *Core) {
	if f := c.promises.fabric; f != nil && f.pipeline.arbiter.Contended(f.cfg.Env.Clock.Monotonic()) {
		env.Yield()
	}
}

var errNotProved = errors.New("an index entry may violate the promise")

func (s *promiseScan) checkIndex(check *indexCheck) error {
	c := s.core
	snapshot := c.db.Snapshot()
	defer func() { _ = snapshot.Close() }()
	var parents kv.Iterator
	if fk := check.reference; fk != nil {
		space := c.keys.DocumentSpace(fk.To.Number)
		var err error
		if parents, err = snapshot.Scan(space, layout.End(space)); err != nil {
			return err
		}
		defer func() { _ = parents.Close() }()
	}
	space := c.keys.IndexSpace(nil, check.index.Number)
	err := each(snapshot, check.next, layout.End(space), func(key, _ []byte) error {
		if err := check.visit(c.keys, key[len(space):], parents); err != nil || s.count() {
			return err
		}
		check.next = append(bytes.Clone(key), 0)
		return errScanEnded
	})
	switch {
	case errors.Is(err, errScanEnded):
		return nil
	case err == nil:
		delete(s.found.inspections, check.promise)
	case !errors.Is(err, errNotProved):
		return err
	}
	s.indexes = s.indexes[1:]
	return nil
}

// visit returns errNotProved if an entry repeats a unique value, or names no visible parent.
func (check *indexCheck) visit(keys layout.Keys, entry []byte, parents kv.Iterator) (err error) {
	rest, fk := entry, check.reference
	for range check.index.Fields {
		if rest, err = value.SkipKey(rest); err != nil {
			return errNotProved
		}
	}
	values := entry[:len(entry)-len(rest)]
	switch repeated := bytes.Equal(values, check.previous); {
	case fk == nil && repeated:
		return errNotProved
	case fk != nil && !repeated:
		field, _, err := value.DecodeKey(values)
		key, ok := fk.Target(fk.Patch(field))
		dkey := keys.Document(nil, fk.To.Number, key)
		if err != nil || !ok || !parents.SeekGE(dkey) || !bytes.Equal(parents.Key(), dkey) || codec.RecordHidden(parents.Value()) {
			return errNotProved
		}
	}
	check.previous = append(check.previous[:0], values...)
	return nil
}

func (s *promiseScan) checkDocuments() error {
	v := &View{core: s.core, reader: s.core.db, state: s.core.state.Load(), wallMs: s.wallMs}
	var visitErr error
	atEnd := true
	err := v.each(s.coll, s.cursor, false, func(d Document) bool {
		if visitErr = s.checkDocument(d.Key, value.Lazy(d.Text)); visitErr != nil {
			return false
		}
		s.cursor, atEnd = d.Key, s.count()
		return atEnd
	})
	err = errors.Join(err, visitErr)
	s.finished.Store(atEnd && err == nil)
	return err
}

// checkDocument records which promises a document violates.
func (s *promiseScan) checkDocument(key string, doc value.Value) error {
	s.found.noteCrossing(s.coll, doc, s.core.region)
	for name, inspect := range s.found.inspections {
		violates, err := inspect(key, doc)
		if violates && err == nil { // the inspection has read a later state than the scan
			violates, err = stillViolates(s.core, s.coll, key, inspect)
		}
		if err != nil {
			return err
		}
		if violates {
			s.found.addViolation(name, key)
		}
	}
	return nil
}

// stillViolates inspects the current state of a document.
func stillViolates(c *Core, coll *Collection, key string, inspect inspection) (bool, error) {
	doc, exists, err := storedDocument(c, coll, key)
	if err != nil || !exists {
		return false, err
	}
	return inspect(key, doc)
}

// Progress returns how far this location is with a pending promise, in percent. ok is false while it neither builds its index nor
// checks documents for it. With an index, each of the two counts as one half.
func (ps *Promises) Progress(coll *Collection, promise string, documents int64) (percent int64, ok bool) {
	x, indexed := coll.IndexOf(promise)
	var done int64
	ps.fabric.pipeline.betweenGroups(func(c *Core) {
		switch done, ok = c.promises.checked[coll.Number]; {
		case indexed && !x.Ready:
			done, ok = min(c.filling[x.Number].documents, documents)/2, true
		case indexed:
			done = (documents + done) / 2
		}
	})
	return min(99, 100*done/max(1, documents)), ok
}
