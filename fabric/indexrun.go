package fabric

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A large index is built in sorted runs. The documents of a run are read and their entries sorted while commits go on. Rounds of upkeep
// then only copy the entries to the store, whose memtable inserts ascending keys without a search.
//
// Commits maintain the index from its declaration on. So an entry of a run is still valid unless a commit has deleted it since the run
// began. If a later commit has added it again, it is in the store already.

const (
	runGrowth         = 8        // a run reads this many times the documents before it, so that a build shows progress early
	maxRunBytes       = 24 << 20 // of entries
	maxRunDocuments   = 1 << 20  // so that a sparse index shows progress too
	maxRunReadBytes   = 64 << 20 // of documents in one round, because other upkeep waits while they are read
	runRoundBytes     = 512 << 10
	contendedRunBytes = 32 << 10 // replaces runRoundBytes while there are commits that would wait for the round
)

// indexRun holds the index entries of a range of documents.
type indexRun struct {
	collection *schema.Collection
	index      *schema.Index
	truncated  clock.Stamp         // the collection's last truncation when the run began
	deleted    sequencer.Deletions // guarded by the sequencing lock
	limit      int64               // the run ends when the build has read this many documents
	loading    waitlock.Mutex
	loaded     atomic.Bool // the fields below belong to load until it is set, and then to the sequencing side

	progress filling // of the build, after the documents that the run has read
	keys     []byte
	entries  []runEntry // those not written yet
	err      error
}

// runEntry is a store key in indexRun.keys.
type runEntry struct {
	abbreviated uint64 // the first bytes after the prefix that all keys share
	from, to    int
}

// beginRun starts the next run of a build. Fabric.upkeepRound loads it after it has released the sequencing lock.
func beginRun(c *Core, coll *schema.Collection, x *schema.Index, at filling) {
	r := &indexRun{collection: coll, index: x, truncated: c.truncated[coll.Number], progress: at, limit: at.documents + min(at.documents*runGrowth, maxRunDocuments)}
	r.deleted.Prefixes = [][]byte{c.keys.IndexSpace(nil, x.Number), c.keys.OrphanSpace(x.Number)}
	c.upkeep.run = r
	c.seq.TrackDeletions(&r.deleted)
	for c.promises.fabric == nil && !r.loaded.Load() {
		r.load(c)
	}
}

func endRun(c *Core) {
	c.upkeep.run = nil
	c.seq.TrackDeletions(nil)
}

// fillFromRun does one round of a build in runs, and returns its progress, as indexBuild.scan does.
func fillFromRun(c *Core, coll *schema.Collection, x *schema.Index, at filling, work *sequencer.Prepared) (filling, error) {
	r := c.upkeep.run
	if r == nil || r.collection != coll || r.index.Number != x.Number || r.truncated != c.truncated[coll.Number] {
		if len(c.overlay) == 0 { // a run cannot read the open group
			beginRun(c, coll, x, at)
		}
		return at, nil
	}
	if !r.loaded.Load() {
		return at, nil
	}
	n, room := 0, runRoundBytes
	if c.upkeep.contended {
		room = contendedRunBytes
	}
	for ; n < len(r.entries) && room > 0; n++ {
		room -= len(r.key(r.entries[n]))
	}
	if n > 0 {
		work.Writers = append(work.Writers, runWriter{r, r.entries[:n]})
	}
	if r.entries = r.entries[n:]; len(r.entries) > 0 {
		return at, r.err
	}
	endRun(c)
	return r.progress, r.err
}

// runWriter writes some entries of a run.
type runWriter struct {
	run     *indexRun
	entries []runEntry
}

// Write implements sequencer.Writer.
func (w runWriter) Write(batch kv.Batch, _ clock.Stamp) {
	for _, e := range w.entries {
		if key := w.run.key(e); !w.run.deleted.Has(key) {
			batch.Set(key, nil)
		}
	}
}

func (r *indexRun) key(e runEntry) []byte { return r.keys[e.from:e.to] }

// load reads some more documents, and sorts the run once it is complete.
func (r *indexRun) load(c *Core) {
	r.loading.Lock()
	defer r.loading.Unlock()
	if r.loaded.Load() {
		return
	}
	if r.err = r.read(c); r.err != nil || r.progress.next == nil || r.isFull() {
		r.sort()
		r.loaded.Store(true)
	}
}

func (r *indexRun) isFull() bool {
	return r.progress.documents >= r.limit || len(r.keys) >= maxRunBytes
}

func (r *indexRun) read(c *Core) error {
	at := &r.progress
	it, err := c.db.Scan(at.next, layout.End(c.keys.DocumentSpace(r.collection.Number)))
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }()
	b := newIndexBuild(c, r.collection, r.index, nil)
	at.next = nil
	for size := 0; at.next == nil && it.Next(); {
		space, entries, err := b.entries(it.Key(), it.Value())
		if err != nil {
			return err
		}
		for _, entry := range entries {
			from := len(r.keys)
			r.keys = append(append(growTwofold(r.keys, len(space)+len(entry)), space...), entry...)
			r.entries = append(growTwofold(r.entries, 1), runEntry{from: from, to: len(r.keys)})
		}
		if at.documents++; at.documents%scanYieldInterval == 0 {
			yieldToCommits(c)
		}
		if size += len(it.Value()); size >= maxRunReadBytes || r.isFull() {
			at.next = append(bytes.Clone(it.Key()), 0)
		}
	}
	return it.Err()
}

// growTwofold makes room for n elements. append would grow a large slice by only a quarter, and so copy it more often.
func growTwofold[T any](s []T, n int) []T {
	if cap(s)-len(s) >= n {
		return s
	}
	return slices.Grow(s, len(s)+n)
}

func (r *indexRun) sort() {
	if len(r.entries) == 0 {
		return
	}
	shared := r.key(r.entries[0])
	for _, e := range r.entries {
		for !bytes.HasPrefix(r.key(e), shared) {
			shared = shared[:len(shared)-1]
		}
	}
	for i, e := range r.entries {
		var first [8]byte
		copy(first[:], r.key(e)[len(shared):])
		r.entries[i].abbreviated = binary.BigEndian.Uint64(first[:])
	}
	slices.SortFunc(r.entries, func(a, b runEntry) int {
		if a.abbreviated != b.abbreviated {
			return cmp.Compare(a.abbreviated, b.abbreviated)
		}
		return bytes.Compare(r.key(a), r.key(b))
	})
}
