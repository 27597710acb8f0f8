package fabric

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

const (
	fullFoldIntervalMs = 60_000 // how long partial passes may follow a full one
	requeueAfterMs     = 10_000 // a record that is still being written this long after it was queued goes to the end of the queue
)

// foldPass is a scan of the queue of records with merge metadata, which is in the order of their writes.
//
// After a large job, the store has millions of tombstones of earlier entries, so a pass begins at the first entry that can exist.
// During one, a full pass would read every record that is not stable yet. So a long pass is followed by a partial one, which ends with
// a round that folds nothing.
type foldPass struct {
	cursor    []byte // where the next round begins; nil between passes
	partial   bool
	visited   int
	firstLeft []byte // no visited entry before it is still queued; nil if none is
	fullAt    int64  // when the next full pass is due, in Unix milliseconds
}

// begin starts the next pass, unless none is due. With an empty queue, that pass has ended at once.
func (p *foldPass) begin(seq *sequencer.Machine, stableMoved bool, wallMs int64) bool {
	partial := p.visited >= upkeepChunk && wallMs < p.fullAt
	if !stableMoved && (partial || !p.partial) {
		return false
	}
	if !partial {
		p.fullAt = wallMs + fullFoldIntervalMs
	}
	*p = foldPass{cursor: seq.FoldQueueStart(p.firstLeft), partial: partial, fullAt: p.fullAt}
	return true
}

// fold rewrites records whose metadata has become stable and deletes removed ones.
func (c *Core) fold(wallMs int64) (bool, error) {
	p, space := &c.upkeep.folding, c.keys.Space(nil, layout.Folding)
	if p.cursor == nil && p.begin(c.seq, c.upkeep.stableFresh, wallMs) {
		c.upkeep.stableFresh = false
	}
	if p.cursor == nil {
		return false, nil
	}
	defer readAscending(c)()
	keys, err := c.take(p.cursor, layout.End(space), upkeepChunk)
	if err != nil {
		return false, err
	}
	progressed := false
	for _, key := range keys {
		done, err := c.foldOne(key)
		if err != nil {
			return false, err
		}
		if progressed = progressed || done; !done && p.firstLeft == nil {
			p.firstLeft = key
		}
	}
	p.cursor, p.visited = nil, p.visited+len(keys)
	if len(keys) == upkeepChunk && (progressed || !p.partial) {
		p.cursor = append(slices.Clip(keys[len(keys)-1]), 0)
	}
	return p.cursor != nil, nil
}

// foldOne handles one entry of the queue, and reports whether that has left it.
func (c *Core) foldOne(qkey []byte) (bool, error) {
	fixed, key, ok := layout.Tail(qkey, 12)
	if !ok {
		return false, corrupt(qkey, nil)
	}
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	done := sequencer.Put{Key: qkey}
	collection, ok := c.schema.Numbered(binary.BigEndian.Uint32(fixed[8:]))
	if !ok {
		work.Deletes = append(work.Deletes, done)
		return true, c.quietly(&work)
	}
	d := &writing{collection: collection, key: string(key), dkey: c.keys.Document(nil, collection.Number, string(key))}
	record, err := c.current(d.dkey)
	if err != nil {
		return false, err
	}
	if record == nil || codec.RecordSettled(record) {
		work.Deletes = append(work.Deletes, done)
		return true, c.quietly(&work)
	}
	if folded := codec.FoldStamps(record, c.pub.foldable(collection)); folded != nil && collection.CRDT.Empty() {
		return true, storeFolded(c, []sequencer.Put{done}, d.dkey, folded)
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return false, corrupt(d.dkey, err)
	}
	if len(collection.ReferencedBy) > 0 && !doc.Exists() {
		if ready, err := canFoldRemoved(c, d, doc); !ready || err != nil {
			return false, err
		}
		work.Deletes = append(work.Deletes, sequencer.Put{Key: c.keys.Hidden(collection.Number, d.key)})
	}
	if !doc.Exists() && doc.Stable(c.pub.stable) && c.pub.mayRestamp(collection, doc.Touched()) {
		return false, nil
	}
	if doc.Fold(c.pub.foldable(collection), collection.CRDT) {
		work.Deletes = append(work.Deletes, done, sequencer.Put{Key: d.dkey, Guard: guard(d.dkey)})
		c.counters.Purges++
		return true, c.quietly(&work)
	}
	folded := codec.AppendDocument(nil, doc, collection.CRDT)
	if !codec.RecordSettled(folded) {
		// Otherwise each pass would begin at the entry of a document that is never at rest.
		queued, touched := clock.Time(binary.BigEndian.Uint64(fixed)), doc.Touched().Time
		if touched.Millis()-queued.Millis() < requeueAfterMs {
			return false, nil
		}
		work.Deletes, work.Puts = []sequencer.Put{done}, []sequencer.Put{{Key: c.keys.Fold(touched, collection.Number, d.key)}}
		return true, c.quietly(&work)
	}
	return true, storeFolded(c, append(work.Deletes, done), d.dkey, folded)
}

func storeFolded(c *Core, deletes []sequencer.Put, dkey, record []byte) error {
	c.counters.Folds++
	return c.quietly(&sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number(), Deletes: deletes, Puts: []sequencer.Put{{Key: dkey, Value: record, Guard: guard(dkey)}}})
}
