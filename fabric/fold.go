package fabric

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// fullFoldIntervalMs is how long partial passes may follow a full one.
const fullFoldIntervalMs = 60_000

// foldPass is a scan of the queue of records with merge metadata, which is in the order of their writes.
//
// During a large job, a full pass would step over the store's tombstones of all earlier entries, and read every record that is not stable
// yet. So a long pass is followed by a partial one. That begins at the first entry that was left, and ends with a round that folds nothing.
// It can miss the entries of slow commits, which the next full pass finds.
type foldPass struct {
	cursor    []byte // where the next round begins; nil between passes
	partial   bool
	visited   int
	firstLeft []byte // the first entry that is still queued, or else the last that was visited
	hasLeft   bool
	fullAt    int64 // when the next full pass is due, in Unix milliseconds
}

// begin starts the next pass, unless none is due.
func (p *foldPass) begin(space []byte, stableMoved bool, wallMs int64) bool {
	wasLong := p.visited >= upkeepChunk
	switch {
	case wasLong && wallMs < p.fullAt:
		if stableMoved {
			*p = foldPass{cursor: p.firstLeft, partial: true, fullAt: p.fullAt}
		}
	case stableMoved || p.partial:
		*p = foldPass{cursor: space, fullAt: wallMs + fullFoldIntervalMs}
	}
	return p.cursor != nil
}

// fold rewrites records whose metadata has become stable and deletes removed ones.
func (c *Core) fold(wallMs int64) (bool, error) {
	p, space := &c.upkeep.folding, c.keys.Space(nil, layout.Folding)
	if p.cursor == nil {
		if !p.begin(space, c.upkeep.stableFresh, wallMs) {
			return false, nil
		}
		c.upkeep.stableFresh = false
	}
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
		if progressed = progressed || done; !p.hasLeft {
			p.firstLeft, p.hasLeft = key, !done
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
	if doc.Fold(c.pub.foldable(collection), collection.CRDT) {
		work.Deletes = append(work.Deletes, done, sequencer.Put{Key: d.dkey, Guard: guard(d.dkey)})
		c.counters.Purges++
		return true, c.quietly(&work)
	}
	folded := codec.AppendDocument(nil, doc, collection.CRDT)
	if !codec.RecordSettled(folded) {
		return false, nil
	}
	work.Deletes = append(work.Deletes, done)
	work.Puts = append(work.Puts, sequencer.Put{Key: d.dkey, Value: folded, Guard: guard(d.dkey)})
	c.counters.Folds++
	return true, c.quietly(&work)
}
