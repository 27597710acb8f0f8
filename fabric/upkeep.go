package fabric

import (
	"encoding/binary"
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/searchindex"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// upkeepState is where the background work stands.
type upkeepState struct {
	folding      foldPass
	stableFresh  bool              // the stable vector moved since the last pass of folding began
	purgeCursor  map[uint32][]byte // collection -> where the look for what can be purged goes on
	reporting    bool              // expiries were reported, and not yet that these were all
	stableStored clock.Vector
	trimmedAt    int64     // wall ms
	pointsMoved  bool      // points were merged, or the like, in the open group
	pointsApart  bool      // time series are kept up beside the sequencing side (pointsRound)
	pointsTurn   uint64    // counts what else than commits and upkeep changes points
	run          *indexRun // of the current index build, or nil
	references   buildStatus
	contended    bool // there were recent commits, so builds take small rounds
	draining     map[uint32]bool
	purgePoints  map[uint32]retentionPass
	conflicts    struct {
		cursor []byte                    // where the look for old conflict records goes on, nil between two rounds
		began  int64                     // wall ms of the last round
		wholes map[uint64]storedConflict // lost objects -> the record that has their latest state
	}
}

// SetStable tells that everything up to v is applied everywhere. Rows only rise.
func (c *Core) SetStable(v clock.Vector) {
	next := c.pub.stable.Max(v)
	for _, m := range c.members.Closed() {
		// The end entry depends on the whole log of the closed incarnation.
		if next.Covers(m.Closed) && next.At(m.Origin) < m.End {
			next = next.With(m.Origin, m.End)
		}
	}
	if !next.Equal(c.pub.stable) {
		maySucceed := !c.pub.stable.Covers(c.members.Anchored()) && next.Covers(c.members.Anchored()) && len(c.members.Closed()) > 0
		c.pub.stable = next
		c.upkeep.stableFresh = true
		if c.show(); maySucceed {
			c.promises.owners.notify() // see nameSuccessors
		}
	}
}

// SetWatermark tells that no entry stamped at or below t can arrive any more.
func (c *Core) SetWatermark(t clock.Time) {
	if t > c.watermark {
		c.watermark, c.pub.watermark = t, t
		c.show()
	}
}

// foldable is the vector below which metadata of a collection's documents may be folded: a local collection has
// no other location to wait for.
func (p *published) foldable(collection *schema.Collection) clock.Vector {
	if collection.Local {
		return p.seen
	}
	return p.stable
}

// mayRestamp reports whether a truncation can still arrive that has missed an entry before a removal. It would give the tombstone its
// own stamp (truncation.Removal), and a reference might then retain the document, so no location may have folded it.
func (p *published) mayRestamp(collection *schema.Collection, removed clock.Stamp) bool {
	if collection.Local || collection.Derived {
		return false
	}
	for _, row := range p.vector {
		if p.stable.At(row.Origin) < min(row.Time, removed.Time) {
			return true
		}
	}
	return false
}

// decode reads a stored record, folded to what is stable. Absent records give an empty document.
func (c *Core) decode(record []byte, collection *schema.Collection, state *published) (*crdt.Document, error) {
	doc := crdt.New()
	if record != nil {
		var err error
		if doc, err = codec.DecodeDocument(record); err != nil {
			return nil, err
		}
		if !doc.Exists() && (len(collection.ReferencedBy) > 0 || state.mayRestamp(collection, doc.Touched())) {
			return doc, nil // a reference may still show it again, with all that it held
		}
		if doc.Fold(state.foldable(collection), collection.CRDT) {
			doc = crdt.New()
		}
	}
	return doc, nil
}

// upkeepChunk is how many records one round of upkeep works on.
const upkeepChunk = 256

// Upkeep does a bounded round of background work in the open group: folding, expiry, filling of indexes,
// trimming. It returns whether more is waiting. It changes nothing that a reader sees, save that the change
// feed learns of expiries and that new indexes come into use.
func (c *Core) Upkeep(wallMs int64) (more bool, err error) {
	if c.partial.ID != "" || c.broken != nil || c.readOnly {
		return false, c.broken
	}
	steps := []func(int64) (bool, error){c.search.upkeep, c.fill, c.tables.upkeep, c.trim, c.trimConflicts, c.forget}
	for _, k := range allKinds {
		steps = append(steps, func(wallMs int64) (bool, error) { return k.upkeep(c, wallMs) })
	}
	for _, step := range steps {
		again, err := step(wallMs)
		if err != nil {
			return false, c.breaks(err)
		}
		more = more || again
	}
	return more, nil
}

// unknownLifetime is the lifetime of data whose end a writer has chosen.
const unknownLifetime = math.MaxInt64

// deletionTime limits a time by which data is about to be deleted. A wrong clock only hides data until it is corrected, but a deletion stays.
func (c *Core) deletionTime(ms, lifetimeMs int64) int64 {
	if c.deleteUpTo == nil {
		return ms
	}
	return min(ms, c.deleteUpTo(lifetimeMs))
}

// quietly sequences upkeep that changes nothing that can be seen.
func (c *Core) quietly(work *sequencer.Prepared) error {
	work.Unseen = true
	_, err := c.seq.Sequence(work, 0)
	c.overlaid(work)
	return err
}

// expire reports documents that have expired and deletes those that nothing can bring back.
func (c *Core) expire(wallMs int64) (more bool, err error) {
	whole := c.schema == c.pub.schema // else the store may lack the last expiry entries of a build
	if c.seq.HasKeyChanges() {
		whole = false // the index of Redis keys lags behind the open group
	} else if more, err = c.redis.reports.advance(c, wallMs); err != nil {
		return false, err
	}
	whole = whole && !more
	for _, collection := range c.schema.WithUpkeep() {
		if !collection.Expiring() {
			continue
		}
		reported, err := c.report(collection, wallMs)
		if err != nil {
			return false, err
		}
		purged := false
		if collection.EventStream == nil { // else a transaction removes what has expired, see expiryEventsRound
			if purged, err = c.purge(collection); err != nil {
				return false, err
			}
		}
		whole = whole && !reported && !buildsExpiry(collection)
		more = more || reported || purged
	}
	if whole && c.upkeep.reporting {
		c.seq.Record(nil) // says that all that has expired by now is reported
		c.upkeep.reporting = false
	}
	return more, nil
}

// report moves what has expired from the expiring to the expired and tells the changelog.
func (c *Core) report(collection *schema.Collection, wallMs int64) (bool, error) {
	space := layout.Number(c.keys.Space(nil, layout.Expiring), collection.Number)
	keys, err := c.take(space, layout.Long(append([]byte(nil), space...), uint64(wallMs)+1), upkeepChunk)
	if err != nil || len(keys) == 0 {
		return false, err
	}
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	var changes []changelog.Change
	for _, xkey := range keys {
		fixed, key, _ := layout.Tail(xkey, 12)
		at := int64(binary.BigEndian.Uint64(fixed[4:]))
		work.Deletes = append(work.Deletes, sequencer.Put{Key: xkey})
		d := &writing{collection: collection, key: string(key), dkey: c.keys.Document(nil, collection.Number, string(key))}
		record, err := c.current(d.dkey)
		if err == nil {
			err = d.before(record)
		}
		if err != nil {
			return false, err
		}
		if !d.stored || d.oldExpiry != at {
			continue // the open group has moved it already
		}
		expired := c.keys.Expiry(layout.Expired, collection.Number, at, string(key))
		work.Puts = append(work.Puts, sequencer.Put{Key: expired, Guard: guard(expired)}) // the guard shows it to addExpiry in this group
		stamp, hash := codec.RecordRev(record)
		changes = append(changes, changelog.Change{Type: changelog.Expire, Collection: collection.Number, Name: collection.Name, Key: string(key), Stamp: stamp, Hash: hash, Before: shownBy(record)})
		c.counters.Expired++
	}
	if err := c.quietly(&work); err != nil {
		return false, err
	}
	if len(changes) > 0 {
		c.seq.Record(changes)
		c.upkeep.reporting = true
	}
	return len(keys) == upkeepChunk, nil
}

// purge deletes expired documents once the watermark has passed and every stamp in them is stable. It looks at a
// bounded stretch a round: what cannot go yet must neither hide what can nor be looked at all the time.
func (c *Core) purge(collection *schema.Collection) (bool, error) {
	space := layout.Number(c.keys.Space(nil, layout.Expired), collection.Number)
	watermark := c.watermark
	if collection.Local {
		watermark = c.seq.Clock().Now()
	}
	lower := space
	if cursor := c.upkeep.purgeCursor[collection.Number]; cursor != nil {
		lower = append(cursor, 0)
	}
	keys, err := c.take(lower, layout.Long(append([]byte(nil), space...), uint64(c.deletionTime(watermark.Millis(), unknownLifetime))), upkeepChunk)
	if err != nil {
		return false, err
	}
	if len(keys) == 0 {
		delete(c.upkeep.purgeCursor, collection.Number) // the stretch before was the last: begin anew
		return false, nil
	}
	if settled, err := c.ruleStable(collection); !settled || err != nil {
		return false, err
	}
	delete(c.upkeep.purgeCursor, collection.Number)
	if len(keys) == upkeepChunk {
		c.upkeep.purgeCursor[collection.Number] = keys[len(keys)-1]
	}
	before := c.counters.Purges
	for _, key := range keys {
		if err := c.purgeOne(collection, key); err != nil {
			return false, err
		}
	}
	if c.counters.Purges == before {
		return false, nil
	}
	if !collection.Local {
		// Digests leave local collections out, and their documents go by this location's own clock.
		mark := sequencer.Put{Key: c.keys.State(layout.StateWatermark), Value: layout.Long(nil, uint64(watermark))}
		if err := c.quietly(&sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number(), Puts: []sequencer.Put{mark}}); err != nil {
			return false, err
		}
	}
	return len(keys) == upkeepChunk, nil
}

// ruleStable says whether everybody knows by what rule the documents of a collection expire: whoever does not may
// still write to one as to a living one, which must then be there. It is false while the rule contradicts a reference.
func (c *Core) ruleStable(collection *schema.Collection) (bool, error) {
	if collection.Local {
		return true, nil
	}
	if decidesVisibility(collection) {
		return false, nil
	}
	all, _ := c.schema.Collection(schema.Replicated)
	declared := collection.Identity()
	if collection.Publisher.Name != "" {
		declared = collection.Publisher
	}
	key := c.keys.Document(nil, all.Number, schema.Key(declared.Name, declared.Generation))
	record, err := c.current(key)
	if err != nil || record == nil {
		return false, err
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return false, corrupt(key, err)
	}
	return doc.Stable(c.pub.stable), nil
}

func (c *Core) purgeOne(collection *schema.Collection, xkey []byte) error {
	fixed, key, _ := layout.Tail(xkey, 12)
	at := int64(binary.BigEndian.Uint64(fixed[4:]))
	d := &writing{collection: collection, key: string(key), dkey: c.keys.Document(nil, collection.Number, string(key))}
	record, err := c.current(d.dkey)
	if err != nil {
		return err
	}
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number(), Deletes: []sequencer.Put{{Key: xkey}}}
	if err := d.before(record); err != nil {
		return err
	}
	if !d.stored || d.oldExpiry != at {
		return c.quietly(&work)
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return corrupt(d.dkey, err)
	}
	if !doc.Stable(c.pub.foldable(collection)) {
		return nil
	}
	if left, ok := doc.OnlyCounters(); ok && !collection.Local { // elsewhere they may go on counting
		work.Puts = append(work.Puts, sequencer.Put{Key: d.dkey, Value: codec.AppendDocument(nil, left, collection.CRDT), Guard: guard(d.dkey)})
	} else {
		work.Deletes = append(work.Deletes, sequencer.Put{Key: d.dkey, Guard: guard(d.dkey)})
	}
	if rediskey.IsKey(d.key) {
		if err := keyEffects(&work, d); err != nil {
			return err
		}
	}
	work.Counts = []sequencer.Count{{Collection: collection.Number, Delta: -1}}
	for i := range collection.Indexes {
		x := &collection.Indexes[i]
		if x.IsSearch() {
			work.Puts = append(work.Puts, c.search.index(collection, x).Entry(searchindex.Removed, d.key))
		}
		for _, entry := range index.Entries(x, d.oldValue, d.key) {
			ikey := append(c.keys.IndexSpace(nil, x.Number), entry...)
			work.Deletes = append(work.Deletes, entryDeletion(x, ikey, d.key))
		}
	}
	c.counters.Purges++
	return c.quietly(&work)
}

// forget deletes idempotency records whose time is over.
func (c *Core) forget(wallMs int64) (bool, error) {
	space := c.keys.Space(nil, layout.Forgetting)
	keys, err := c.take(space, layout.Long(append([]byte(nil), space...), uint64(c.deletionTime(wallMs, unknownLifetime))), upkeepChunk)
	if err != nil || len(keys) == 0 {
		return false, err
	}
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	for _, key := range keys {
		fixed, hash, _ := layout.Tail(key, 8)
		work.Deletes = append(work.Deletes, sequencer.Put{Key: key})
		ykey := c.keys.Idempotency(hash)
		record, err := c.current(ykey)
		if err != nil {
			return false, err
		}
		// The request may have come again after its time and be remembered anew.
		if r := codec.NewReader("idempotency record", record); record != nil {
			stamp := r.Stamp()
			if _, until := readResults(&r, stamp); uint64(until) <= binary.BigEndian.Uint64(fixed) || r.Err() != nil {
				work.Deletes = append(work.Deletes, sequencer.Put{Key: ykey, Guard: guard(ykey)})
			}
		}
	}
	return len(keys) == upkeepChunk, c.quietly(&work)
}

// take lists the first keys of a range, up to a number of them.
func (c *Core) take(lower, upper []byte, limit int) ([][]byte, error) {
	it, err := c.db.Scan(lower, upper)
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	for len(keys) < limit && it.Next() {
		keys = append(keys, append([]byte(nil), it.Key()...))
	}
	return keys, it.Close()
}
