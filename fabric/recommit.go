package fabric

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Recommit rescues transactions that were committed but never replicated. Say that a location is cut off and keeps accepting writes,
// while the others evict it from the fabric. They no longer accept its log, so it rejoins with a fresh copy under a new replica id: as a
// new incarnation. The caller then passes the old incarnation's unsent transactions to ReplayEntry, in the order of Fabric.EachUnsent.
//
// As in a rebase, each becomes a new transaction on the current data, with all declared constraints checked. If that is refused, all its
// writes are stored as conflict records, for the user to inspect.
//
// A transaction is committed if every field that it wrote still holds the value that it saw. Where that value is unknown, the document
// must be unchanged. Commutative operations (counters, sets, min and max), time series points and stream messages only need their
// document or collection to exist. The single-writer documents that it read must be unchanged.
//
// New collections and indexes are created again. Other schema changes, membership changes and writes to system collections are never
// recommitted. Neither is the work of a stream consumer that all locations share, because its messages are delivered again.
//
// It is not safe for concurrent use. Repeating a transaction within IdempotencyWindowMs is harmless.
type Recommit struct {
	Fabric *Fabric
	// IsSystemCollection reports whether a collection belongs to the system.
	IsSystemCollection func(collection string) bool
	// IsHidden, if set, reports whether no user can see the conflicts of a collection. After an automatic eviction, all others are kept
	// until Fabric.MarkSeen.
	IsHidden func(collection string) bool
	// EnsureCollection creates a system collection unless it exists.
	EnsureCollection func(ctx context.Context, f *Fabric, name string) error
	// OnRecreated, if set, follows the repeated creation of a collection, also if that has existed. options are those of the old creation.
	OnRecreated func(ctx context.Context, f *Fabric, name string, options value.Value) error
	// BeforeMessages, if set, precedes each transaction that publishes to an existing stream again.
	BeforeMessages func(ctx context.Context, f *Fabric, stream *Collection) error
	// Dropped counts the documents, messages and points that were left out because they belong to a person whose data has since been erased,
	// or moved to another geo-partition.
	Dropped int
	// recommitted holds the documents that only this Recommit has written since the old incarnation saw them. The value is the stamp of the
	// newest such write.
	recommitted map[documentID]clock.Stamp
	// refused holds the documents that refused transactions wrote, and that later ones may have seen. The value is true if the
	// transaction created or removed the document, so that the key now names a different one.
	refused map[documentID]bool
	// touchedKeys holds the documents of Redis keys in which an earlier transaction has missed a write. Later ones have built on that.
	touchedKeys map[documentID]bool
	// extendedKeys holds the Redis keys whose expiry a transaction has changed. The value is true if the key had expired here by then.
	extendedKeys map[documentID]bool
	// decidedKeys holds the Redis keys of decisions that it has checked. The value is true once it has reported a rival.
	decidedKeys map[documentID]bool
	// forkedStreams holds the Redis streams of which it has refused entries.
	forkedStreams map[documentID]bool
	// resumedMs is the time of the last unsent entry that an earlier Recommit has handled, as before a restart; 0 if there is none.
	resumedMs int64
	started   bool // it has got an unsent entry
}

// RecommitOutcome is the outcome for one unsent transaction.
type RecommitOutcome uint8

const (
	// RecommitSkipped means that other locations have the transaction, the client repeated it, or it holds nothing to commit.
	RecommitSkipped RecommitOutcome = iota
	// RecommitDone means that the transaction was committed as a new one.
	RecommitDone
	// RecommitRefused means that the transaction was refused and is stored as conflict records.
	RecommitRefused
)

// maxRecommitAttempts limits how often a transaction is planned again after conflicts with concurrent writers.
const maxRecommitAttempts = 16

// reasonSalvaged begins the Reason of a conflict record that holds a write of a refused transaction. The cause of the refusal follows it.
const reasonSalvaged = "salvaged"

// ReplayEntry recommits one transaction, given its original commit timestamp and log record. After an error the caller retries it later.
func (r *Recommit) ReplayEntry(ctx context.Context, stamp clock.Stamp, record []byte) (RecommitOutcome, error) {
	ctx = WithoutDeputy(ctx) // a wait for a deputy that failed would make a committed transaction seem not to be
	old, err := r.decodeEntry(stamp, record)
	if err != nil || old == nil {
		return RecommitSkipped, err
	}
	if len(old.schema) > 0 {
		return r.redeclareAll(ctx, old)
	}
	if len(old.extended) > 0 {
		return r.reportExtendedKeys(ctx, old)
	}
	if err := cmp.Or(r.noteExtensions(old), r.expandKeyRemovals(old)); err != nil {
		return RecommitSkipped, err
	}
	if err := r.keepExtendedKeys(old); err != nil {
		return RecommitSkipped, err
	}
	if err := r.recommitUploads(ctx, old); err != nil || len(old.docs)+len(old.other) == 0 {
		return RecommitSkipped, err
	}
	if old.shared {
		return r.recommitEachDocument(ctx, old)
	}
	old.carried = old.clientRecords
	return r.recommitTransaction(ctx, old)
}

// commitOrRefuse commits an old transaction again, or stores it as conflict records if it is refused.
// A non-empty refusal is the caller's reason to refuse it without an attempt.
func (r *Recommit) commitOrRefuse(ctx context.Context, old *unsentTransaction, refusal string) (RecommitOutcome, error) {
	if err := cmp.Or(r.ensureQueueCollections(ctx, old), r.announceMessages(ctx, old)); err != nil {
		return RecommitSkipped, err
	}
	refusal = cmp.Or(refusal, old.refusal, r.missedErasureRefusal(old))
	r.Fabric.pipeline.recommittedMs.Store(r.Fabric.pipeline.wall())
	for attempt := 1; refusal == ""; attempt++ {
		p, err := r.planOnce(old)
		if err != nil || p.done {
			return p.outcome, err
		}
		if refusal = p.refusal; refusal != "" {
			break
		}
		receipt, err := r.Fabric.Commit(ctx, Transaction{Writes: p.writes, Messages: p.batches, Idempotency: old.idempotencyKey, resolved: p.resolved, events: old.events,
			key: txKey{carried: old.carried, item: old.item}, overwrites: old.queued.overwrites, replays: old.earlierAuthor(r.Fabric.Schema())})
		switch code := CodeOf(err); {
		case err == nil:
			r.recordCommit(p, receipt.Stamp)
			return RecommitDone, nil
		case code == RevConflict || code == KeyExists || code == NotFound || code == Conflict:
			if attempt == maxRecommitAttempts {
				refusal = err.Error()
			}
		case code == "" || isTransient(code):
			return RecommitSkipped, err
		default:
			refusal = err.Error()
		}
	}
	return RecommitRefused, r.storeAsConflicts(ctx, old, refusal)
}

func (r *Recommit) announceMessages(ctx context.Context, old *unsentTransaction) error {
	for i := range old.other {
		ch := &old.other[i]
		if ch.Kind != codec.Messages || r.BeforeMessages == nil {
			continue
		}
		if coll, exists := r.Fabric.Schema().Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation}); exists {
			if err := r.BeforeMessages(ctx, r.Fabric, coll); err != nil {
				return err
			}
		}
	}
	return nil
}

// isTransient reports whether an error is caused by the state of a location and not by the transaction.
func isTransient(code Code) bool {
	return slices.Contains([]Code{Overloaded, ReadOnly, Closed, Failed, Timeout, UpgradeNeeded, HomeUnreachable, RightsUnreachable,
		SubjectMoving, SubjectMoved, SubjectErased}, code) // the next attempt drops the writes for a moved or erased person
}

// unsentTransaction is a transaction of an ended incarnation that no other location received.
type unsentTransaction struct {
	stamp          clock.Stamp
	idempotencyKey string       // derived from the stamp, so that the transaction is recommitted only once
	seen           clock.Vector // the version vector of its dependencies, as far as the fabric still has them
	docs           []*unsentDocument
	other          []codec.Change // Points, Messages and Truncate
	events         originalEvents
	keyRemovals    []codec.Change
	extended       []codec.Change // see unsentExtensions; a record that has some has nothing else
	clientRecords  [][]byte       // idempotency records of clients, which begin with the 16-byte hash of the key
	carried        [][]byte       // those of them that the new commit stores again
	item           string         // see markItem
	schema         []*unsentDocument
	reads          []strongRead // of single-writer documents
	queued         unsentEntries
	shared         bool   // its documents were independent writes of a bulk request
	level          int    // see Authorship
	unstableMs     int64  // see Prepared.noteUnstableKey
	refusal        string // why it is never committed again; usually empty
}

// unsentDocument is the change that an unsentTransaction made to one document.
type unsentDocument struct {
	documentID
	ops    []crdt.Op
	before []crdt.Op // operations that would restore the overwritten values, where they are known
}

// decodeEntry decodes a record. It returns nil if there is nothing to commit.
func (r *Recommit) decodeEntry(stamp clock.Stamp, record []byte) (*unsentTransaction, error) {
	e, err := codec.DecodeLogRecord(stamp.Origin, stamp.Time, record, codec.Past{})
	if err != nil {
		return nil, err
	}
	members := r.Fabric.Core().state.Load().members
	writer, _ := members.ByOrigin(stamp.Origin)
	if writer.State != member.Closed {
		return nil, failure(Failed, "incarnation %s has not ended yet", stamp.Origin)
	}
	if stamp.Time <= writer.End { // the entry is in the part of the log that the other members kept
		return nil, nil
	}
	if !r.started && e.Prev > writer.End {
		r.resumedMs = e.Prev.Millis()
	}
	r.started = true
	changes, err := codec.DecodeChanges(e.Body)
	if err != nil {
		return nil, err
	}
	// The other locations redo this work: consuming a stream for all locations, migrating late rows, and moving or erasing a person's data.
	consumedMessages, by := advancesPartition(changes), AuthorshipOf(changes)
	if consumedMessages || by.Writer == schema.LateMigration || WritesSubjectRecord(changes) {
		return nil, nil
	}
	before, err := codec.DecodeChanges(e.Local) // the unreplicated part of the entry, which has the overwritten values and the reads
	if err != nil {
		return nil, err
	}
	// Version vectors omit the replicas that have left. Add the final log positions of those whose departure the entry had seen.
	seen := withClosed(e.Deps, members, false)
	old := &unsentTransaction{stamp: stamp, idempotencyKey: "salvaged " + stamp.String(), seen: seen, refusal: cmp.Or(batchRefusal(changes), by.refusal()), level: by.Level,
		events: originalEvents{}}
	for i := range changes {
		switch ch := &changes[i]; {
		case isSchemaChange(ch):
			if !r.IsSystemCollection(currentName(r.Fabric.Schema(), ch.Key)) {
				old.schema = append(old.schema, &unsentDocument{documentID: documentID{ch.Collection, ch.Generation, ch.Key}, ops: ch.Ops})
			}
		case ch.Kind == codec.Conflict, ch.Collection == devicesCollection:
			if err := old.queued.add(ch); err != nil {
				return nil, err
			}
		case ch.Kind == codec.Messages && isEventStream(ch.Collection): // change events: the new commit publishes its own
			old.events.add(ch, stamp)
		case !r.IsSystemCollection(r.Fabric.Schema().NameOf(ch.Collection, ch.Generation)):
			old.add(ch)
		}
	}
	old.addLocal(before)
	if len(old.docs)+len(old.other)+len(old.schema)+len(old.keyRemovals)+len(old.extended) == 0 {
		return nil, nil
	}
	return old, nil
}

// addLocal takes in the unreplicated part of the entry.
func (t *unsentTransaction) addLocal(local []codec.Change) {
	for i := range local {
		if isReadList(&local[i]) {
			t.reads = decodeReads(&local[i])
		} else if isSalvageMarker(&local[i], sharedKey) {
			t.shared = true
		} else if isSalvageMarker(&local[i], itemKey) {
			t.item = local[i].Ops[0].Value.Str()
		} else if isSalvageMarker(&local[i], unstableKey) {
			at, _ := local[i].Ops[0].Value.Int64()
			t.unstableMs = min(at, cmp.Or(t.unstableMs, at))
		} else if isExtendedDocument(&local[i]) {
			t.extended = append(t.extended, local[i])
		} else if d := t.document(&local[i]); d != nil {
			d.before = append(d.before, local[i].Ops...)
		}
	}
}

func (t *unsentTransaction) add(ch *codec.Change) {
	switch ch.Kind {
	case codec.Idempotency:
		if len(ch.Data) >= 16 {
			t.clientRecords = append(t.clientRecords, ch.Data)
		}
	case codec.Messages:
		again := *ch
		again.Data = messages.WithOriginals(ch.Data, messages.IDsOf(ch.Data, t.stamp))
		t.other = append(t.other, again)
	case codec.Points, codec.Truncate:
		t.other = append(t.other, *ch)
	case codec.KeyRemoval:
		t.keyRemovals = append(t.keyRemovals, *ch)
	case codec.Document:
		// Drop transfers of a bounded counter's allowance (OpGive), which ended with the incarnation, and expiries, which will recur.
		ops := slices.DeleteFunc(slices.Clone(ch.Ops), func(op crdt.Op) bool { return op.Kind == crdt.OpGive || op.Kind == crdt.OpExpire })
		if len(ops) == 0 {
			return
		}
		d := t.document(ch)
		if d == nil {
			d = &unsentDocument{documentID: documentID{ch.Collection, ch.Generation, ch.Key}}
			t.docs = append(t.docs, d)
		}
		d.ops = append(d.ops, ops...)
	}
}

func (t *unsentTransaction) document(ch *codec.Change) *unsentDocument {
	id := documentID{ch.Collection, ch.Generation, ch.Key}
	if i := slices.IndexFunc(t.docs, func(d *unsentDocument) bool { return d.documentID == id }); i >= 0 {
		return t.docs[i]
	}
	return nil
}

// recommitPlan is the new transaction that replaces an unsent one.
type recommitPlan struct {
	done      bool // nothing is to be committed: outcome says why
	outcome   RecommitOutcome
	refusal   string
	writes    []Write
	batches   []MessagesWrite
	resolved  resolvedNames
	untouched []documentID // documents that no other writer has changed since
}

// plan builds the new transaction from the current state. It returns early if the old one is already committed or must be refused.
func (r *Recommit) plan(old *unsentTransaction) (p recommitPlan, err error) {
	v := r.Fabric.View()
	defer func() { err = errors.Join(err, v.Close()) }()
	if p.outcome, p.done, err = old.alreadyCommitted(v, r.Fabric.pipeline.wall()); p.done || err != nil {
		return p, err
	}
	if p.resolved, p.refusal = old.resolveNames(v.state.schema); p.refusal != "" {
		return p, nil
	}
	if p.writes, p.refusal, err = old.checkReads(v); p.refusal != "" || err != nil {
		return p, err
	}
	for _, d := range old.docs {
		replay, err := replayDocument(v, d)
		if err != nil {
			return p, err
		}
		// A change of a field is refused if the transaction that created or removed the document was refused: it would hit another document.
		replacedDocument, refused := r.refused[d.documentID]
		if replacedDocument && len(d.ops[0].Path) > 0 {
			p.refusal = "the document " + d.collection + "/" + d.key + " is not the one that it changed, which was refused as well"
			return p, nil
		}
		// No other writer has changed the document if its last write is one that this Recommit made, or one that the transaction had seen.
		// After a refused write to it, the transaction may still have seen content that was never committed.
		untouched := replay.lastWrite == r.recommitted[d.documentID] || old.seen.Covers(replay.lastWrite)
		if d.keyChange() != nil {
			untouched = r.keyIsUntouched(old, replay)
		}
		var w []Write
		if w, p.refusal = replay.repeat(untouched && !refused); p.refusal != "" {
			return p, nil
		}
		if untouched {
			p.untouched = append(p.untouched, d.documentID)
		}
		p.writes = append(p.writes, w...)
	}
	for i := range old.other {
		ch := &old.other[i]
		if ch.Kind == codec.Truncate {
			p.refusal = fmt.Sprintf("it emptied the collection %s, where others may have written since", ch.Collection)
			return p, nil
		}
		if ch.Kind == codec.Messages {
			coll, ok := v.state.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
			if !ok {
				p.refusal = fmt.Sprintf("the stream %s that it published to does not exist", ch.Collection)
				return p, nil
			}
			p.batches = append(p.batches, MessagesWrite{Stream: coll.Name, Batch: ch.Data, Stored: true})
			continue
		}
		w, err := pointWrites(r.Fabric, v, ch)
		if err != nil {
			p.refusal = err.Error()
			return p, nil
		}
		p.writes = append(p.writes, w...)
	}
	return p, nil
}

// resolvedNames lists the collections that a plan addresses by name, as of the plan.
type resolvedNames []*schema.Collection

// check returns a Conflict if one of the names no longer refers to its collection.
func (r resolvedNames) check(s *schema.Schema) error {
	for _, planned := range r {
		if now, ok := s.Collection(planned.Name); !ok || now.Identity() != planned.Identity() {
			return failure(Conflict, "the collection was dropped, renamed or hidden before the commit: retry the transaction").in(planned.Name, "")
		}
	}
	return nil
}

// resolveNames finds the collections that the transaction used. It returns a refusal if one is hidden by another of the same name,
// such as an unreplicated one at this location. A commit addresses collections by name, so it would use the other one.
func (t *unsentTransaction) resolveNames(s *schema.Schema) (resolved resolvedNames, refusal string) {
	var used []schema.Identity
	for _, d := range t.docs {
		used = append(used, schema.Identity{Name: d.collection, Generation: d.generation})
	}
	for i := range t.other {
		used = append(used, schema.Identity{Name: t.other[i].Collection, Generation: t.other[i].Generation})
	}
	for _, r := range t.reads {
		used = append(used, schema.Identity{Name: r.collection, Generation: r.generation})
	}
	for _, id := range slices.Compact(used) {
		coll, ok := s.Identified(id)
		if !ok {
			continue // plan refuses a missing collection
		}
		if named, ok := s.Collection(coll.Name); ok && named.Identity() != id {
			return nil, "the collection " + coll.Name + " that it used is hidden here by another one of that name: repeat it at a location where it is not hidden"
		}
		resolved = append(resolved, coll)
	}
	return resolved, ""
}

// alreadyCommitted reports whether the transaction, or the client request behind it, has been committed since.
func (t *unsentTransaction) alreadyCommitted(v *View, wallMs int64) (outcome RecommitOutcome, done bool, err error) {
	_, done, err = v.reader.Get(v.core.keys.Idempotency(idempotencyHash(t.idempotencyKey)))
	if done || err != nil {
		return RecommitDone, done, err
	}
	done, err = clientHasRepeated(v.core, v.core.begin(wallMs, false), t.clientRecords, t.item)
	return RecommitSkipped, done, err
}

// recordCommit records which documents only this Recommit has changed since the old incarnation saw them.
func (r *Recommit) recordCommit(p recommitPlan, stamp clock.Stamp) {
	if r.recommitted == nil {
		r.recommitted = map[documentID]clock.Stamp{}
	}
	for _, id := range p.untouched {
		if !stamp.IsZero() {
			r.recommitted[id] = stamp
		}
	}
}

// pointWrites returns the points of a change as writes. Points merge by union, so they need no conflict check.
func pointWrites(f *Fabric, v *View, ch *codec.Change) ([]Write, error) {
	filter := subjectFilter{fabric: f, view: v}
	list := filter.filterPoints(ch)
	if filter.err != nil {
		return nil, filter.err
	}
	coll, ok := v.state.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok || coll.Series == nil {
		return nil, failure(CollectionNotFound, "the collection %s that it wrote to does not exist", ch.Collection)
	}
	writes := make([]Write, 0, len(list.Items()))
	for _, point := range list.Items() {
		writes = append(writes, NewWrite(Insert, coll.Name, "", point))
	}
	return writes, nil
}
