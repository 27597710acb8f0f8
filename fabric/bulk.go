package fabric

import (
	"bytes"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A bulk request, such as an insert of 10,000 documents, is not atomic: each write succeeds or fails by itself. One commit per write would
// be slow, so the request is cut into chunks, and the writes of a chunk share a commit where they can.
//
// Commits use optimistic concurrency control. A transaction is first prepared, which yields its read set and its key-value writes
// (a Prepared). Then the sequencer, which orders this location's commits, validates the read set. Here each write is prepared as a
// transaction of its own, by the usual code, and the results are joined into one log entry. A write that is refused adds nothing to it.
//
// A write that cannot join is deferred: it is left out, and the caller submits it again. The other writes are not prepared again.
// The main reasons to defer a write are:
//   - It reads what an earlier write of the chunk changes. The sequencer applies the same test to concurrent transactions, so the shared
//     commit enforces the same constraints as they do.
//   - It needs something that another location owns, such as the exclusive right to write a document.
//   - The commit is full.
//   - A concurrent commit has changed what it read.
//
// If the request has an idempotency key, the commit also stores its results, in idempotency records. A retry replays these results.

// ChunkItems is how many consecutive items of a request form a chunk. Stored idempotency records depend on it, so it cannot change.
const ChunkItems = 1024

// maxSharedBytes bounds the operations and documents of a shared commit, which replication and feeds pass on in one piece.
const maxSharedBytes = 2 << 20

// Chunk is a list of independent writes to one collection.
type Chunk struct {
	Writes      []Write
	Positions   []int     // the index of each write in its request: ascending, and all in one block of ChunkItems
	Idempotency string    // the request's idempotency key; ItemKey gives the key for a write that is committed alone
	Async       bool      // as in Transaction
	Turn        rows.Turn // the caller's CPU slot, released while it waits
}

// DependsOnOrder reports whether a foreign key of the chunk's collection could refuse a write that overtakes an earlier one: the
// write refers to an earlier document, or removes one that an earlier removal still refers to.
func (c *Chunk) DependsOnOrder(f *Fabric, coll *Collection) bool {
	v := f.View()
	defer func() { _ = v.Close() }()
	written, released := map[string]bool{}, map[string]bool{}
	for _, w := range c.Writes {
		doc := w.Document
		if w.Op == Remove {
			stored, found, err := v.Get(coll.Name, w.Key)
			if err != nil || !found { // the removal itself reports that
				continue
			}
			if released[w.Key] {
				return true
			}
			doc = value.Lazy(stored.Text)
		}
		for _, reference := range coll.References {
			switch target, ok := reference.Target(doc); {
			case !ok || reference.To.Number != coll.Number:
			case w.Op == Remove:
				released[target] = true
			case written[target]:
				return true
			}
		}
		written[w.Key] = true
	}
	return false
}

// Outcome is the result of one write of a chunk. The zero value means that the write was deferred: nothing was written, and the
// caller passes it again, in a chunk or as a transaction.
type Outcome struct {
	Decided  bool // false if the write was deferred
	Result   Result
	Err      error       // why it was refused
	Replayed clock.Stamp // the timestamp of the earlier commit whose result is replayed, else zero
}

// ChunkReceipt is the outcome of a shared commit.
type ChunkReceipt struct {
	Outcomes []Outcome
	Vector   clock.Vector // the version vector of what the caller has seen after the commit
	Tried    int          // writes that were considered before the commit was full
	Remote   bool         // a deferred write needs another location
}

// CommitChunk commits as many writes of a chunk as can share a commit. An error concerns the commit as a whole.
func (f *Fabric) CommitChunk(ctx context.Context, chunk *Chunk) (ChunkReceipt, error) {
	var s *sharedCommit
	spans := startCommitSpans(ctx, nil)
	options := commitOptions{async: chunk.Async, turn: chunk.Turn, divisible: true, writer: new(spanning.Writer), claims: new(keyClaims), references: new(spanning.ReferenceCheck)}
	receipt, err := f.pipeline.commit(ctx, options, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		// The first attempt runs concurrently with other commits. If it fails validation, the pipeline calls again under the
		// sequencer's lock (inOrder), and only the writes that are still valid are committed.
		if inOrder {
			s.deferStale(core, wall)
			s.all.reservations.covered, s.all.crossings = true, nil // or the chunk would not have been queued
			return s.join()
		}
		for {
			s = &sharedCommit{core: core, chunk: chunk, base: *core.begin(wall, false), writer: options.writer, claims: options.claims, references: options.references}
			s.base.spans = spans
			if err := s.prepare(); err != nil {
				return nil, err
			}
			if retryWon, err := s.retryCommittedFirst(); err != nil {
				return nil, err
			} else if !retryWon {
				return s.join()
			}
		}
	})
	spans.end(err)
	if err != nil {
		return ChunkReceipt{}, err
	}
	for i := range s.parts {
		if part := &s.parts[i]; !part.stale {
			s.outcomes[part.write] = Outcome{Decided: true, Result: part.result.result(receipt.Stamp)}
		}
	}
	return ChunkReceipt{Outcomes: s.outcomes, Vector: receipt.Vector, Tried: s.tried, Remote: s.remote}, nil
}

// sharedCommit is a chunk in preparation.
type sharedCommit struct {
	core          *Core
	chunk         *Chunk
	writer        *spanning.Writer
	claims        *keyClaims
	references    *spanning.ReferenceCheck
	base          Prepared // the state that all writes are prepared against
	current       Prepared // the write in preparation; its slices are reused
	all           Prepared // all parts combined
	parts         []part
	outcomes      []Outcome
	tried         int                 // as in ChunkReceipt
	size          int                 // bytes that count against maxSharedBytes
	remote        bool                // as in ChunkReceipt
	changed       map[uint64]struct{} // hashes of the keys that earlier writes change, deferred ones included
	mayFreeValues bool                // an earlier write is deferred or changes a stored document, so it may free a unique value or a reference

	// The remaining fields serve idempotency; see bulkrecords.go.
	recordHash  []byte // names the next record of the chunk
	text        []byte // scratch buffer for requestHash
	skipsLookup bool   // no record of a single write existed, so none was looked up
}

// part is one write of the chunk that changes data, and so goes into the shared commit.
type part struct {
	write       int // index in the chunk
	result      pendingResult
	requestHash uint64 // the write's requestHash; set only if the chunk has an idempotency key
	aliveUntil  int64  // Unix milliseconds at which something that it read expires; 0 for never
	end         extent // the extent of sharedCommit.all after this part was added
	stale       bool   // something that it read has changed or expired, so the write is deferred
}

// extent holds the lengths of the slices of a Prepared, a transaction that is ready to commit. The parts are appended to the same
// slices, so two extents delimit one part. Of the log entry, body is the section that is replicated, and local the one that stays here.
type extent struct{ reads, puts, deletes, counts, keys, changes, body, local, docs, derived int }

func extentOf(p *Prepared) extent {
	return extent{len(p.Reads), len(p.Puts), len(p.Deletes), len(p.Counts), len(p.Keys), len(p.Changes), len(p.Body), len(p.Local), len(p.docs), len(p.derived)}
}

// appendExtent appends what src holds between two extents.
func (p *Prepared) appendExtent(src *Prepared, from, to extent) {
	p.Reads = append(p.Reads, src.Reads[from.reads:to.reads]...)
	p.Puts = append(p.Puts, src.Puts[from.puts:to.puts]...)
	p.Deletes = append(p.Deletes, src.Deletes[from.deletes:to.deletes]...)
	p.Counts = append(p.Counts, src.Counts[from.counts:to.counts]...)
	p.Keys = append(p.Keys, src.Keys[from.keys:to.keys]...)
	p.Changes = append(p.Changes, src.Changes[from.changes:to.changes]...)
	p.Body = append(p.Body, src.Body[from.body:to.body]...)
	p.Local = append(p.Local, src.Local[from.local:to.local]...)
	p.docs = append(p.docs, src.docs[from.docs:to.docs]...)
	p.derived = append(p.derived, src.derived[from.derived:to.derived]...)
}

// reserveFor makes room for n writes like sample, and for the records of the commit.
func (p *Prepared) reserveFor(sample *Prepared, n int) {
	e := extentOf(sample)
	p.Reads, p.Puts = slices.Grow(p.Reads, n*min(e.reads, 4)+1), slices.Grow(p.Puts, n*min(e.puts, 4)+2)
	p.Counts, p.Changes, p.docs = slices.Grow(p.Counts, n), slices.Grow(p.Changes, n), slices.Grow(p.docs, n)
	p.Body = slices.Grow(p.Body, min(n*(e.body+e.body/4+64), maxSharedBytes/2))
}

// prepare prepares the writes of the chunk in order, until the commit is full.
func (s *sharedCommit) prepare() error {
	writes := s.chunk.Writes
	s.outcomes, s.all = make([]Outcome, len(writes)), s.base
	if err := s.replayChunk(); err != nil { // decides the writes that were already committed under this idempotency key
		return err
	}
	coll, ok := s.base.schema.Collection(writes[0].Collection)
	if !ok || coll.Series != nil || coll.Stream != nil {
		return nil
	}
	defer func() {
		if s.all.needs.replayed = slices.ContainsFunc(s.outcomes, func(o Outcome) bool { return !o.Replayed.IsZero() }); s.all.needs.replayed {
			s.all.needs.deputy = s.all.needs.deputy || mayNeedDeputy(coll)
		}
	}()
	var err error
	if s.base.absent, err = scanAbsent(s.core, coll, writes); err != nil { // one range scan finds which keys do not exist yet
		return err
	}
	s.changed, s.parts = make(map[uint64]struct{}, len(writes)), make([]part, 0, len(writes))
	for ; s.tried < len(writes) && s.size < min(maxSharedBytes, s.core.limits.BatchBytes/4); s.tried++ {
		if s.outcomes[s.tried].Decided {
			continue
		}
		if err := s.prepareOne(coll, s.tried); err != nil {
			return err
		}
	}
	return nil
}

// prepareOne decides a write, defers it, or makes it a part. Its error is a failure of the store.
func (s *sharedCommit) prepareOne(coll *schema.Collection, i int) error {
	p, t := s.reset(), Transaction{Writes: s.chunk.Writes[i : i+1]}
	if done, err := s.replayItem(p, i); done || err != nil {
		return err
	}
	err := s.core.prepareDocuments(p, &t)
	if err == nil {
		err = s.claims.refusal(p)
	}
	if err == nil {
		_, err = p.Unreserved(s.writer)
	}
	if err == nil {
		err = p.crossings.judge(s.references)
	}
	code := CodeOf(err)
	if err != nil && (code == "" || code == Failed) {
		return err
	}
	needsRemote := p.Lacks()
	s.remote = s.remote || needsRemote
	mustDefer := needsRemote || isTransient(code) || s.readsChangedKey(p) ||
		s.mayFreeValues && dependsOnOthers(code) || // an earlier write of the chunk may remove the cause of the refusal
		err == nil && hasStrongReads(p, &t) // it needs a log entry of its own
	s.all.needs.deputy = s.all.needs.deputy || !mustDefer && (IsConstraintRefusal(code) || p.NeedsDeputy())
	switch {
	case mustDefer: // its keys count as changed, so that later writes cannot overtake it
		s.mayFreeValues = true
		s.recordChangedKeys(p)
		if key := t.Writes[0].Key; key != "" {
			s.changed[guard(s.core.keys.Document(nil, coll.Number, key))] = struct{}{} // guard hashes a key for conflict detection
		}
	case err != nil || p.Empty(): // it is refused or changes nothing, so its outcome is known now
		s.all.lasting = true // the reply reveals what was read, so that must be durable first
		if err != nil {
			s.outcomes[i] = Outcome{Decided: true, Err: err}
		} else {
			s.outcomes[i] = Outcome{Decided: true, Result: p.results[0].result(clock.Stamp{})}
		}
		// A concurrent repeat of the request may have written the document since the first lookup.
		_, err := s.replayItem(p, i)
		return err
	default:
		s.recordChangedKeys(p)
		s.add(p, i)
	}
	return nil
}

// dependsOnOthers reports whether a refusal is caused by a document other than the one written.
func dependsOnOthers(code Code) bool {
	return code == UniqueViolated || code == ReferenceMissing || code == StillReferenced
}

// hasStrongReads reports whether the log entry of a write must list its reads of strong documents: those that only one location at a
// time may write. recommitreads.go says why. An entry can list the reads of only one transaction.
func hasStrongReads(p *Prepared, t *Transaction) bool {
	before := len(p.Local)
	logReads(p, t)
	return len(p.Local) > before
}

// reset begins the preparation of the next write.
func (s *sharedCommit) reset() *Prepared {
	p := &s.current
	reads, puts, deletes, counts, changes, body, local, docs, results := p.Reads, p.Puts, p.Deletes, p.Counts, p.Changes, p.Body, p.Local, p.docs, p.results
	*p = s.base
	p.Reads, p.Puts, p.Deletes, p.Counts, p.Changes = reads[:0], puts[:0], deletes[:0], counts[:0], changes[:0]
	p.Body, p.Local, p.docs, p.results = body[:0], local[:0], docs[:0], results[:0]
	return p
}

// readsChangedKey reports whether a write has read a key that an earlier write of the chunk changes.
func (s *sharedCommit) readsChangedKey(p *Prepared) bool {
	return slices.ContainsFunc(p.Reads, func(hash uint64) bool { _, ok := s.changed[hash]; return ok })
}

func (s *sharedCommit) recordChangedKeys(p *Prepared) {
	for _, list := range [...][]sequencer.Put{p.Puts, p.Deletes} {
		for i := range list {
			if list[i].Guard != 0 {
				s.changed[list[i].Guard] = struct{}{}
			}
		}
	}
}

// add makes a prepared write a part of the commit.
func (s *sharedCommit) add(p *Prepared, i int) {
	all, d := &s.all, p.results[0].doc
	if len(s.parts) == 0 {
		all.reserveFor(p, len(s.chunk.Writes)-i)
	}
	all.appendExtent(p, extent{}, extentOf(p))
	all.reservations.values, all.reservations.docs = append(all.reservations.values, p.reservations.values...), append(all.reservations.docs, p.reservations.docs...)
	all.needCrossings(p.crossings)
	all.ExpiredSince = max(all.ExpiredSince, p.ExpiredSince)
	// If any part involves foreign keys, publishes change events or spends this location's share of a bounded counter, the whole commit does.
	all.linked, all.events, all.needs.spendsEscrow = all.linked || p.linked, all.events || p.events, all.needs.spendsEscrow || p.needs.spendsEscrow
	s.size += len(p.Body) + len(p.Local) + len(d.old) + len(d.text)
	s.mayFreeValues = s.mayFreeValues || d.old != nil
	next := part{write: i, result: p.results[0], aliveUntil: p.AliveUntil, end: extentOf(all)}
	if s.chunk.Idempotency != "" {
		next.requestHash = s.requestHash(i)
	}
	s.parts = append(s.parts, next)
}

// deferStale runs under the sequencer's lock. It marks the parts whose reads have changed or expired since they were prepared.
func (s *sharedCommit) deferStale(core *Core, wallMs int64) {
	nowMs := core.begin(wallMs, true).judgedMs // the time against which expiry is checked
	from := 0
	for i := range s.parts {
		part := &s.parts[i]
		part.stale = part.stale || core.seq.Stale(s.all.Reads[from:part.end.reads], s.base.Snapshot) || part.aliveUntil != 0 && part.aliveUntil <= nowMs
		from = part.end.reads
	}
}

// join combines the parts that are not stale into one commit.
func (s *sharedCommit) join() (*Prepared, error) {
	p, c := new(Prepared), s.core
	*p = s.all
	anyStale := slices.ContainsFunc(s.parts, func(part part) bool { return part.stale })
	if anyStale {
		p.Reads, p.Puts, p.Deletes, p.Counts, p.Changes, p.Body, p.Local, p.docs, p.derived = nil, nil, nil, nil, nil, nil, nil, nil, nil
		p.Keys = nil
	}
	var from extent
	for i := range s.parts {
		part := &s.parts[i]
		if !part.stale && anyStale {
			p.appendExtent(&s.all, from, part.end)
		}
		if !part.stale && part.aliveUntil != 0 && (p.AliveUntil == 0 || part.aliveUntil < p.AliveUntil) {
			p.AliveUntil = part.aliveUntil
		}
		from = part.end
	}
	if p.Empty() {
		return p, nil
	}
	p.Counts = sumCounts(p.Counts)
	dropSupersededNumbers(c, p)
	if p.events {
		p.publishChanges(c, nil)
	}
	if err := checkSize(c, p); err != nil {
		return nil, err
	}
	if len(p.Body) > 0 {
		// If the others evict this location before the entry has replicated, it commits the writes again after rejoining (see Recommit).
		// The marker makes it commit each document separately then. Otherwise one refused document would make the whole entry fail.
		markShared(p)
	}
	s.addIdempotencyRecords(p)
	return p, p.hashBody()
}

// sumCounts adds up consecutive changes of the same count.
func sumCounts(counts []sequencer.Count) (sums []sequencer.Count) {
	for _, count := range counts {
		if n := len(sums); n > 0 && sums[n-1].Collection == count.Collection {
			sums[n-1].Delta += count.Delta
		} else {
			sums = append(sums, count)
		}
	}
	return sums
}

// dropSupersededNumbers handles autoincrement keys. To track the highest number, each insert puts a store key for its number, and deletes
// that of the previous one (numberEffects). If one part deletes what another puts, the put must be dropped: a commit applies its deletions
// first, so that key would stay in the store.
func dropSupersededNumbers(c *Core, p *Prepared) {
	coll := p.docs[0].collection
	if coll.Keys.Type != schema.NumberedKeys {
		return
	}
	space, deleted := c.keys.LastKeys(coll.Number), map[string]bool{}
	for i := range p.Deletes {
		if key := p.Deletes[i].Key; bytes.HasPrefix(key, space) {
			deleted[string(key)] = true
		}
	}
	p.Puts = slices.DeleteFunc(slices.Clone(p.Puts), func(put sequencer.Put) bool { return deleted[string(put.Key)] })
}
